import { testSeeds } from './seeds.ts'

testSeeds(4, 100, 10_000)
testSeeds(5, 30, 10_000, 4)
