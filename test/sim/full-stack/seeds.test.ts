import { testSeeds } from './seeds.ts'

testSeeds(1, 6, 3_000)
