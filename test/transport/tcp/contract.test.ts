import { setTimeout } from 'node:timers/promises'
import { transportSuite } from 'quorate-raft/testing'
import { test } from 'vitest'
import { tcpNetwork } from '../../support/tcp-network.ts'

transportSuite({
  test,
  create: (ids) => tcpNetwork(ids, () => ({ maxQueueBytes: 2 ** 24 })),
  wait: setTimeout,
  timeoutMs: 30_000,
  quietMs: 30,
  overloadBytes: 2 ** 25,
})
