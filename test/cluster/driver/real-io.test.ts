/** RaftNode on real sockets, files and timers. The tests set no time limits and tolerate elections. */

import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { MemStorage, type NodeId } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { TcpTransport } from 'quorate-raft/tcp'
import { WalStorage } from 'quorate-raft/wal'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../../tools/support/ports.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { bundleProgram } from '../../support/bundle.ts'
import { ListMachine } from '../../support/node-cluster.ts'
import { fill } from '../helpers.ts'

test('nodes on TCP and the WAL bootstrap a cluster, send a snapshot to a joiner and restart', async () => {
  const root = temporaryDirectory()
  const ports = await freePorts(3)
  const addressOf = (id: NodeId): string => `127.0.0.1:${ports[id - 1]}`
  const start = async (id: NodeId) => {
    const storage = await WalStorage.open({
      directory: join(root, `${id}`),
      cluster: 'test',
      node: id,
      segmentSize: 2 ** 20,
    })
    const listen = { host: '127.0.0.1', port: ports[id - 1]! }
    const peers = new Map([1, 2].map((peer) => [peer, { host: '127.0.0.1', port: ports[peer - 1]! }]))
    const node = await RaftNode.start<unknown, unknown, unknown, unknown>({
      id,
      storage,
      stateMachine: new ListMachine(),
      // Both the snapshot and a batch of proposals exceed one message.
      transport: new TcpTransport({ cluster: 'test', listen, peers, maxMessageBytes: 65_536 }),
      maxCommandBytes: 20_000,
      bootstrap: id < 3 ? { voters: [1, 2] } : undefined,
      snapshots: false,
      electionTimeoutMs: 400,
      timeoutMs: Infinity,
      logger: false,
    })
    const close = async (): Promise<void> => {
      await node.stop({ transfer: false })
      await storage.close()
    }
    onTestFinished(close)
    return { node, close }
  }
  const initialMembers = await Promise.all([1, 2].map(start))
  await Promise.all(initialMembers.map(({ node }) => fill(node, 10, 10_000)))
  for (const { node } of initialMembers) await node.barrier().then(() => node.snapshot())
  const joiner = await start(3)
  await expect(initialMembers[0]!.node.changeMembership({ add: 3, address: 'no-port' })).rejects.toThrow(
    'host:port',
  )
  await initialMembers[0]!.node.changeMembership({ add: 3, address: addressOf(3) })
  expect(await joiner.node.read(null)).toHaveLength(20)
  await Promise.all([...initialMembers, joiner].map(({ close }) => close()))
  expect(readdirSync(join(root, '3', 'snapshots'))).toHaveLength(1)

  // Node 2 knows the address of node 3 only from its log.
  for (const { node } of await Promise.all([2, 3].map(start))) expect(await node.read(null)).toHaveLength(20)
})

test('a bootstrap address that the transport rejects fails the start', async () => {
  const started = RaftNode.start({
    id: 1,
    storage: new MemStorage(),
    stateMachine: new ListMachine(),
    transport: new TcpTransport({ cluster: 'test', listen: { port: 0 }, peers: new Map() }),
    bootstrap: { voters: [1, 2], addresses: { 2: '10.0.0.2:7000' } },
  })
  await expect(started).rejects.toMatchObject({ code: 'ERR_TRANSPORT_INSECURE' })
})

const emfileProcess = bundleProgram(new URL('emfile-process.ts', import.meta.url))

test.runIf(process.platform !== 'win32')(
  'a node that runs out of file descriptors retries its snapshot (requires ulimit)',
  async () => {
    const program = [process.execPath, emfileProcess, temporaryDirectory()]
    const { stdout } = await promisify(execFile)('sh', ['-c', 'ulimit -n 256 && exec "$@"', 'sh', ...program])
    expect(JSON.parse(stdout)).toEqual({
      warning: expect.stringMatching(/could not take a snapshot: .*EMFILE/) as unknown,
      commands: 11,
    })
  },
)
