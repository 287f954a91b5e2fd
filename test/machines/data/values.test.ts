/** No value that a caller or the application's code supplies stops a member, or comes back changed. */

import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import { CommandRejectedError, HandlerError, RefusedError } from 'quorate-raft/cluster'
import { defineMachine, type MachineNode, map, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { encodeEffect } from '../../../src/machines/replica/effect.ts'
import { ClientConnection } from '../../../src/node/clients/service.ts'
import { connectTo, serverOf } from '../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { skipOn } from '../../support/runtimes.ts'
import { accessOf, running, start, take } from '../cluster.ts'

function raise(value: unknown): never {
  throw value
}

const nested = (depth: number): unknown => JSON.parse('['.repeat(depth) + ']'.repeat(depth))
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    (value) => ({ value }),
    (error: unknown) => ({ error }),
  )

async function expectServing(cluster: NodeCluster): Promise<void> {
  for (const id of cluster.ids) await cluster.node(id).barrier()
}

/** The handlers take their value from here, so that it need not pass the codec as an argument. */
const source: { value: unknown } = { value: undefined }
const schemaOf = (validate: () => unknown) => ({ '~standard': { validate: validate as () => never } })
const rejection = (): never => raise(new CommandRejectedError('no', { details: source.value }))

const machines = {
  values: map<unknown>(),
  probe: defineMachine({
    state: () => ({ rows: table<unknown>(), field: null as unknown }),
    eventKey: (event: unknown) => (event === 'key' ? (source.value as string) : ''),
    commands: {
      echo: (_, value: unknown) => [value],
      produce: () => source.value,
      store: ({ state }) => state.rows.set('row', source.value),
      assign: ({ state }) => void (state.field = source.value),
      emit: ({ emit }) => emit([source.value]),
      emitRow: ({ emit, state }) => emit([{ row: state.rows.get('row') }]),
      emitKey: ({ emit }) => emit('key'),
      reject: rejection,
      rejectAs: () => raise(new CommandRejectedError(source.value as string, { message: 'no' })),
      fail: () => raise(source.value),
      schedule: ({ setTimer }) => setTimer('timer', { afterMs: 0 }),
      cancel: ({ clearTimer }) => clearTimer('timer'),
      merge: ({ state }, patch: object) => (state.field = Object.assign({}, patch)),
    },
    queries: {
      echoQuery: (_, value: unknown) => [value],
      produceQuery: () => source.value,
      rejectQuery: rejection,
      failQuery: () => raise(source.value),
      schemaThrows: (_, value: unknown) => value,
      schemaReturns: (_, value: unknown) => typeof value,
      rows: ({ state }) => ({ entries: [...state.rows] }),
      field: ({ state }) => [state.field],
      position: ({ position }) => position,
    },
    schemas: {
      schemaThrows: [schemaOf(() => raise(source.value))],
      schemaReturns: [schemaOf(() => source.value)],
    },
    onTimer: () => raise(source.value),
  }),
}

const throwing = (name: string, base: object = {}): object =>
  Object.defineProperty(base, name, { enumerable: true, get: () => raise(null) })

function revokedProxy(): object {
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  return proxy
}

function endlessCause(): Error {
  return Object.defineProperty(new Error('endless'), 'cause', { get: endlessCause })
}

/** Each is a function, because fast-check would otherwise inspect the value. */
const hostile: Record<string, () => unknown> = {
  null: () => null,
  undefined: () => undefined,
  'line breaks': () => ({ '\n': ['\r\n\u2028\ud800', undefined] }),
  symbol: () => Symbol('s'),
  'a revoked Proxy': revokedProxy,
  'a Proxy whose traps throw': () => new Proxy({}, new Proxy({}, { get: () => () => raise(revokedProxy()) })),
  'a throwing message': () => throwing('message', new Error('a')),
  'a throwing then': () => throwing('then'),
  'a throwing toString': () => throwing('toString'),
  'a throwing constructor': () => throwing('constructor'),
  'a throwing reason': () => throwing('reason', new CommandRejectedError('no')),
  'a throwing fix': () => throwing('fix', new RefusedError('stopped', 'no')),
  'a huge message': () => new Error('x'.repeat(5e6)),
  'a huge HandlerError': () => new HandlerError('too-large', 'x'.repeat(5e6)),
  'a huge rejection': () => new CommandRejectedError('x'.repeat(5e6)),
  'a reason that is a function': () => new CommandRejectedError(raise as never),
  'a RefusedError': () => new RefusedError('stopped', 'no'),
  'a forged RefusedError': () => ({ constructor: { library: 'quorate', name: 'RefusedError' } }),
  'endless causes': endlessCause,
  'a sparse array': () => Object.assign([], { length: 4e9 }),
  'a huge BigInt': () => 1n << 4_000_000n,
  'a cycle': () => ((array: unknown[]) => Object.assign(array, [array]))([]),
}

const forgedName = fc.constantFrom('Object', 'Array', 'Map', 'Set', 'Date', 'Buffer', 'Uint8Array', 'Error')
const anything = fc.anything({
  maxDepth: 2,
  maxKeys: 3,
  key: fc.oneof(fc.string({ maxLength: 3 }), fc.constantFrom('__proto__', 'constructor', 'then', 'toJSON')),
  withBigInt: true,
  withDate: true,
  withMap: true,
  withSet: true,
  withNullPrototype: true,
})
const arbitraryValue: fc.Arbitrary<() => unknown> = fc.oneof(
  anything.map((value) => () => value),
  fc
    .anything({ maxDepth: 1, withBoxedValues: true, withSparseArray: true, withTypedArray: true })
    .map((value) => () => value),
  fc.tuple(forgedName, fc.constantFrom(1, 4e9), anything).map(([name, length, item]) => () => ({
    __proto__: { constructor: { name } },
    length,
    0: item,
  })),
  fc
    .constantFrom(Map, Set, Date, Array, Uint8Array)
    .map((type) => () => Object.create(type.prototype) as object),
  fc.constantFrom(128, 129, 159, 160, 198, 199, 200, 201).map((depth) => () => nested(depth)),
)

clusterTest('any value comes back as it was, or fails only its call', async (cluster) => {
  const on = await start(cluster, machines)
  const { client } = await connectTo(cluster, machines)
  const callers = [on(1), on(3), client.machines]
  let keys = 0
  let accepted = 0

  async function check(create: () => unknown, caller: number): Promise<void> {
    const { probe, values } = callers[caller] as typeof client.machines
    const value = create()
    source.value = value
    /** Returns whether the call was accepted, in which case `read` must succeed. */
    async function verify(call: Promise<unknown>, read: (result: never) => unknown): Promise<boolean> {
      const outcome = await outcomeOf(call)
      if ('error' in outcome) {
        expect(['UsageError', 'HandlerError']).toContain((outcome.error as Error).name)
        return false
      }
      deepStrictEqual(await read(outcome.value as never), [value])
      accepted++
      return true
    }
    const nextEvent = async (after: string): Promise<unknown> => {
      const stream = probe.watch({ after })
      const [item] = await take(stream, 1)
      await stream.return?.()
      return item?.event
    }

    await verify(probe.echo(value), (result) => result)
    await verify(probe.echoQuery(value), (result) => result)
    const keyed = probe.with({ idempotencyKey: `key ${keys++}` })
    for (const call of [keyed.produce, keyed.produce, probe.produceQuery])
      await verify(call(), (result) => [result])
    await verify(probe.assign(), () => probe.field())
    await verify(values.set('k', value), async () => (await values.list()).entries.map(([, item]) => item))
    let position = await probe.position()
    await verify(probe.emit(), () => nextEvent(position))
    if (await verify(probe.store(), async () => (await probe.rows()).entries.map(([, row]) => row))) {
      position = await probe.position()
      await probe.emitRow()
      deepStrictEqual(await nextEvent(position), [{ row: value }])
    }
    for (const call of [probe.reject, probe.rejectQuery]) {
      const { error } = (await outcomeOf(call())) as { error: CommandRejectedError }
      expect(error.reason).toBe('no')
      if (!error.message.includes('the details were dropped')) deepStrictEqual(error.details, value)
    }
    for (const call of [probe.fail, probe.rejectAs, probe.failQuery, () => probe.schemaThrows(1)]) {
      const { error } = (await outcomeOf(call())) as { error: Error }
      expect(['CommandRejectedError', 'HandlerError']).toContain(error.name)
    }
    await outcomeOf(probe.schemaReturns(1))
    await outcomeOf(probe.emitKey())
    await probe.schedule()
    await cluster.sleep(20)
    await probe.cancel()
    await expectServing(cluster)
  }

  for (const [i, create] of Object.values(hostile).entries())
    for (const caller of [i % 2, 2]) await check(create, caller)
  await fc.assert(fc.property(arbitraryValue, fc.nat(2), check), { numRuns: 40 })
  expect(accepted).toBeGreaterThan(100)

  await cluster.node(2).snapshot()
  for (const id of cluster.ids) await cluster.restart(id, running(machines))
  await expectServing(cluster)
  await client.close({ timeoutMs: 0 })
})

test.each(Object.entries(hostile))('a migration that throws %s fails, and changes nothing', (_, create) => {
  const release = (migrations = {}) =>
    new MachineSet({
      m: defineMachine({
        state: () => ({ rows: table([['a', 1]]) }),
        commands: { touch() {} },
        migrations,
        minVersion: 1,
      }),
    })
  const context = { revision: 1, term: 1, timestamp: 0, elapsed: 0, version: 2 }
  const fail = (): never => raise(create())
  for (const migration of [{ step: fail }, { rows: { rows: fail } }]) {
    const next = release({ 2: { name: 'failing', ...migration } })
    next.apply(['m', 'touch'], { ...context, version: 1 })
    expect(next.apply(['m'], context)).toBe('failed')
  }
})

clusterTest('a request body that replaces a prototype fails only its command', async (cluster) => {
  skipOn('Deno', 'Deno has no setter for `__proto__`, so the body replaces no prototype')
  const on = await start(cluster, machines)
  const body = JSON.parse('{"__proto__":{"constructor":{"name":"Map"}},"length":1,"0":1}') as object
  await expect(on(2).probe.merge(body)).rejects.toThrow('an object with a custom prototype')
  expect(await on(3).probe.field()).toEqual([null])
})

clusterTest('a row that is too deep for a list is refused when it is written', async (cluster) => {
  const { values, probe } = (await start(cluster, machines))(2)
  source.value = nested(199)
  await expect(probe.store()).rejects.toThrow('more than 128 levels')
  await expect(values.set('k', nested(199))).rejects.toThrow(/more than \d+ levels/)
  await values.set('k', nested(100))
  expect((await values.list()).entries).toEqual([['k', nested(100)]])
})

clusterTest('rows and fields may have 128 levels, events 160 and results 200', async (cluster) => {
  const { probe } = (await start(cluster, machines))(2)
  // `emit` puts the value into an array.
  for (const [call, depth] of [
    [probe.store, 128],
    [probe.assign, 128],
    [probe.emit, 159],
    [probe.produce, 200],
  ] as const) {
    source.value = nested(depth)
    await call()
    source.value = nested(depth + 1)
    await expect(call()).rejects.toThrow(HandlerError)
  }
})

clusterTest('a query may reject a call, but a schema that throws always fails it', async (cluster) => {
  const { probe } = (await start(cluster, machines))(2)
  source.value = new CommandRejectedError('no')
  await expect(probe.failQuery()).rejects.toThrow(CommandRejectedError)
  await expect(probe.schemaThrows(1)).rejects.toThrow(HandlerError)
})

clusterTest('NaN is refused in rows and fields, but not in results', async (cluster) => {
  const { probe } = (await start(cluster, machines))(2)
  for (const value of [{ total: NaN }, { total: new Date(NaN) }]) {
    source.value = value
    for (const call of [probe.store, probe.assign])
      await expect(call()).rejects.toThrow('in stored data at `total`')
    expect(await probe.produce()).toEqual(value)
  }
})

clusterTest('a query sees its arguments as they were at the call', async (cluster) => {
  const { probe } = (await start(cluster, machines))(2)
  const filter = { account: '' }
  const calls = ['a', 'b'].map((account) => probe.echoQuery(Object.assign(filter, { account })))
  expect(await Promise.all(calls)).toEqual([[{ account: 'a' }], [{ account: 'b' }]])
})

clusterTest('a query is interrupted after the time limit of a command', async (cluster) => {
  let steps = 0
  const slow = defineMachine({
    state: () => ({ count: 0 }),
    commands: {},
    queries: {
      scan({ state }) {
        for (; steps < 100 + state.count; steps++) cluster.host(2).clock.advance(100)
      },
    },
  })
  const on = await start(cluster, { slow })
  await expect(on(2).slow.scan()).rejects.toMatchObject({ name: 'HandlerError', reason: 'too-slow' })
  expect(steps).toBe(2 * 6)
})

clusterTest('the leader sends heartbeats between the attempts of a slow query', async (cluster) => {
  const steps: string[] = []
  const slow = defineMachine({
    state: () => ({}),
    commands: {},
    queries: {
      scan() {
        steps.push('attempt')
        cluster.host(1).clock.advance(600)
      },
    },
  })
  const on = await start(cluster, { slow }, { electionTimeoutMs: 1000 })
  cluster.filter = ({ type }) => {
    if (type === 'MsgHeartbeat') steps.push('heartbeat')
    return true
  }
  await expect(on(1).slow.scan()).rejects.toMatchObject({ reason: 'too-slow' })
  expect(steps.join(' ')).toMatch(/attempt( heartbeat)+ attempt/)
})

for (const consistency of ['linearizable', 'local'] as const)
  clusterTest(`a ${consistency} query succeeds if the member was paused while it ran`, async (cluster) => {
    let pauses = 1
    const paused = defineMachine({
      state: () => ({ count: 7 }),
      commands: {},
      queries: {
        get({ state }) {
          if (pauses-- > 0) cluster.host(2).clock.advance(2000)
          return state.count
        },
      },
    })
    const on = await start(cluster, { paused })
    expect(await on(2).paused.with({ consistency, timeoutMs: 10_000 }).get()).toBe(7)
  })

clusterTest('a command that is not a call is refused by the leader', async (cluster) => {
  await start(cluster, machines)
  const stateMachine = Object.assign(new MachineSet(machines), { commandVersion: () => 1 })
  await cluster.restart(2, { machine: () => stateMachine as never })
  for (const command of [null, 1, { length: 0 }, [{ toString: 1 }, 'a'], ['probe', { toString: 1 }]])
    await expect(accessOf(cluster, 2).node.propose(command as never)).rejects.toMatchObject({
      reason: 'undecodable-command',
    })
  await expectServing(cluster)
})

clusterTest('a request of a client that cannot be decoded fails alone', async (cluster) => {
  await start(cluster, machines)
  const responses: string[] = []
  const channel = { queuedBytes: 0, send: (message: string) => void responses.push(message), close() {} }
  const caller = { name: 'script', authorize() {} }
  const connection = new ClientConnection(serverOf(cluster, 1).member, channel, caller)
  const ask = async (type: string, value: string): Promise<string | undefined> => {
    connection.onMessage(`${JSON.stringify({ id: 1, type, minVersion: 1, version: 1 })}\n${value}`)
    await cluster.sleep(20)
    return responses.pop()
  }
  await ask('open', '')
  const call = (node: string): string => `~[[1,2,3],"probe","echo",${node}]`
  for (const type of ['command', 'query', 'poll'])
    for (const value of [
      call('[-7,4000000000]'),
      call('[4,4],[5,5],"x"'),
      call(`["BigInt","${'9'.repeat(1e6)}"]`),
      `["probe","echo",${'['.repeat(1e5)}${']'.repeat(1e5)}]`,
    ])
      expect(await ask(type, value)).toContain('Cannot decode the request')
  expect(await ask('command', call('["BigInt","1"]'))).toContain('"result"')
})

clusterTest('an effect whose values cannot be decoded fails only those who read them', async (cluster) => {
  const garbage = '~[["Unknown"]]'
  const outcomes = [garbage, [garbage] as const]
  const machine = () => {
    const stateMachine = new MachineSet(machines)
    const change = ['values', 'write', [['state.other', 'k', garbage]], [{ key: '', data: garbage }]] as const
    const effects = stateMachine['quorate:integration'].effects!
    const createDraft = effects.draft.bind(effects)
    effects.draft = (limits) => {
      const draft = createDraft(limits)
      return {
        evaluate: (call, context) =>
          (call as unknown[])[1] === 'produce'
            ? encodeEffect(outcomes.shift() ?? '', [change])
            : draft.evaluate(call, context),
      }
    }
    return stateMachine as never
  }
  await cluster.bootstrap(3, { machine })
  const { probe, values } = (cluster.node(2) as unknown as MachineNode<typeof machines>).machines
  for (const [idempotencyKey, code] of [
    ['result', 'ERR_RESULT_CODEC'],
    ['rejection', 'ERR_COMMAND_REJECTED'],
  ])
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(probe.with({ idempotencyKey }).produce()).rejects.toMatchObject({ code })
  await expect(values.watch({ after: '0' }).next()).rejects.toThrow('an unsupported type')
  await expectServing(cluster)
})
