import { AsyncLocalStorage } from 'node:async_hooks'
import { RefusedError } from 'quorate-raft/cluster'
import { locks } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { range } from '../cluster/helpers.ts'
import { accessOf, start } from '../machines/cluster.ts'
import { countRetained } from '../support/gc.ts'
import { clusterTest, ListMachine } from '../support/node-cluster.ts'

const requests = new AsyncLocalStorage<string>()

afterAll(() => requests.disable())

/** Records the contexts in which each kind of callback runs. */
function createRecorder() {
  const seen: Record<string, (string | undefined)[]> = {}
  const record = (kind: string): void => void (seen[kind] = [...new Set(seen[kind]).add(requests.getStore())])
  class Machine extends ListMachine {
    override apply(command: unknown): unknown {
      record('apply')
      return super.apply(command)
    }

    override snapshot(): ReturnType<ListMachine['snapshot']> {
      if (this.items.length > 0) record('snapshot')
      return super.snapshot()
    }

    override query(): unknown {
      record('query')
      return super.query()
    }
  }
  const log = (): void => record('log')
  return { seen, record, Machine, logger: { info: log, warn: log, error: log } }
}

const withoutContext = (...kinds: string[]) => Object.fromEntries(kinds.map((kind) => [kind, [undefined]]))

// The virtual clock runs all events in the context of the test, as a transport may in that of an HTTP
// request.
clusterTest('no callback of a node runs in the context of a caller or of the transport', async (cluster) => {
  const { seen, record, Machine, logger } = createRecorder()
  const { scheduler } = cluster.time
  const runNext = scheduler.runNext.bind(scheduler)
  scheduler.runNext = (deadline) => requests.run('event', () => runNext(deadline))
  const options = { machine: () => new Machine(), logger, onStopped: () => record('onStopped') }
  const leader = await requests.run('start', () => cluster.bootstrap(3, options))
  for (const type of ['applied', 'roleChanged'] as const) leader.on(type, () => record('listener'))
  requests.run('task', () =>
    leader.whileLeader(({ signal }) => {
      record('task')
      signal.addEventListener('abort', () => record('abort'))
    }),
  )
  const cancel = leader.whileLeader(({ signal }) => signal.addEventListener('abort', () => record('abort')))
  const call = async (i: number): Promise<string | undefined> => {
    const node = cluster.node(1 + (i % 3))
    await (i % 2 === 0 ? node.propose(i) : node.read(null))
    return requests.getStore()
  }
  const callers = range(12).map(String)
  expect(await Promise.all(callers.map((caller, i) => requests.run(caller, call, i)))).toEqual(callers)
  requests.run('cancel', cancel)
  await requests.run('snapshot', () => leader.snapshot())
  await requests.run('transfer', () => leader.transferLeadership(2))
  await requests.run('stop', () => leader.stop())
  expect(seen).toEqual(
    withoutContext('apply', 'query', 'snapshot', 'log', 'listener', 'task', 'abort', 'onStopped'),
  )
})

test('locks do not keep the context of a finished request', async () => {
  const context = new AsyncLocalStorage<object>()
  const cluster = await startTestCluster({ machines: { locks: locks() }, logger: false })
  onTestFinished(() => cluster.stop().finally(() => context.disable()))
  const { machines } = await cluster.leader()

  // The first request starts the watcher, and the second request receives an event from it.
  const stores: WeakRef<object>[] = []
  const request = () =>
    new Promise((resolve, reject) => {
      const store = {}
      stores.push(new WeakRef(store))
      context.run(store, () => machines.locks.request('a', () => {})).then(resolve, reject)
    })
  await Promise.all([request(), request()])
  expect(await countRetained(stores)).toBe(0)
})

clusterTest('the signal of a lock does not abort in the context of another request', async (cluster) => {
  const client = (await start(cluster, { locks: locks() }))(2).locks
  await client.request('a', () => {})
  // The first claim is refused, so the first call receives the claim of the second call.
  const propose = vi.spyOn(accessOf(cluster, 2).node, 'propose')
  propose.mockRejectedValueOnce(new RefusedError('overloaded', 'Refused'))
  const [first] = ['ann', 'bob'].map((tenant) => requests.run(tenant, () => client.acquire('a')))
  const { signal } = await first!

  propose.mockRejectedValue(new Error('The renewal fails'))
  const seen = await new Promise((resolve) =>
    signal.addEventListener('abort', () => resolve(requests.getStore())),
  )
  expect(seen).toBeUndefined()
})
