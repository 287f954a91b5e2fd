import { transform } from 'esbuild'
import { defineMachine, type Migration, type Table, table } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, test } from 'vitest'
import { snippets } from './snippets.ts'

type State = { orders: Table<{ customer: string; note: string }>; byCustomer: Table<string> }

function release(migrations: Record<number, Migration<State>>) {
  const shop = defineMachine({
    state: (): State => ({ orders: table(), byCustomer: table() }),
    commands: {
      add({ state }, batch: number, count: number, length: number) {
        for (let i = 0; i < count; i++)
          state.orders.set(`${batch}-${i}`, { customer: 'ann', note: 'x'.repeat(length) })
      },
    },
    queries: { count: ({ state }) => [...state.byCustomer.keys({ prefix: 'ann/' })].length },
    migrations,
  })
  return { shop }
}

test('the example of `Migration` fills an index in short steps, for small and large rows', async () => {
  const { code } = snippets.find((snippet) => snippet.code.includes('export const index: Migration'))!
  const source = encodeURIComponent((await transform(code, { loader: 'ts' })).code)
  const { index } = (await import(`data:text/javascript,${source}`)) as {
    index: Extract<Migration<State>, { step: unknown }>
  }
  const pages: number[] = []
  const step: typeof index.step = (context, after) => {
    const before = context.state.byCustomer.size
    const cursor = index.step(context, after)
    pages.push(context.state.byCustomer.size - before)
    return cursor
  }

  await using cluster = await startTestCluster({ seed: 1, size: 1, machines: release({}) })
  const { add } = (await cluster.leader()).machines.shop
  await add(1, 5, 500_000)
  await add(2, 1000, 0)
  await cluster.restartNode('node-1', { machines: release({ 2: { name: 'index', step } }) })
  await cluster.advance(5000)
  expect(await (await cluster.leader()).machines.shop.count()).toBe(1005)
  expect(pages.filter((rows) => rows > 0).slice(0, 5)).toEqual([1, 1, 1, 1, 1])
  expect(Math.max(...pages)).toBeLessThan(500)
})
