/** What our own scripts can do beyond the language of the recorded ones. */

import { limit, type NodeOption } from '../../tools/conformance/add-nodes.ts'
import { type Args, CommandError, parseCount, parseFlag } from '../../tools/conformance/args.ts'
import type { Cluster } from '../../tools/conformance/cluster.ts'
import type { Command, Extensions } from '../../tools/conformance/interaction-commands.ts'

/**
 * | command | meaning |
 * |---|---|
 * | `read-index i ctx` | ask i for a linearizable read; its ReadState shows in a Ready |
 * | `restart i applied=N` | start i over from what it has written; its application has kept the state as of N |
 */
const commands: ReadonlyMap<string, Command> = new Map<string, Command>([
  ['read-index', readIndex],
  ['restart', restart],
])

const nodeOptions: ReadonlyMap<string, NodeOption> = new Map<string, NodeOption>([
  ['max-uncommitted-size', ({ options }, value) => (options.maxUncommittedSize = limit(value))],
  ['priority', ({ options }, value) => (options.priority = parseCount(value))],
  ['coalesce', ({ options }, value) => (options.coalesceAppends = parseFlag(value))],
  ['requests-after-persist', (plan, value) => (plan.requestsEarly = !parseFlag(value))],
])

/** All of it. */
export const extensions: Extensions = { commands, nodeOptions }

function readIndex(cluster: Cluster, args: Args): void {
  const context = new TextEncoder().encode(args.word(1, 'a context'))
  const { dropped } = cluster.node(args.id()).raw.readIndex(context)
  if (dropped !== undefined) throw new CommandError(`read dropped: ${dropped}`)
}

function restart(cluster: Cluster, args: Args): void {
  args.allow('applied')
  const id = args.id()
  const applied = args.option('applied')
  cluster.node(id).restart(applied === undefined ? undefined : parseCount(applied))
  cluster.forgetLocal(id)
}
