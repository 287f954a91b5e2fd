/** Revoked operators at members that have not applied the revocation, and the rotation of a secret. */

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TransportMessage } from 'quorate-raft'
import type { ClusterTransport } from 'quorate-raft/cluster'
import type { TlsFiles } from 'quorate-raft/node'
import { describe, expect, test, vi } from 'vitest'
import { TestCa } from '../../tools/support/certificates.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { bootstrapCluster, interceptInput, Member, secret, untilMembers } from '../node/nodes.ts'
import { quorate, runCommand } from '../support/command.ts'
import { until } from '../support/recorder.ts'

const authority = await TestCa.create()

async function issue(uri: string): Promise<TlsFiles> {
  const [directory, pem] = [temporaryDirectory(), await authority.issue(`URI:${uri}`)]
  for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(join(directory, name), String(pem[name]))
  return { ca: `${directory}/ca`, cert: `${directory}/cert`, key: `${directory}/key` }
}

/** Returns a function that runs the command with an operator's certificate. */
async function operator(name: string) {
  const { ca, cert, key } = await issue(`quorate-admin://quorate/${name}`)
  const credentials = ['--ca', ca, '--cert', cert, '--key', key]
  return ({ address }: Member, line: string, timeout = '30') =>
    quorate(...line.split(' '), '--endpoints', address, '--timeout', timeout, ...credentials)
}

describe('a revoked operator', () => {
  /**
   * Starts the voter `a`, and prepares a learner `b` that loses the messages which `network.drops` selects.
   */
  async function setUp() {
    const a = await Member.create('a', { tls: await issue('quorate://quorate/a') })
    const network: { drops: (message: TransportMessage) => boolean } = { drops: () => false }
    const b = await Member.create('b', {
      tls: await issue('quorate://quorate/b'),
      join: [a.address],
      role: 'learner',
      transport: (tcp: ClusterTransport) => interceptInput(tcp, (message) => network.drops(message)),
    })
    const file = join(temporaryDirectory(), 'backup')
    return { a, b, network, file, leader: await a.found(), former: await operator('former') }
  }

  test.each([
    ['no snapshot', ({ type }: TransportMessage) => type === 'MsgApp', []],
    [
      'only a snapshot from before the revocation',
      (message: TransportMessage) => message.type === 'MsgApp' && message.prevLogIndex === 1,
      ['a'],
    ],
  ])('gets nothing from a new member that has %s', async (_, drops, known) => {
    const { a, b, network, file, leader, former } = await setUp()
    await leader.revoke('former')
    network.drops = drops
    const joined = await b.open()
    await vi.waitFor(
      () => expect(joined.clusterStatus().members.map(({ name }) => name)).toEqual(known),
      30_000,
    )

    for (const line of ['member revoke victim --yes', 'member list', `backup ${file} --local`]) {
      const { out, error } = await former(b, line, '2')
      expect([out, error]).toEqual([
        '',
        expect.stringContaining('has not received the list of revoked names'),
      ])
    }
    expect((await former(b, 'health')).out).toContain('is starting')
    expect(leader.clusterStatus().revoked).toEqual(['former'])

    network.drops = () => false
    await until(() => joined.health() === 'ready', 'the new member')
    expect((await former(b, 'member list')).error).toContain('former has been revoked')
    expect(await (await operator('current'))(b, 'member revoke victim --yes')).toMatchObject({ code: 0 })
    expect(a.logs.warn.join()).not.toContain('from former')
  })

  test('changes nothing through a member that is behind', async () => {
    const { b, network, file, leader, former } = await setUp()
    await b.open()
    await vi.waitFor(async () => expect((await former(b, `backup ${file}.1`)).code).toBe(0), 30_000)
    network.drops = ({ type }) => type === 'MsgApp'
    await leader.revoke('former')

    const lines = ['member revoke victim --yes', `backup ${file}`]
    for (const { code, error } of await Promise.all(lines.map((line) => former(b, line, '1'))))
      expect([code, error]).toEqual([1, expect.stringContaining('is not applied yet')])
    expect(leader.clusterStatus().revoked).toEqual(['former'])
    expect(existsSync(file)).toBe(false)

    // The member learns of the revocation while this command is in progress.
    const waiting = former(b, 'member revoke victim --yes')
    await former(b, 'member list')
    network.drops = () => false
    expect((await waiting).code).not.toBe(0)
    await leader.revoke('other')
    expect(leader.clusterStatus().revoked).toEqual(['former', 'other'])
  })

  test('stays out after a restart without a quorum, where the others get the status and a local backup', async () => {
    const { b, file, leader, former } = await setUp()
    const survivor = await b.open()
    await survivor.revoke('former')
    await leader.stop({ transfer: false })
    await survivor.stop({ transfer: false })
    await b.open()

    const current = await operator('current')
    expect((await current(b, 'member list')).out).toContain('Revoked: former')
    expect(await current(b, `backup ${file} --local`)).toMatchObject({ code: 0 })
    for (const line of ['status', `backup ${file} --local --yes`])
      expect((await former(b, line)).error).toContain('former has been revoked')
  })
})

test('a node that waits for its first peers shows its status to an operator, but gives no backup', async () => {
  const a = await Member.create('a', { tls: await issue('quorate://quorate/a') })
  await a.open({ members: { a: a.address, b: '127.0.0.1:1' } })
  const current = await operator('current')
  expect((await current(a, 'status')).out).toContain('a has not bootstrapped or joined a cluster')
  expect((await current(a, 'status')).out).toContain('not part of a cluster')
  const { error } = await current(a, `backup ${join(temporaryDirectory(), 'backup')} --local`)
  expect(error).toContain('has not received the list of revoked names')
})

test('two rolling restarts change the secret, while members join and the command works', async () => {
  const next = 'the next secret of this test'
  const { members, nodes } = await bootstrapCluster({ secret })
  const endpoints = members.map(({ address }) => address)
  const health = (value: string) =>
    runCommand(['health', '--endpoints', endpoints.join(), '--timeout', '30'], {
      env: { QUORATE_SECRET: value },
    })
  let total = 0
  for (const [option, forCommand] of [
    [[secret, next], secret],
    [next, `${secret}\n${next}\n`],
  ] as const)
    for (const [i, member] of members.entries()) {
      await nodes[i]!.stop()
      nodes[i] = await member.open({ secret: option })
      expect((await nodes[i].propose(1)).result).toBe(++total)
      await vi.waitFor(async () => expect(await health(forCommand)).toMatchObject({ code: 0 }), 30_000)
      if (i > 0) continue
      const joiner = await Member.create('d', {
        secret: option,
        join: [members[1].address],
        role: 'learner',
      })
      await (await joiner.open()).leave()
    }
  await untilMembers(nodes[0], 'a:voter b:voter c:voter')
  expect(members.flatMap(({ logs }) => logs.warn).join()).not.toContain('`secret`')
  await vi.waitFor(async () => expect(await health(next)).toMatchObject({ code: 0 }), 30_000)
  expect((await health(secret)).error).toContain('a different `secret`')
})

test.each(['\n', '\r\n'])('a final %j in a secret is ignored', async (end) => {
  const a = await Member.create('a', { secret: secret + end })
  await a.open()
  for (const QUORATE_SECRET of [secret, secret + end]) {
    const result = await runCommand(['member', 'list', '--endpoints', a.address], { env: { QUORATE_SECRET } })
    expect(result).toMatchObject({ code: 0 })
  }
})

test.each([`${'x'.repeat(15)}\n`, `${secret}\nshort`])('the secret %j is refused', async (text) => {
  const a = await Member.create('a', { secret: text })
  await expect(a.open()).rejects.toThrow('at least 16 characters for each secret')
})
