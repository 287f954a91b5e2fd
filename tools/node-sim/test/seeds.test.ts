import { testSeeds } from './seeds.ts'

testSeeds(1, 3, 2_000)
testSeeds(3, 3, 2_000, 2)
