/**
 * Tests over real sockets of the JSON fields of a hello, and of peers that differ only in their cluster id.
 */

import { crc32 } from 'node:zlib'
import { expect, test, vi } from 'vitest'
import { decodeReply, encodeHello } from '../../../src/transport/tcp/handshake.ts'
import { heartbeat, until } from '../../support/recorder.ts'
import { hello, local, RawClient, startNode, type TestNode } from './nodes.ts'

function setCluster({ recorder }: TestNode, id: string): void {
  Object.assign(recorder, { clusterId: () => id })
}

function deliver(from: TestNode, to: TestNode, term: number): Promise<void> {
  return until(() => {
    from.transport.send([heartbeat(from.id, to.id, term)])
    return to.recorder.heartbeatTerms.includes(term)
  }, 'a message')
}

test.each([
  ['both', true, true],
  ['only the dialer', true, false],
  ['only the listener', false, true],
  ['neither', false, false],
])(
  'leaves a node of another cluster if %s had an id at the handshake',
  async (_, dialerHasId, otherHasId) => {
    const [own, other] = [await startNode(2, { name: 'b' }), await startNode(2, { name: 'b' })]
    const dialer = await startNode(1, { name: 'a', peers: () => local(own.port) })
    const otherCluster = vi.fn<(peer: number, problem: string) => void>()
    for (const { recorder } of [dialer, other]) Object.assign(recorder, { otherCluster })
    setCluster(own, 'ours')
    if (dialerHasId) setCluster(dialer, 'ours')
    if (otherHasId) setCluster(other, 'theirs')
    dialer.transport.setPeer(2, local(other.port), 'b')
    if (!dialerHasId || !otherHasId) await deliver(dialer, other, 1)

    setCluster(dialer, 'ours')
    setCluster(other, 'theirs')
    await deliver(dialer, own, 2)
    expect(other.recorder.heartbeatTerms).not.toContain(2)
    for (const peer of [1, 2])
      expect(otherCluster).toHaveBeenCalledWith(peer, expect.stringContaining('different clusters'))
  },
)

test.each([false, true])('discovers another cluster (invitation: %s)', async (isInvitation) => {
  const [dialer, other] = [await startNode(1), await startNode(2)]
  setCluster(dialer, 'ours')
  setCluster(other, 'theirs')
  Object.assign(other.recorder, { describe: () => Uint8Array.of(7) })
  const description = await dialer.transport.discover(`127.0.0.1:${other.port}`, undefined, isInvitation)
  expect([...description]).toEqual([7])
})

test.each([
  { release: '1.1.0' },
  { clusterId: 'ours', id: 9, features: ['a'] },
  { expected: { id: 1, instanceId: 0, clusterId: 'ours', zone: 'a' } },
])('ignores the unknown fields in a hello with %j', async (fields) => {
  const node = await startNode(1)
  setCluster(node, 'ours')
  const known = encodeHello({ ...hello, max: 3 }).subarray(0, -4)
  const bytes = Buffer.concat([known, Buffer.from(JSON.stringify(fields)), Buffer.alloc(4)])
  bytes.writeUInt16LE(bytes.length - 12, 6)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4)

  const client = new RawClient(node.port)
  client.write(bytes)
  await until(() => client.received.length > 0, 'a reply')
  expect(decodeReply(client.received)).toMatchObject({ status: 'accepted', version: 2 })
})
