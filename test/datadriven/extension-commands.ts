/** Commands and options for features that etcd/raft's script language does not cover. */

import { parseLimit, type NodeOption } from '../../tools/etcd/conformance/add-nodes.ts'
import { type Args, CommandError, parseUint, parseBool } from '../../tools/etcd/conformance/args.ts'
import type { Cluster } from '../../tools/etcd/conformance/cluster.ts'
import type { Command, Extensions } from '../../tools/etcd/conformance/interaction-commands.ts'

/**
 * | command | meaning |
 * |---|---|
 * | `read-index i ctx` | requests a linearizable read on node i |
 * | `restart i applied=N` | restarts node i from storage, with its state machine at index N |
 */
const commands: ReadonlyMap<string, Command> = new Map<string, Command>([
  ['read-index', readIndex],
  ['restart', restart],
])

const nodeOptions: ReadonlyMap<string, NodeOption> = new Map<string, NodeOption>([
  ['max-uncommitted-size', ({ options }, value) => (options.maxUncommittedSize = parseLimit(value))],
  ['priority', ({ options }, value) => (options.priority = parseUint(value))],
  // Lets a script contrast this deviation with the behavior of etcd/raft.
  ['requests-after-persist', ({ deviations }, value) => (deviations.durableVoteRequests = parseBool(value))],
])

export const extensions: Extensions = { commands, nodeOptions }

function readIndex(cluster: Cluster, args: Args): void {
  const context = new TextEncoder().encode(args.positional(1, 'a context'))
  const { dropped } = cluster.node(args.id()).raw.readIndex(context)
  if (dropped !== undefined) throw new CommandError(`read dropped: ${dropped}`)
}

function restart(cluster: Cluster, args: Args): void {
  args.allowOptions('applied')
  const id = args.id()
  const applied = args.option('applied')
  cluster.node(id).restart(applied === undefined ? undefined : parseUint(applied))
  cluster.dropLocalMessages(id)
}
