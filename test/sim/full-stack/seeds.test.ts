import { testSeeds } from './seeds.ts'

testSeeds(1, 6, 3_000)
testSeeds(2, 4, 2_000, 2)
