import { testSeeds } from './seeds.ts'

testSeeds(1, 3, 2_000)
