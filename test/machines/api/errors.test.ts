/** Exceptions in the code of a machine, and what errors reveal in a log. */

import { inspect } from 'node:util'
import { CommandRejectedError, defineMachine, HandlerError, map, table } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { z } from 'zod'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest } from '../../support/node-cluster.ts'
import { skipOn } from '../../support/runtimes.ts'
import { accessOf, start } from '../cluster.ts'

const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error)

/** Selects the same parts of an error as pino does. */
function serialize(error: unknown): unknown {
  if (!(error instanceof Error)) return error
  return [Object.entries(error), error.message, error.stack, serialize(error.cause)]
}

/** Returns a machine whose command throws in its first `failures` runs. */
function faulty(failures: number) {
  const bug = { failures }
  const till = defineMachine({
    state: () => ({ total: 0 }),
    commands: {
      pay({ state }, cents: number) {
        state.total += cents
        if (bug.failures-- > 0) throw new TypeError('no price')
        return state.total
      },
    },
    queries: { total: ({ state }) => state.total },
  })
  return { bug, machines: { till } }
}

describe('an exception in a command', () => {
  for (const caller of ['the leader', 'a follower', 'a client'])
    clusterTest(
      `is logged, and a retry with the key on ${caller} runs the corrected code once`,
      async (cluster) => {
        const { machines } = faulty(1)
        const on = await start(cluster, machines)
        const { till } =
          caller === 'a client'
            ? (await connectTo(cluster, machines)).machines
            : on(caller === 'the leader' ? 1 : 2)
        const { pay } = till.with({ idempotencyKey: 'order-1' })
        const error = await failure(pay(5))
        expect(error).toBeInstanceOf(HandlerError)
        expect(error).not.toBeInstanceOf(CommandRejectedError)
        expect(error).toMatchObject({
          code: 'ERR_HANDLER_FAILED',
          reason: 'exception',
          applied: 'no',
          message: 'The command till.pay threw: no price',
        })
        const logged = cluster.host(1).logs.find(({ level }) => level === 'error')
        expect((logged?.fields['err'] as Error | undefined)?.stack).toMatch(
          /^TypeError: no price\n.*errors.test.ts/,
        )
        expect([await till.total(), await pay(5), await pay(5), await till.total()]).toEqual([0, 5, 5, 5])
      },
    )

  clusterTest('lets one of the retries that are in flight with it take effect', async (cluster) => {
    const on = await start(cluster, faulty(1).machines)
    const { pay } = on(2).till.with({ idempotencyKey: 'order-1' })
    expect(await Promise.all([failure(pay(5)), pay(5), pay(5)])).toEqual([expect.any(HandlerError), 5, 5])
    expect(await on(3).till.total()).toBe(5)
  })

  for (const idempotencyKey of [undefined, 'order-1'])
    clusterTest(
      `is an unknown outcome if a client with the key ${idempotencyKey} has lost an attempt`,
      async (cluster) => {
        const { machines } = faulty(Infinity)
        await start(cluster, machines)
        const { machines: remote, network } = await connectTo(cluster, machines)
        network.route = (message) => {
          if (!message.includes('"type":"command"')) return 1
          network.route = () => 1
          return 'cut'
        }
        expect(await failure(remote.till.with({ idempotencyKey }).pay(5))).toMatchObject({
          code: 'ERR_OUTCOME_UNKNOWN',
          message: expect.stringContaining('till.pay') as string,
        })
      },
    )

  clusterTest(
    'is an unknown outcome if the member has submitted the command to two leaders',
    async (cluster) => {
      const { bug, machines } = faulty(0)
      await start(cluster, machines)
      const { till } = (await connectTo(cluster, machines)).machines
      await till.pay(5)
      bug.failures = Infinity
      cluster.partition([1], [2, 3])
      expect(await failure(till.pay(5))).toMatchObject({
        code: 'ERR_OUTCOME_UNKNOWN',
        message: expect.stringContaining('till.pay') as string,
      })
    },
  )
})

clusterTest('neither the error of a call nor the log of a member shows the arguments', async (cluster) => {
  skipOn('Deno', 'on Deno, the error of `new URL` quotes the argument in its message')
  const password = 'correct-"horse"'
  const user = { email: 'no-address', password }
  // Like Valibot, it quotes the invalid value, and refers to the argument in the issue and in its path.
  const quoting = {
    '~standard': {
      validate: (input: unknown) => ({
        issues: [{ message: `Too weak: Received "${password}"`, input, path: [{ key: 'password', input }] }],
      }),
    },
  }
  const users = defineMachine({
    state: () => ({ sessions: table() }),
    commands: {
      signUp(_context, _user: unknown) {},
      setPassword(_context, _user: unknown) {},
      store: ({ state }, key: string) => state.sessions.set(key, { key, home: new URL('http://a') }),
      assign: ({ state }, key: string) => void Object.assign(state.sessions, { [key]: 1 }),
      parse: (_, url: string) => new URL(url).host,
      wrap(_, input: unknown) {
        throw new Error('failed', { cause: Object.assign(new Error('invalid'), { input }) })
      },
    },
    queries: {
      find: ({ state }, key: unknown) => state.sessions.get(key as string),
      host: (_, url: string) => new URL(url).host,
    },
    schemas: { signUp: [z.object({ email: z.email(), password: z.string() })], setPassword: [quoting] },
  })
  const machines = { users, values: map() }
  const on = await start(cluster, machines)
  const errors: unknown[] = []
  for (const { users: one, values } of [on(1), on(2), (await connectTo(cluster, machines)).machines])
    for (const call of [
      () => one.signUp(user),
      () => one.setPassword(user),
      () => one.store(password),
      () => one.assign(password),
      () => one.parse(password),
      () => one.wrap(user),
      () => one.find(user),
      () => one.host(password),
      () => values.set('a', { ...user, greet() {} }),
      () => values.set('a', 1, password as never),
      () => values.update([{ key: 'a', valu: password } as never]),
      () => accessOf(cluster, 2).node.propose(['users', 'missing', user]),
    ])
      errors.push(await failure(call()))
  expect(errors.filter((error) => !(error instanceof Error))).toEqual([])
  expect(errors[1]).toMatchObject({ message: expect.stringContaining('password: Too weak') as unknown })
  const logs = cluster.ids.flatMap((id) => cluster.host(id).logs)
  expect(inspect(logs, { depth: null })).not.toContain('horse')
  for (const error of [...errors, ...logs.flatMap(({ fields }) => fields['err'] ?? [])] as Error[]) {
    expect(inspect(error, { depth: null })).not.toContain('horse')
    expect(JSON.stringify(serialize(error))).not.toContain('horse')
  }
})

clusterTest('the error for a returned table or iterator says what to return instead', async (cluster) => {
  const shop = defineMachine({
    state: () => ({ items: table<number>() }),
    commands: { all: ({ state }) => ({ items: state.items }) },
    queries: { items: ({ state }) => state.items, keys: ({ state }) => state.items.keys() },
  })
  const { all, items, keys } = (await start(cluster, { shop }))(2).shop
  await expect(all()).rejects.toThrow(/a table at `items`. Copy the rows or items into an array$/)
  await expect(items()).rejects.toThrow('a table. Copy the rows')
  await expect(keys()).rejects.toThrow('an iterator. Copy the rows')
})
