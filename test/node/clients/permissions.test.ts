/** The requests of a restricted client that speaks the protocol by hand. */

import { defineMachine, locks, map, scheduler } from 'quorate-raft/machines'
import type { ClientPermissions } from 'quorate-raft/node'
import { expect, test } from 'vitest'
import { decodeError, decodeMessage, encodeMessage, type Request } from '../../../src/client/protocol.ts'
import { parseValue } from '../../../src/common/encoding/codecs.ts'
import type { Encoded } from '../../../src/common/encoding/encoded.ts'
import { type Access, PermissionTable } from '../../../src/node/clients/permission-table.ts'
import { type KeyState, Permissions, type RequestCheck } from '../../../src/node/clients/permissions.ts'
import { ClientConnection } from '../../../src/node/clients/service.ts'
import { readSource } from '../../../tools/support/repository.ts'
import { serverOf } from '../../client/cluster.ts'
import { start } from '../../machines/cluster.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'

const machines = { flags: map<number>(), limits: map<number>(), locks: locks(), jobs: scheduler() }
const denied = 'ERR_PERMISSION_DENIED'

interface Response {
  /** `ok`, or the `reason` or else the `code` of the error. An accepted `watch` gets no response. */
  readonly outcome: string
  readonly value?: unknown
  readonly message?: string
}

/** The state of a cluster at format level 1. `digests.test.ts` has the rule of level 2. */
const withoutDigests: KeyState = { formatLevel: 1, lacksDigest: () => true }

function memberWith(cluster: NodeCluster, option: ClientPermissions) {
  const { member } = serverOf(cluster, 1)
  const { clock, log } = member.config
  const table = new PermissionTable(option, [...member.machines.instances.keys()])
  const permissions = new Permissions(table, 'a', clock, log)
  const admit = (...names: string[]) => permissions.admit(names, member.machines, withoutDigests)

  /** Returns a function that sends a request. Without `isOpen`, the first request must be `open`. */
  async function dial(names: string[], isOpen = true) {
    const responses = new Map<unknown, Response>()
    const send = (message: Encoded): void => {
      const { header, value } = decodeMessage(message)
      const { id, outcome } = header as { id?: number; outcome?: string }
      if (outcome === 'result') responses.set(id, { outcome: 'ok', value: parseValue(value) })
      if (outcome !== 'error') return
      const error = decodeError(value) as Error & { code: string; reason?: string }
      responses.set(id, { outcome: error.reason ?? error.code, message: error.message })
    }
    const caller = { name: 'test', authorize() {}, checkRequest: admit(...names) as RequestCheck }
    const connection = new ClientConnection(member, { queuedBytes: 0, send, close() {} }, caller)
    let lastId = 0
    async function ask(header: object, argument: unknown = null): Promise<Response> {
      const id = ++lastId
      const text = JSON.stringify(argument)
      connection.onMessage(encodeMessage({ id, minVersion: 1, version: 1, ...header }, text))
      for (let ms = 0; ms < 200 && !responses.has(id); ms += 10) await cluster.sleep(10)
      return responses.get(id) ?? { outcome: 'ok' }
    }
    if (isOpen) await ask({ type: 'open' })
    return ask
  }
  return { admit, dial }
}

/** Three clients, each named after its access. */
const levels = {
  none: {},
  read: { '*': 'read' },
  write: { '*': 'write' },
} as const

const isAllowed = (level: string, needs: Access | null): boolean =>
  needs === null || level === needs || level === 'write'

/** `open` must be first. */
const requests: Record<Request['type'], readonly [needs: Access | null, argument: unknown]> = {
  open: [null, null],
  openSession: [null, null],
  closeSession: [null, 1],
  position: ['read', ['flags']],
  watch: ['read', ['flags', {}]],
  query: ['read', ['flags', 'get', 'key']],
  command: ['write', ['flags', 'increment', 'key']],
}

test('the table has each type of request', () => {
  const union = /interface Request \{.*?readonly type:([\s|'\w]+')/s.exec(
    readSource('src/client/protocol.ts'),
  )?.[1]
  expect(Object.keys(requests).sort()).toEqual(union?.match(/\w+/g)?.sort())
})

clusterTest('each type of request needs its access', async (cluster) => {
  const on = await start(cluster, machines)
  const { dial } = memberWith(cluster, levels)
  for (const level of Object.keys(levels)) {
    const ask = await dial([level], false)
    for (const [type, [needs, argument]] of Object.entries(requests)) {
      const { outcome } = await ask({ type }, argument)
      expect(outcome, `${type} with ${level}`).toBe(isAllowed(level, needs) ? 'ok' : denied)
    }
  }
  expect(await on(1).flags.get('key')).toBe(1)
})

clusterTest('each command and query of the built-in machines needs its access', async (cluster) => {
  await start(cluster, machines)
  const { dial } = memberWith(cluster, levels)
  for (const level of Object.keys(levels)) {
    const ask = await dial([level])
    for (const [name, { resolved }] of Object.entries(machines)) {
      for (const [type, other, needs, methods] of [
        ['query', 'command', 'read', resolved.queries],
        ['command', 'query', 'write', resolved.commands],
      ] as const) {
        for (const method of methods.keys()) {
          // A call that is allowed may still fail, because it has no arguments.
          const { outcome } = await ask({ type }, [name, method])
          expect(outcome !== denied, `${name}.${method} with ${level}`).toBe(isAllowed(level, needs))
          expect([denied, 'ERR_INVALID_ARGUMENT']).toContain(
            (await ask({ type: other }, [name, method])).outcome,
          )
        }
      }
    }
  }
})

clusterTest('a named machine takes precedence over `*`, in both directions', async (cluster) => {
  await start(cluster, machines)
  const { dial } = memberWith(cluster, {
    narrow: { '*': 'write', flags: 'read' },
    wide: { '*': 'read', flags: 'write' },
  })
  const outcomes = async (name: string): Promise<string[]> => {
    const ask = await dial([name])
    const write = async (machine: string) =>
      (await ask({ type: 'command' }, [machine, 'set', 'a', 1])).outcome
    return [await write('flags'), await write('limits')]
  }
  expect(await outcomes('narrow')).toEqual([denied, 'ok'])
  expect(await outcomes('wide')).toEqual(['ok', denied])
})

clusterTest('a certificate with several names gets what all of them allow', async (cluster) => {
  await start(cluster, machines)
  const { admit, dial } = memberWith(cluster, {
    a: { flags: 'write', limits: 'write' },
    b: { flags: 'read', limits: 'write', locks: 'read' },
    all: { '*': 'write' },
  })
  for (const names of [['a', 'other'], ['other', 'a'], []])
    expect(admit(...names)).toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE' })

  const ask = await dial(['a', 'b'])
  expect(await ask({ type: 'query' }, ['flags', 'get', 'a'])).toMatchObject({ outcome: 'ok' })
  expect(await ask({ type: 'command' }, ['limits', 'set', 'a', 1])).toMatchObject({ outcome: 'ok' })
  expect((await ask({ type: 'command' }, ['flags', 'set', 'a', 1])).message).toContain('client b write')
  expect((await ask({ type: 'query' }, ['locks', 'list'])).message).toContain('client a read')

  const keyed = [{ type: 'command', idempotencyKey: 'a:1' }, ['limits', 'set', 'a', 1]] as const
  expect((await ask(...keyed)).message).toContain('does not start with "b:"')
  expect(await (await dial(['a', 'all']))(...keyed)).toMatchObject({ outcome: 'ok' })
})

clusterTest('the names of the properties of Object are ordinary names', async (cluster) => {
  await start(cluster, { ...machines, constructor: map<number>() })
  const { admit, dial } = memberWith(
    cluster,
    JSON.parse('{ "__proto__": { "flags": "read" }, "valueOf": { "constructor": "read" } }') as never,
  )
  for (const name of ['constructor', 'toString', 'flags', '*']) expect(admit(name)).toBeInstanceOf(Error)
  for (const [name, flags, constructor] of [
    ['__proto__', 'ok', denied],
    ['valueOf', denied, 'ok'],
  ] as const) {
    const ask = await dial([name])
    expect((await ask({ type: 'position' }, ['flags'])).outcome).toBe(flags)
    expect((await ask({ type: 'position' }, ['constructor'])).outcome).toBe(constructor)
  }
})

clusterTest('the check itself refuses a request of an unknown type', async (cluster) => {
  await start(cluster, machines)
  const check = memberWith(cluster, levels).admit('write') as RequestCheck
  for (const type of ['later', 'constructor', ['open'], undefined])
    expect(() => check({ type } as never, ['flags'])).toThrow('Cannot serve a request of the type')
})

clusterTest('an unknown machine is reported first, and the access before the versions', async (cluster) => {
  await start(cluster, machines)
  const ask = await memberWith(cluster, { gateway: { flags: 'write' } }).dial(['gateway'])
  for (const type of ['position', 'watch', 'query', 'command']) {
    expect((await ask({ type }, ['later', 'get'])).outcome).toBe('unknown-command')
    expect((await ask({ type, minVersion: 9, version: 9 }, ['limits', 'get'])).outcome).toBe(denied)
  }
  expect((await ask({ type: 'command' }, ['flags', 'later'])).outcome).toBe('unknown-command')
  expect((await ask({ type: 'command' }, ['limits', 'later'])).outcome).toBe(denied)
})

clusterTest('a malformed request reaches no other machine', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).limits.set('a', 1)
  const ask = await memberWith(cluster, { gateway: { flags: 'write' } }).dial(['gateway'])
  const write = ['limits', 'set', 'a', 2]
  for (const type of [['command'], 'constructor', 'Command', null, 'open'])
    expect([denied, 'ERR_INVALID_ARGUMENT']).toContain((await ask({ type }, write)).outcome)
  for (const type of ['position', 'watch', 'query', 'command'])
    for (const call of [
      { 0: 'limits', length: 1 },
      [['limits'], ...write.slice(1)],
      [],
      ['*'],
      'limits',
      null,
    ])
      expect((await ask({ type }, call)).outcome).toBe('unknown-command')
  expect(await on(1).limits.get('a')).toBe(1)
})

clusterTest('at level 1, a client can use only its own keys, which are stored unchanged', async (cluster) => {
  const on = await start(cluster, machines)
  const { dial } = memberWith(cluster, {
    gateway: { limits: 'write' },
    almost: { '*': 'write', jobs: 'read' },
    star: { '*': 'write' },
    each: { flags: 'write', limits: 'write', locks: 'write', jobs: 'write' },
  })
  const increment = async (name: string, idempotencyKey: unknown): Promise<Response> =>
    (await dial([name]))({ type: 'command', idempotencyKey }, ['limits', 'increment', 'n'])

  for (const key of ['', null, ['gateway:1']])
    expect((await increment('gateway', key)).outcome).toBe('ERR_INVALID_OPTION')
  for (const key of ['private', 'gateway', 'gateway2:private', 'star:gateway:private']) {
    const { outcome, message } = await increment('gateway', key)
    expect(outcome).toBe(denied)
    expect(message).toMatch(
      /client gateway write access to every machine.* limits .*"gateway:".*quorate-raft activate/,
    )
    expect(message).not.toContain('private')
  }
  // `each` names all machines of this member, but another member may have more.
  for (const name of ['almost', 'each']) expect((await increment(name, 'private')).outcome).toBe(denied)
  expect(JSON.stringify(cluster.host(1).logs)).not.toContain('private')

  // The refused commands have neither counted nor used up the key.
  expect(await on(2).limits.with({ idempotencyKey: 'private' }).increment('n')).toBe(1)
  expect((await increment('star', 'private')).value).toBe(1)
  expect((await increment('gateway', 'gateway:1')).value).toBe(2)
  expect(await on(2).limits.with({ idempotencyKey: 'gateway:1' }).increment('n')).toBe(2)
})

clusterTest('a fence needs read access to the machine that has granted it', async (cluster) => {
  await start(cluster, machines)
  const { dial } = memberWith(cluster, {
    blind: { flags: 'write' },
    seeing: { flags: 'write', locks: 'read' },
  })
  const write = async (name: string, condition: unknown): Promise<Response> =>
    (await dial([name]))({ type: 'command', condition }, ['flags', 'set', 'a', 1])
  const fence = JSON.stringify(['locks', 'key', 1])

  expect((await write('seeing', fence)).outcome).toBe('lock-lost')
  expect((await write('blind', fence)).message).toContain('read access to the machine locks, which a fence')
  expect((await write('blind', JSON.stringify(['later', 'key', 1]))).outcome).toBe('unknown-command')
  for (const malformed of [`\uFEFF${fence}`, [fence], null, '[["locks"],"key",1]'])
    expect((await write('blind', malformed)).outcome).toBe('undecodable-command')
})

clusterTest(
  'each refusal is logged once a minute, without values and without the session',
  async (cluster) => {
    const empty = defineMachine({ state: () => ({}), commands: {} })
    const many = Object.fromEntries(Array.from({ length: 110 }, (_, i) => [`m${i}`, empty]))
    await start(cluster, { ...machines, ...many })
    const { dial } = memberWith(cluster, { gateway: {} })
    const logged = () => cluster.host(1).logs.filter(({ message }) => message.startsWith('refused a request'))

    const session = (await (await dial(['gateway']))({ type: 'openSession' })).value as number
    const requestId = { session, sequence: 1, acknowledged: 0 }
    const refuseAll = async (): Promise<void> => {
      const ask = await dial(['gateway'])
      const calls = Object.keys(many).map((name) => [name, 'set', 'private', 'private'])
      const responses = await Promise.all(calls.map((call) => ask({ type: 'command', requestId }, call)))
      expect(JSON.stringify([responses, cluster.host(1).logs])).not.toMatch(new RegExp(`private|${session}`))
    }
    await refuseAll()
    await refuseAll()
    expect(logged()).toHaveLength(110)
    expect(logged()[0]).toMatchObject({
      level: 'warn',
      message: 'refused a request of the client gateway, which lacks write access to the machine m0',
    })
    await cluster.sleep(60_000)
    await refuseAll()
    expect(logged()).toHaveLength(220)
  },
)
