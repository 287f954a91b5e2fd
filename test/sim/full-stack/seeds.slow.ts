import { testSeeds } from './seeds.ts'

testSeeds(7, 100, 10_000)
