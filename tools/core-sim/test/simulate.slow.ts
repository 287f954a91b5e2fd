import { testSeeds } from './seeds.ts'

testSeeds(26, 200)
