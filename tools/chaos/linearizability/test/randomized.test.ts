import { randomizedTests } from './randomized.ts'

randomizedTests(0.2)
