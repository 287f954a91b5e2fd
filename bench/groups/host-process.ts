/**
 * One quorate host with default options. It serves the requests in ../node/protocol.ts and these:
 *
 *     Request                       Response
 *     startup                       { createMs }; see `createGroups`. 0 after a restart.
 *     ready                         {}, once the host is ready
 *     heap                          { heapBytes }, after a full garbage collection
 *     quiesced                      { quiesced }, the number of quiesced replicas
 *     elections                     { elections } since the previous such request
 *     start-load IN_FLIGHT BYTES    {}; starts `propose` in the background
 *     stop-load                     Turn
 *     write-all INDEX STEP LIMIT    {}, once the groups INDEX, INDEX + STEP, ... have each accepted a write, LIMIT at a time
 */

import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { bytesCodec, OutcomeUnknownError, type RaftNode, RefusedError } from 'quorate'
import { openHost } from 'quorate/node'
import { nextPayload, retryDelayMs, runFor, runWhile } from '../node/load.ts'
import type { Status, Turn } from '../node/protocol.ts'
import { serve, settings, versions } from '../node/serve.ts'
import { CountingMachine } from '../node/state-machine.ts'

type Node = RaftNode<Uint8Array, void, null, number>

const concurrentCreations = 64
const callOptions = { timeoutMs: 120_000 }

const { groups = 0, ...options } = settings
const hosts = Object.keys(options.members ?? {})
const hostIndex = hosts.indexOf(options.name)
/** Both are indexed by group name, which is a number. */
const machines = Array.from({ length: groups }, () => new CountingMachine())
const nodes = Array.from<Node | undefined>({ length: groups })

const isNew = !existsSync(options.directory)
const host = await openHost<Uint8Array, void, null, number>({
  ...options,
  codecs: { command: bytesCodec },
  stateMachine: (group) => (machines[Number(group)] = new CountingMachine()),
  onReplicaStarted: (group, node) => void (nodes[Number(group)] = node),
})
const createMs = isNew ? await createGroups() : 0

let elections: number | null = null
let load: Promise<Turn> | null = null
let isLoadStopped = false
let sequence = 0

await serve(versions, {
  status,
  propose: (ms, inFlight, bytes) => runFor(ms, inFlight, proposer(bytes)),
  balance: () => (hostIndex === 0 ? host.balanceLeaders(callOptions) : {}),
  startup: () => ({ createMs }),
  async ready() {
    while (host.health() !== 'ready') await sleep(10)
    return {}
  },
  heap() {
    globalThis.gc?.()
    // The second collection completes the release of the buffers that the first one found.
    globalThis.gc?.()
    const { heapUsed, external } = process.memoryUsage()
    return { heapBytes: heapUsed + external }
  },
  quiesced: () => ({ quiesced: host.metrics().quiesced }),
  elections: takeElections,
  'start-load'(inFlight, bytes) {
    isLoadStopped = false
    load = runWhile(() => !isLoadStopped, inFlight, proposer(bytes))
    return {}
  },
  'stop-load'() {
    isLoadStopped = true
    return load ?? {}
  },
  async 'write-all'(index, step, limit) {
    const pending = nodes.filter((_, group) => group % step === index).values()
    await Promise.all(
      Array.from({ length: limit }, async () => {
        for (const node of pending) await write(node as Node)
      }),
    )
    return {}
  },
})

/** Creates this host's share of the groups, and returns the milliseconds until every local replica knows its leader. */
async function createGroups(): Promise<number> {
  while (host.health() !== 'ready') await sleep(10)
  const start = performance.now()
  const pending = nodes
    .map((_, group) => group)
    .filter((group) => group % hosts.length === hostIndex)
    .values()
  await Promise.all(
    Array.from({ length: concurrentCreations }, async () => {
      for (const group of pending) await host.createGroup(String(group), { hosts, ...callOptions })
    }),
  )
  while (nodes.some((node) => node === undefined || node.leader === null)) {
    throwIfReplicaFailed()
    await sleep(10)
  }
  return performance.now() - start
}

function throwIfReplicaFailed(): void {
  for (const { error } of host.replicas()) if (error !== null) throw error
}

function ledNodes(): Node[] {
  return nodes.filter((node): node is Node => node !== undefined && node.leader === node.id)
}

function status(): Status {
  throwIfReplicaFailed()
  const total = { commands: 0, bytes: 0, hash: 0 }
  for (const { commands, bytes, hash } of machines) {
    total.commands += commands
    total.bytes += bytes
    total.hash = (total.hash * 31 + hash) >>> 0
  }
  const { user, system } = process.cpuUsage()
  return { ...total, leaders: ledNodes().length, cpuMicros: user + system }
}

/** Returns an operation that proposes in rotation to the groups that this host leads now. */
function proposer(bytes: number): () => Promise<unknown> {
  const led = ledNodes()
  if (led.length === 0) throw new Error(`Cannot propose: ${options.name} leads no group`)
  return () => (led[sequence++ % led.length] as Node).propose(nextPayload(bytes))
}

async function write(node: Node): Promise<unknown> {
  for (;;) {
    try {
      return await node.propose(nextPayload(100))
    } catch (error) {
      if (!(error instanceof RefusedError || error instanceof OutcomeUnknownError)) throw error
      await sleep(retryDelayMs)
    }
  }
}

/** The first call adds the listeners, so that they do not count toward the memory in other measurements. */
function takeElections(): object {
  if (elections === null)
    for (const node of nodes)
      node?.on('electionStarted', ({ preVote }) => void (elections = (elections ?? 0) + Number(!preVote)))
  const taken = { elections: elections ?? 0 }
  elections = 0
  return taken
}
