import { setTimeout } from 'node:timers/promises'
import type { NodeId } from 'quorate-raft'
import { transportSuite } from 'quorate-raft/testing'
import { describe, test } from 'vitest'
import { TestCa } from '../../../tools/support/certificates.ts'
import { tcpNetwork } from '../../support/tcp-network.ts'

const authority = await TestCa.create()

describe.each([
  ['certificates', async (id: NodeId) => ({ tls: await authority.issue(`URI:quorate://test/${id}`) })],
  ['a secret', () => Promise.resolve({ secret: 'a secret for the contract test' })],
])('with %s', (credentials, optionsOf) => {
  transportSuite({
    test,
    create: async (ids) => {
      const options = await Promise.all(ids.map((id) => optionsOf(id)))
      return tcpNetwork(ids, (id) => ({ ...options[ids.indexOf(id)], maxQueueBytes: 2 ** 24 }))
    },
    skip:
      credentials === 'certificates'
        ? { 'changes its id if it is started again': 'each certificate names one id' }
        : {},
    wait: setTimeout,
    timeoutMs: 30_000,
    quietMs: 30,
    overloadBytes: 2 ** 25,
  })
})
