/** The `permissions` option of `openNode`, with real certificates. */

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'quorate-raft/client'
import { combineMachines, map } from 'quorate-raft/machines'
import { type ClientPermissions, openNode, type TlsFiles } from 'quorate-raft/node'
import { expect, onTestFinished, test } from 'vitest'
import { TestCa } from '../../../tools/support/certificates.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { quorate } from '../../support/command.ts'
import { Member, secret } from '../nodes.ts'

const machines = { flags: map<number>(), limits: map<number>() }
const authority = await TestCa.create()
const issue = async (...uris: string[]) =>
  (await authority.issue(uris.map((uri) => `URI:${uri}`).join(', '))) as TlsFiles
const tls = await issue('quorate://quorate/a')
const clientUri = (name: string): string => `quorate-client://quorate/${name}`

test('restricts clients by the names in their certificates, but neither members nor operators', async () => {
  const permissions = {
    reports: { '*': 'read' },
    gateway: { limits: 'write', flags: 'read' },
    a: { limits: 'read' },
  } satisfies ClientPermissions
  const member = await Member.create('a', { tls, permissions, stateMachine: undefined, machines } as never)
  const opening = member.open()
  // The member has copied the option.
  Object.assign(permissions.gateway, { flags: 'write' })
  await opening

  /** Returns what the holder of a certificate may do. The client's own `name` counts for nothing. */
  async function accessOf(...uris: string[]): Promise<string> {
    const options = { endpoints: [member.address], machines, name: 'gateway', logger: false } as const
    await using client = await connect({ ...options, tls: await issue(...uris), timeoutMs: 30_000 })
    const { flags, limits } = client.machines
    const calls = [flags.get('a'), flags.set('a', 1), limits.get('a'), limits.set('a', 1)]
    const outcomes = await Promise.allSettled(calls)
    for (const outcome of outcomes)
      if (outcome.status === 'rejected')
        expect(outcome.reason).toMatchObject({ code: 'ERR_PERMISSION_DENIED' })
    return outcomes.map(({ status }, i) => (status === 'fulfilled' ? 'rwrw'[i] : '-')).join('')
  }

  expect(await accessOf(clientUri('gateway'))).toBe('r-rw')
  expect(await accessOf(clientUri('gateway'), clientUri('reports'))).toBe('r-r-')
  expect(await accessOf(clientUri('a'))).toBe('--r-')
  expect(await accessOf(clientUri('reports'), 'quorate://other/a', 'quorate-admin://quorate/ann')).toBe(
    'r-r-',
  )
  expect(await accessOf('quorate://quorate/a')).toBe('rwrw')
  expect(await accessOf('quorate://quorate/*')).toBe('rwrw')
  for (const names of [['constructor'], ['gateway', 'constructor']])
    await expect(accessOf(...names.map(clientUri))).rejects.toMatchObject({
      code: 'ERR_TRANSPORT_HANDSHAKE',
      fix: expect.not.stringContaining('revoked') as unknown,
      message: expect.stringContaining(
        '`permissions` of node a do not list the client constructor',
      ) as unknown,
    })
  expect(member.logs.warn).toEqual(
    expect.arrayContaining([
      'refused a request of the client gateway, which lacks write access to the machine flags',
      expect.stringContaining('do not list the client constructor'),
    ]),
  )

  const directory = temporaryDirectory()
  const credentials = Object.entries(await issue('quorate-admin://quorate/ann')).flatMap(([name, pem]) => {
    writeFileSync(join(directory, name), pem as string)
    return [`--${name}`, join(directory, name)]
  })
  const run = (...args: string[]) => quorate(...args, '--endpoints', member.address, ...credentials)
  expect(await run('map', 'set', 'flags', 'b', '1')).toMatchObject({ code: 0 })
  const { views } = JSON.parse((await run('status', '--json')).out) as { views: [{ permissions: object }] }
  expect(JSON.stringify(views[0].permissions)).toBe(
    '{"a":{"limits":"read"},"gateway":{"flags":"read","limits":"write"},"reports":{"*":"read"}}',
  )
})

test.each([
  [{ tls: undefined }, 'permissions', '`tls`'],
  [{ tls: undefined, secret }, 'permissions', '`tls`'],
  [{ permissions: { gateway: { flag: 'read' } } }, 'permissions.gateway', 'are flags, limits'],
  [{ permissions: { gateway: { constructor: 'read' } } }, 'permissions.gateway', 'are flags, limits'],
  [{ permissions: { gateway: { flags: 'none' } } }, 'permissions.gateway.flags', '"read" or "write"'],
  [{ permissions: { gateway: { '*': 'write', flags: undefined } } }, 'permissions.gateway.flags', '"read"'],
  [{ permissions: { 'team:gateway': {} } }, 'permissions', 'colon'],
  [{ permissions: { gateway: 'read' } }, 'permissions.gateway', 'a plain object'],
  [{ permissions: { gateway: ['flags'] } }, 'permissions.gateway', 'a plain object'],
  [{ permissions: new Map([['gateway', {}]]) }, 'permissions', 'a plain object'],
  [{ permissions: null }, 'permissions', 'a plain object'],
])('refuses %j before it creates the directory', async (given, option, text) => {
  const directory = join(temporaryDirectory(), 'data')
  const options = { name: 'a', directory, listen: '127.0.0.1:0', machines, tls, permissions: {}, ...given }
  await expect(openNode(options as never)).rejects.toMatchObject({
    code: 'ERR_INVALID_OPTION',
    option,
    message: expect.stringContaining(text) as unknown,
  })
  expect(existsSync(directory)).toBe(false)
})

test('knows the machines of `combineMachines`', async () => {
  const options = {
    name: 'a',
    directory: temporaryDirectory(),
    listen: '127.0.0.1:0',
    logger: false,
  } as const
  const permissions = { gateway: { flags: 'read' } } as const
  const node = await openNode({ ...options, tls, permissions, stateMachine: combineMachines(machines) })
  onTestFinished(() => node.stop())
  expect(node.name).toBe('a')
})
