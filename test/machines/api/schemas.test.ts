/** Schemas of real libraries, called through the leader, a follower and a client. */

import { inspect } from 'node:util'
import { type } from 'arktype'
import {
  defineMachine,
  HandlerError,
  type Machines,
  map,
  OptionsError,
  type StandardSchema,
  UsageError,
} from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import * as v from 'valibot'
import { expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { z as z3 } from 'zod/v3'
import { hasAsyncFunction } from '../../../src/machines/api/async-schema.ts'
import { toIssues } from '../../../src/machines/api/issues.ts'
import { connectTo } from '../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { start } from '../cluster.ts'

const state = () => ({ runs: 0 })

function failure(call: Promise<unknown>): Promise<UsageError> {
  return call.then(
    () => expect.unreachable('The call has succeeded'),
    (error: unknown) => error as UsageError,
  )
}

function machinesWith(schema: StandardSchema) {
  const echo = defineMachine({
    state,
    commands: { write: (context, value) => ({ value, runs: ++context.state.runs }), touch() {} },
    queries: { read: (_, value) => value },
    schemas: { write: [schema], read: [schema] },
  })
  return { echo }
}

/** Returns the machines of the leader, of a follower, and of a client of that follower. */
async function startCallers<M extends Machines>(cluster: NodeCluster, machines: M) {
  const on = await start(cluster, machines)
  return [on(1), on(2), (await connectTo(cluster, machines)).machines] as const
}

/** Passes the input in every possible way, checks that nothing is appended, and returns the errors. */
async function errorsOf(cluster: NodeCluster, schema: StandardSchema, input: unknown): Promise<UsageError[]> {
  const errors = []
  for (const { echo } of await startCallers(cluster, machinesWith(schema))) {
    // A client opens its session with its first command.
    await echo.touch()
    const { lastIndex } = cluster.node(1).status()
    const calls = [echo.write(input), echo.with({ idempotencyKey: 'key' }).write(input), echo.read(input)]
    errors.push(...(await Promise.all(calls.map(failure))))
    expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
  }
  return errors
}

const exclaim = (text: string): string => `${text}!`

for (const [library, schema] of Object.entries({
  Zod: z.object({ text: z.string().transform(exclaim) }),
  Valibot: v.object({ text: v.pipe(v.string(), v.transform(exclaim)) }),
  ArkType: type({ text: type('string').pipe(exclaim) }),
}))
  clusterTest(
    `${library} transforms once, and neither a key nor a session stores a failure`,
    async (cluster) => {
      const [input, value] = [{ text: 'a' }, { text: 'a!' }]
      let runs = 0
      for (const { echo } of await startCallers(cluster, machinesWith(schema))) {
        for (const idempotencyKey of [undefined, `key-${runs}`]) {
          const { write } = echo.with({ idempotencyKey })
          expect(await Promise.all([failure(write({ text: 1 })), write(input)])).toMatchObject([
            { code: 'ERR_INVALID_ARGUMENT', machine: 'echo', method: 'write', issues: [{ path: ['text'] }] },
            { value, runs: ++runs },
          ])
        }
        expect(await echo.read(input)).toEqual(value)
      }
    },
  )

for (const [library, schema] of Object.entries({
  Zod: z.object({
    email: z.string().toLowerCase().pipe(z.email()),
    pin: z.number().max(5),
    json: z.number(),
    set: z.set(z.number()),
    map: z.map(z.unknown(), z.number()),
  }),
  Valibot: v.object({
    email: v.pipe(v.string(), v.toLowerCase(), v.email()),
    pin: v.pipe(v.number(), v.maxValue(5)),
    json: v.pipe(v.string(), v.parseJson()),
    set: v.set(v.number()),
    map: v.map(v.unknown(), v.number()),
  }),
  ArkType: type({
    email: 'string.email',
    pin: 'number <= 5',
    json: 'string.json',
    set: "'a' | 'b'",
    map: 'string',
  }),
}))
  clusterTest(`the issues of ${library} have no values`, async (cluster) => {
    const input = {
      email: 'A "Horse"',
      pin: 987,
      json: 'horse '.repeat(100),
      set: new Set(['horse']),
      map: new Map([[['horse'], 'horse']]),
    }
    for (const error of await errorsOf(cluster, schema, input)) {
      expect(error).toBeInstanceOf(UsageError)
      expect(error.issues).toHaveLength(5)
      expect(error.message).toMatch(/pin: [^;]*5/)
      expect(inspect([error.message, Object.entries(error)], { depth: null })).not.toMatch(/horse|987/i)
    }
  })

test.each([
  ['a must be even (was 1) or b must be odd (was 2)', '{"a":1,"b":2}', 'a must be even'],
  ['("x") must be...\n  ◦ an email address', '"x"', 'must be...\n  ◦ an email address'],
  ["must be a JSON string (SyntaxError: Unexpected token 'x')", '"x"', 'must be a JSON string'],
  ['a must be a string (was missing)', 'missing', 'a must be a string (was missing)'],
])('a message of ArkType 2 has no values: %j', (message, actual, expected) => {
  expect(toIssues([{ message, actual }], null)).toEqual([{ message: expected, path: [] }])
})

const reject = (): Promise<boolean> => Promise.reject(new Error('later'))

// Vitest fails the run if a rejection is unhandled.
for (const [name, schema] of Object.entries({
  'refinement of Zod that passes': z.array(z.string().refine(() => Promise.resolve(true))),
  'refinement of Zod': z.array(z.string().refine(reject)),
  'transformation of Zod': z.array(z.string().transform(reject)),
  'check of Valibot': v.arrayAsync(v.pipeAsync(v.string(), v.checkAsync(reject))),
  'transformation of Valibot': v.array(v.pipe(v.string(), v.transform(reject))),
  'transformation of ArkType': type('string').pipe(reject).array(),
}))
  clusterTest(`an asynchronous ${name} fails only its call`, async (cluster) => {
    for (const error of await errorsOf(cluster, schema, ['a', 'b'])) {
      expect(error).toBeInstanceOf(HandlerError)
      expect(error.message).toMatch(/^A schema of .* (returned a promise|has an async function)/)
    }
  })

const rejectAsync = async (): Promise<boolean> => !(await reject())

for (const [library, schema] of Object.entries({
  Zod: z.object({ names: z.array(z.string().refine(rejectAsync).refine(rejectAsync)) }),
  Valibot: v.object({ names: v.array(v.pipe(v.string(), v.check(rejectAsync as never))) }),
  ArkType: type({
    names: type('string')
      .narrow(rejectAsync as never)
      .array(),
  }),
}))
  clusterTest(`an async predicate whose promise ${library} discards fails only its call`, async (cluster) => {
    for (const error of await errorsOf(cluster, schema, { names: ['a'] })) {
      expect(error).toBeInstanceOf(HandlerError)
      expect(error.message).toMatch(/^A schema of .* has an async function/)
    }
  })

test('the search for async functions ends in a recursive schema, and computes no default', () => {
  const tree = (): z.ZodType =>
    z.object({
      id: z.number().default(() => expect.unreachable()),
      get children() {
        return z.array(tree())
      },
    })
  expect(hasAsyncFunction(tree())).toBe(false)
})

clusterTest('an error of the library within a schema does not stop the leader', async (cluster) => {
  const [error] = await errorsOf(
    cluster,
    z.string().transform((text) => map(text as never)),
    'a',
  )
  expect(error).toMatchObject({ code: 'ERR_HANDLER_FAILED', reason: 'exception' })
})

test('Zod 3 is refused at the definition', () => {
  const define = () => machinesWith(z3.string())
  expect(define).toThrow(OptionsError)
  expect(define).toThrow('Zod 4 instead of Zod 3')
})

for (const [limit, maxResponseBytes] of [
  [2 * 2 ** 20, 2 ** 19],
  [null, 1.1 * 2 ** 20],
] as const)
  clusterTest(`issues and the response to invalid calls are bounded (limit: ${limit})`, async (cluster) => {
    const issue = { message: '語'.repeat(1000), path: Array.from({ length: 50 }, () => '語'.repeat(100)) }
    const issues = Array.from({ length: 200 }, () => issue)
    const validate = (value: unknown) => (value === true ? { value } : { issues })
    cluster.maxMessageBytes = limit
    const { echo } = (await start(cluster, machinesWith({ '~standard': { validate } })))(2)
    // The window of a follower must grow before it sends large batches.
    await Promise.all(Array.from({ length: 1000 }, () => echo.touch()))
    const sizes: number[] = []
    cluster.intercept = async (_, send) => {
      const response = await send()
      sizes.push(response.length)
      return response
    }
    const pairs = Array.from({ length: 60 }, () =>
      Promise.all([failure(echo.write(false)), echo.write(true)]),
    )
    for (const [i, [error, { runs }]] of (await Promise.all(pairs)).entries())
      expect([error.issues?.length, error.message.length, runs]).toEqual([20, 1000, i + 1])
    expect(sizes.reduce((sum, size) => sum + size)).toBeGreaterThan(2 * 2 ** 20)
    expect(Math.max(...sizes)).toBeLessThan(maxResponseBytes)
  })

clusterTest('a schema and its handler share one time limit', async (cluster) => {
  const work = (ms: number): number => {
    cluster.host(1).clock.advance(ms)
    return ms
  }
  const slow = defineMachine({
    state,
    commands: { write: (_, ms) => work(ms) },
    queries: { read: (_, ms) => work(ms) },
    schemas: { write: [z.number().transform(work)], read: [z.number().transform(work)] },
  })
  const { write, read } = (await start(cluster, { slow }))(1).slow
  for (const call of [write, read]) {
    expect(await call(200)).toBe(200)
    expect(await failure(call(260))).toMatchObject({ reason: 'too-slow' })
  }
})

clusterTest('an output may be any value, and a handler cannot change a default', async (cluster) => {
  const links = defineMachine({
    state,
    commands: { add: (_, url, { tags }) => [url.host, tags.push('new')] },
    queries: { host: (_, url) => url.host },
    schemas: {
      add: [
        type('string').pipe((text) => new URL(text)),
        z.object({ tags: z.array(z.string()) }).default({ tags: [] }),
      ],
      host: [
        v.pipe(
          v.string(),
          v.transform((text) => new URL(text)),
        ),
      ],
    },
  })
  for (const machines of await startCallers(cluster, { links })) {
    expectTypeOf(machines.links.add).parameter(0).toEqualTypeOf<string>()
    expectTypeOf(machines.links.host).toEqualTypeOf<(url: string) => Promise<string>>()
    expect(await machines.links.add('http://a.test')).toEqual(['a.test', 1])
    expect(await machines.links.host('http://a.test')).toBe('a.test')
  }
})

test("during a rollout, a command has the leader's schema, and a query has its member's schema", async () => {
  const first = machinesWith(z.object({ amount: z.number() }))
  const second = machinesWith(
    z.object({ amount: z.number().positive(), currency: z.string().default('EUR') }),
  )
  await using cluster = await startTestCluster({ seed: 1, machines: first })
  const earlier = await cluster.leader()
  const { name } = cluster.nodes.find((node) => node !== earlier)!
  const later = await cluster.restartNode(name, { machines: second })
  await cluster.advance(3000)
  const client = await cluster.connect()
  const [input, output, negative] = [{ amount: 5 }, { amount: 5, currency: 'EUR' }, { amount: -5 }]

  const stored = await later.machines.echo.with({ idempotencyKey: 'key' }).write(negative)
  expect(stored.value).toEqual(negative)
  expect(await later.machines.echo.read(input)).toEqual(output)

  await earlier.transferLeadership(name)
  for (const { machines } of [earlier, later, client]) {
    expect((await machines.echo.write(input)).value).toEqual(output)
    expect(await failure(machines.echo.write(negative))).toMatchObject({ issues: [{ path: ['amount'] }] })
    // The command was applied, so its retry must not be reported as invalid.
    expect(await machines.echo.with({ idempotencyKey: 'key' }).write(negative)).toEqual(stored)
  }
  expect(await earlier.machines.echo.read(input)).toEqual(input)
})

clusterTest('the input of the schemas is bounded before any of them runs', async (cluster) => {
  let runs = 0
  const counted = z.unknown().refine(() => ++runs > 0)
  const bounded = defineMachine({
    state,
    commands: { put: (_context, _first: unknown, _second: unknown, _third?: unknown) => {} },
    queries: { find: (_context, _filter: unknown) => {} },
    schemas: { put: [counted, counted], find: [counted] },
  })
  const on = await start(cluster, { bounded, values: map() })
  const objects = (length: number) => Array.from({ length }, () => ({}))
  const numbers = (length: number) => Array.from({ length }, (_, i) => i)
  const tooLarge = {
    code: 'ERR_INVALID_ARGUMENT',
    message: expect.stringMatching(/2,500.*50,000.*several calls.*single large value no schema/) as string,
  }

  for (const [first, second] of [
    [objects(2499), {}],
    [numbers(50_000), [0]],
    [0, { nested: new Set(objects(2499)) }],
    [0, new Map(numbers(25_001).entries())],
  ])
    await expect(on(2).bounded.put(first, second)).rejects.toMatchObject(tooLarge)
  await expect(on(2).bounded.find(objects(2500))).rejects.toMatchObject(tooLarge)
  expect(runs).toBe(0)

  await on(2).bounded.put(objects(2499), new Uint8Array(100_000), objects(3000))
  await on(2).bounded.put(numbers(50_000), 0)
  await on(2).values.set('key', objects(3000))
})

clusterTest('a transform of zod/mini is refused', async (cluster) => {
  const length = mini.pipe(
    mini.string(),
    mini.transform((text) => text.length),
  )
  const machine = defineMachine({ state, commands: { put: (_, n: number) => n }, schemas: { put: [length] } })
  const on = await start(cluster, { machine })
  await expect(on(1).machine.put('abc')).rejects.toBeInstanceOf(HandlerError)
})

clusterTest('a result with `issues: null` is a success', async (cluster) => {
  const validate = (value: unknown) => ({ value, issues: null as never })
  const { echo } = (await start(cluster, machinesWith({ '~standard': { validate } })))(1)
  expect(await echo.write(7)).toEqual({ value: 7, runs: 1 })
})
