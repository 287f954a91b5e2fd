/** Tests over real sockets of member names and their binding to ids. */

import type { NodeId } from 'quorate-raft'
import { expect, test } from 'vitest'
import { TestCa } from '../../../tools/support/certificates.ts'
import { heartbeat, until } from '../../support/recorder.ts'
import { local, startNode, type TestNode } from './nodes.ts'

const authority = await TestCa.create()
const tlsOf = {
  a: await authority.issue('URI:quorate://test/a'),
  b: await authority.issue('URI:quorate://test/b'),
  c: await authority.issue('URI:quorate://test/c'),
}

function startNamed(id: NodeId, name: keyof typeof tlsOf): Promise<TestNode> {
  return startNode(id, { name, tls: tlsOf[name] })
}

async function deliver(from: TestNode, to: TestNode, term: number): Promise<void> {
  await until(() => {
    from.transport.send([heartbeat(from.id, to.id, term)])
    return to.recorder.heartbeatTerms.includes(term)
  }, 'a message')
}

test('accepts an unknown id under its authenticated name, and passes the name to the handler', async () => {
  const [member, joiner] = [await startNamed(1, 'a'), await startNamed(2 ** 48 - 1, 'b')]
  member.recorder.handleRequest = (peer, _, name?: string) => Promise.resolve(Buffer.from(`${peer} ${name}`))
  joiner.transport.setPeer(1, local(member.port), 'a')
  expect(String(await joiner.transport.request(1, Uint8Array.of()))).toBe(`${2 ** 48 - 1} b`)
})

test('rejects a dialer whose certificate is for another name', async () => {
  const member = await startNamed(1, 'a')
  const impostor = await startNode(9, { name: 'b', tls: tlsOf.c })
  impostor.transport.setPeer(1, local(member.port), 'a')
  await until(() => member.errors.length > 0, 'an error')
  expect(member.errors[0]?.message).toMatch(
    /certificate for quorate:\/\/test\/b, got one for quorate:\/\/test\/c/,
  )
})

test('rejects a bound id under another name, in both directions', async () => {
  const [member, impostor] = [await startNamed(1, 'a'), await startNamed(2, 'c')]
  member.transport.setPeer(2, local(impostor.port), 'b')
  impostor.transport.setPeer(1, local(member.port), 'a')
  member.transport.send([heartbeat(1, 2)])
  impostor.transport.send([heartbeat(2, 1)])
  await until(() => member.errors.length === 2 && impostor.errors.length > 0, 'errors')
  for (const { message } of [...member.errors, ...impostor.errors])
    expect(message).toContain('Node c claims id 2, which belongs to node b')
  expect([...member.recorder.received, ...impostor.recorder.received]).toEqual([])
})

test('closes the connections of an impostor when its id is bound', async () => {
  const [member, impostor] = [await startNamed(1, 'a'), await startNamed(2, 'c')]
  member.transport.setPeer(2, local(impostor.port))
  impostor.transport.setPeer(1, local(member.port), 'a')
  await deliver(member, impostor, 1)
  await deliver(impostor, member, 1)
  member.transport.setPeer(2, local(impostor.port), 'b')
  member.transport.send([heartbeat(1, 2, 2)])
  impostor.transport.send([heartbeat(2, 1, 2)])
  await until(() => member.errors.length === 2, 'both connections to be rejected')
  expect([...member.recorder.heartbeatTerms, ...impostor.recorder.heartbeatTerms]).not.toContain(2)
})

test('an unnamed node accepts a configured peer only under its id', async () => {
  const tls = await authority.issue('URI:quorate://test/1')
  const member = await startNode(1, { tls, peers: new Map([[2, local(1)]]) })
  const impostor = await startNamed(2, 'c')
  impostor.transport.setPeer(1, local(member.port))
  await until(() => member.errors.length > 0, 'an error')
  expect(member.errors[0]?.message).toContain('Node c claims id 2, which belongs to node 2')
})

test('a member returns at its address with a new id, without errors about the old id', async () => {
  const [member, returned] = [await startNamed(1, 'a'), await startNamed(77, 'b')]
  for (const { transport } of [member, returned]) transport.setPeer(2, local(returned.port), 'b')
  returned.transport.setPeer(1, local(member.port), 'a')
  const isRejected = ({ transport }: TestNode): boolean =>
    transport
      .status()
      .some(({ id, lastError }) => id === 2 && lastError?.includes('now has id 77, not 2') === true)
  await until(() => isRejected(member) && isRejected(returned), 'both to dial the old id')
  await deliver(returned, member, 1)
  await deliver(member, returned, 1)
  expect([...member.errors, ...returned.errors]).toEqual([])
})

test('rejects an invalid name', async () => {
  await expect(startNode(1, { name: '*' })).rejects.toMatchObject({ option: 'name' })
  const { transport } = await startNode(1)
  expect(() => transport.setPeer(2, local(1), 'a/b')).toThrow(/`name`/)
})
