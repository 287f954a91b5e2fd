import { testSeeds } from './seeds.ts'

testSeeds(1, 3, 3_000)
testSeeds(3, 4, 2_000, 2)
