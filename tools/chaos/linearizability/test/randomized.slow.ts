import { randomizedTests } from './randomized.ts'

randomizedTests(1)
