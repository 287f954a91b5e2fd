/** Follows "Moving to RaftNode" in docs/guide/raw-node.md. */

import { join } from 'node:path'
import { RaftNode, type StateMachine } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'
import { TcpTransport } from 'quorate-raft/tcp'
import { WalStorage } from 'quorate-raft/wal'
import { expect, onTestFinished, test, vi } from 'vitest'
import { freeBasePort } from '../../../tools/support/ports.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { type Command, Machine } from '../machine.ts'
import { Replica } from '../replica.ts'
import { initStorage, openStorage } from '../storage.ts'
import { pollOptions } from './cluster.ts'

const ids = [1, 2, 3]
const timing = { heartbeatIntervalMs: 20, electionTimeoutMs: 200, timeoutMs: 30_000, logger: false } as const

function newStateMachine(state?: Uint8Array): StateMachine<Command, unknown, string, string | undefined> {
  const machine = new Machine()
  if (state !== undefined) machine.restore(state)
  return {
    apply: (command) => machine.apply(command),
    query: (key) => machine.values.get(key),
    snapshot: () => machine.snapshot(),
    restore: (data) => machine.restore(data),
  }
}

/** Runs the service, writes a key that no stored snapshot has, and takes steps 1 to 3. */
async function stopService() {
  const [root, base] = [temporaryDirectory(), await freeBasePort(4)]
  const address = (id: number) => `127.0.0.1:${base + id}`
  const transport = (id: number) =>
    new TcpTransport({ cluster: 'kv', listen: { port: base + id }, onError() {} })
  const oldStorage = async (id: number) => (await openStorage(id, join(root, `old-${id}`))).storage
  const log = vi.spyOn(console, 'log').mockReturnValue()
  onTestFinished(() => log.mockRestore())

  const replicas = await Promise.all(
    ids.map(async (id) => {
      await initStorage(id, join(root, `old-${id}`), ids.map(address))
      const replica = new Replica(id, await oldStorage(id), transport(id), (error) =>
        expect.unreachable(String(error)),
      )
      await replica.start()
      return replica
    }),
  )
  try {
    const [first, , last] = replicas as [Replica, Replica, Replica]
    first.raw.campaign()
    await vi.waitFor(() => first.set('color', 'blue'), pollOptions)
    await vi.waitFor(() => last.get('any'), pollOptions)
    return { state: last.machine.snapshot(), root, address, transport, oldStorage }
  } finally {
    await Promise.all(replicas.map((replica) => replica.stop()))
  }
}

type Node = RaftNode<Command, unknown, string, string | undefined>

/** Expects the two added nodes to have the data, and to work without the first node. */
async function expectMoved(first: Node, second: Node, third: Node): Promise<void> {
  await expect.poll(() => third.status().confState.voters, pollOptions).toHaveLength(3)
  await first.stop()
  expect((await second.propose({ type: 'set', key: 'color', value: 'red' })).result).toBe('blue')
  expect(await third.read('color')).toBe('red')
}

test('the data moves to nodes with names', async () => {
  const { state, root, address } = await stopService()
  async function open(id: number, options: object, initial?: Uint8Array): Promise<Node> {
    const node = await openNode({
      name: `n${id}`,
      directory: join(root, `new-${id}`),
      stateMachine: newStateMachine(initial),
      disposable: true,
      ...timing,
      ...options,
    })
    onTestFinished(() => node.stop({ timeoutMs: 0 }))
    return node
  }

  await (await open(1, { listen: address(1) }, state)).stop()
  const members = Object.fromEntries(ids.map((id) => [`n${id}`, address(id)]))
  const first = await open(1, { members })
  await first.barrier()
  await expectMoved(first, await open(2, { members }), await open(3, { members }))
})

test('the data moves to nodes with ids, which refuse the old storage', async () => {
  const { state, root, address, transport, oldStorage } = await stopService()
  async function start(id: number, options: object = {}, initial?: Uint8Array): Promise<Node> {
    const storage = await WalStorage.open({ directory: join(root, `new-${id}`), cluster: 'kv', node: id })
    const node = await RaftNode.start({
      id,
      storage,
      transport: transport(id),
      stateMachine: newStateMachine(initial),
      onStopped: () => storage.close(),
      ...timing,
      ...options,
    })
    onTestFinished(() => node.stop({ timeoutMs: 0 }))
    return node
  }

  const storage = await oldStorage(1)
  await expect(
    RaftNode.start({ id: 1, storage, transport: transport(1), stateMachine: newStateMachine() }),
  ).rejects.toThrow('raw-node.md#moving-to-raftnode')
  await storage.close()

  await (await start(1, { bootstrap: { voters: [1], addresses: { 1: address(1) } } }, state)).stop()
  const [first, second, third] = [await start(1), await start(2), await start(3)]
  for (const id of [2, 3]) await first.changeMembership({ add: id, address: address(id) })
  await expectMoved(first, second, third)
})
