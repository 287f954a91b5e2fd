import { describe } from 'vitest'
import { testEveryCluster } from './voter-plan-model.ts'

describe('for every cluster of up to seven members, each step is safe and the steps end', () => {
  testEveryCluster(7)
})
