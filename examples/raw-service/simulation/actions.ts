/** What a step of a scenario can do. Add an action for each of your own commands. */

import type { NodeId } from 'quorate-raft'
import { type Clients, type Key, keys } from './clients.ts'
import { type Cluster, ids, joiningId, roundMs } from './cluster.ts'

interface Context {
  cluster: Cluster
  clients: Clients
  /** The node and the key that were generated for this step. */
  id: NodeId
  key: Key
}

export interface Action {
  /** Describes the step in a report, which fills in NODE and KEY. */
  title: string
  /** The relative frequency of the action. */
  weight: number
  run(context: Context): void | Promise<void>
}

/** Usually enough for an election. */
const electionMs = 4000
/** Usually enough to commit and apply a few writes. */
const commitMs = 600

const requests: Action[] = [
  { title: 'write KEY on NODE', weight: 6, run: (context) => update(context, 'write') },
  { title: 'delete KEY on NODE', weight: 2, run: (context) => update(context, 'delete') },
  { title: 'write every key on NODE', weight: 4, run: (context) => updateAll(context, 'write') },
  { title: 'read every key on every node', weight: 2, run: readEverywhere },
  {
    title: `add node ${joiningId} through NODE`,
    weight: 2,
    run: ({ cluster, id }) => cluster.track(cluster.addNode(cluster.replica(id))),
  },
]

const faults: Action[] = [
  { title: 'crash NODE', weight: 2, run: ({ cluster, id }) => cluster.crash(id) },
  {
    title: 'disconnect NODE',
    weight: 2,
    run: ({ cluster, id }) => void cluster.network.disconnected.add(id),
  },
  {
    title: 'stall the disk of NODE',
    weight: 2,
    run({ cluster, id }) {
      cluster.disk(id).isStalled = true
    },
  },
  { title: 'repair all faults', weight: 3, run: ({ cluster }) => cluster.repair() },
]

/** These need such exact timing that independent steps would rarely produce them. */
const sequences: Action[] = [
  {
    // The new leader overwrites the old leader's entry, while the client of that entry is still waiting.
    title: 'repair, disconnect the leader, write KEY on it and on its successor, and reconnect it',
    weight: 1,
    async run(context) {
      const { cluster } = context
      const leader = await repairAndFindLeader(context)
      cluster.network.disconnected.add(leader)
      await cluster.run(commitMs)
      update({ ...context, id: leader }, 'write')

      update({ ...context, id: await findLeader(context) }, 'write')
      cluster.repair()
    },
  },
  {
    // A crash can lose the commit index, so a new leader's state is stale until it commits an entry (§8).
    title: 'repair, write KEY, crash all nodes, disconnect the next leader at once, and read on every node',
    weight: 2,
    async run(context) {
      const { cluster } = context
      update({ ...context, id: await repairAndFindLeader(context) }, 'write')
      await cluster.run(commitMs)

      for (const id of ids) cluster.crash(id)
      cluster.network.disconnected.add(await findLeader(context))
      readEverywhere(context)
    },
  },
  {
    // The entry of a previous process is committed while a request of the new process is waiting.
    title: 'repair, and for each key, crash NODE and write on it as soon as it knows a leader',
    weight: 1,
    async run(context) {
      const { cluster, id } = context
      cluster.repair()
      for (const key of keys) {
        cluster.crash(id)
        await cluster.run(electionMs, () => cluster.replica(id).raw.status().leader !== null)
        update({ ...context, key }, 'write')
        await cluster.run(3 * roundMs) // Enough to send the proposal, but not to commit it.
      }
    },
  },
  {
    // The node must restore a snapshot over an existing state, and serve reads with no further entry.
    title: 'repair, disconnect NODE, write and delete every key, reconnect it, and read on every node',
    weight: 1,
    async run(context) {
      const { cluster, id } = context
      cluster.repair()
      cluster.network.disconnected.add(id)
      const leader = await findLeader(context)
      updateAll({ ...context, id: leader }, 'write')
      updateAll({ ...context, id: leader }, 'delete')
      await cluster.run(commitMs)

      cluster.repair()
      readEverywhere(context)
    },
  },
]

export const actions = [...requests, ...faults, ...sequences]

/** Also reads the key on every node just after the acknowledgment, when a stale read is most likely. */
function update({ cluster, clients, id, key }: Context, operation: 'write' | 'delete'): void {
  const client = clients.keys[key]

  async function updateAndRead(): Promise<void> {
    await client[operation](cluster.replica(id))
    for (const replica of cluster.replicas()) cluster.track(client.read(replica))
  }
  cluster.track(updateAndRead())
}

function updateAll(context: Context, operation: 'write' | 'delete'): void {
  for (const key of keys) update({ ...context, key }, operation)
}

function readEverywhere({ cluster, clients }: Context): void {
  for (const replica of cluster.replicas()) {
    for (const key of keys) cluster.track(clients.keys[key].read(replica))
  }
}

/** Waits for a leader. If none is elected in time, the step continues with its own node. */
async function findLeader({ cluster, id }: Context): Promise<NodeId> {
  await cluster.run(electionMs, () => cluster.leader() !== undefined)
  return cluster.leader() ?? id
}

function repairAndFindLeader(context: Context): Promise<NodeId> {
  context.cluster.repair()
  return findLeader(context)
}
