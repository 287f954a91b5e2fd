import { setTimeout } from 'node:timers/promises'
import type { NodeId } from 'quorate'
import type { TcpTlsOptions } from 'quorate/tcp'
import { transportSuite } from 'quorate/testing'
import { afterAll, describe, test } from 'vitest'
import { TestCa } from '../../support/certificates.ts'
import { tcpNetwork } from '../../support/tcp-network.ts'

const authority = new TestCa()
const issued = new Map<NodeId, TcpTlsOptions>()

function credentialsOf(id: NodeId): TcpTlsOptions {
  const tls = issued.get(id) ?? authority.issue(`URI:quorate://test/${id}`)
  issued.set(id, tls)
  return tls
}

afterAll(() => authority.remove())

describe.each([
  ['certificates', (id: NodeId) => ({ tls: credentialsOf(id) })],
  ['a secret', () => ({ secret: 'a secret for the contract test' })],
])('with %s', (_, optionsOf) => {
  transportSuite({
    test,
    create: (ids) => tcpNetwork(ids, (id) => ({ ...optionsOf(id), maxQueueBytes: 2 ** 24 })),
    wait: setTimeout,
    timeoutMs: 30_000,
    quietMs: 30,
    overloadBytes: 2 ** 25,
  })
})
