import { testSeeds } from './seeds.ts'

testSeeds(4, 100, 10_000)
