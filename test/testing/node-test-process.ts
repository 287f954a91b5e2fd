/** A child process of runner.test.ts, which runs both suites under `node:test`. */

import { describe, test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { MemStorage } from 'quorate-raft'
import { storageSuite, transportSuite } from 'quorate-raft/testing'
import { FakeNetwork } from './transport-suite/fake-transport.ts'

class Forgetful extends MemStorage {
  override hardState(): null {
    return null
  }
}

const skip = { reopen: 'it is in memory' }

void describe('good', () => {
  storageSuite({ test, create: () => new MemStorage(), skip, seeds: [1] })
  transportSuite({
    test,
    create: () => new FakeNetwork({ schedule: setImmediate, wait }),
    wait,
    quietMs: 5,
    overloadBytes: 2 ** 24,
  })
})

void describe('bad', () => {
  storageSuite({ test, create: () => new Forgetful(), skip, seeds: [1] })
})
