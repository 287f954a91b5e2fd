/** The `add-nodes` command. */

import type { LogIndex, NodeId, Snapshot } from 'quorate-raft'
import type { Deviations } from '../../../src/core/deviations.ts'
import { type Args, CommandError, parseUint, parseBool } from './args.ts'
import type { Cluster } from './cluster.ts'
import { defaults, type NodeOptions } from './script-node.ts'
import { emptyConfState } from './script-storage.ts'

type Writable<T> = { -readonly [K in keyof T]: T[K] }

/** The settings parsed from one `add-nodes` command. */
interface NodePlan {
  readonly voters: NodeId[]
  readonly learners: NodeId[]
  index: LogIndex
  content: string
  readonly options: Writable<NodeOptions>
  /** Changes to the deviations from etcd/raft that the cluster has. */
  readonly deviations: Partial<Writable<Deviations>>
}

/** Parses one value of an option into the plan. */
export type NodeOption = (plan: NodePlan, value: string) => void

const nodeOptions: ReadonlyMap<string, NodeOption> = new Map<string, NodeOption>([
  ['voters', (plan, value) => plan.voters.push(parseUint(value))],
  ['learners', (plan, value) => plan.learners.push(parseUint(value))],
  ['index', (plan, value) => (plan.index = parseUint(value))],
  ['content', (plan, value) => (plan.content = value)],
  ['inflight', ({ options }, value) => (options.maxInflightMsgs = parseUint(value))],
  ['prevote', ({ options }, value) => (options.preVote = parseBool(value))],
  ['checkquorum', ({ options }, value) => (options.checkQuorum = parseBool(value))],
  ['read-only', ({ options }, value) => (options.readOnly = parseReadOnly(value))],
  ['async-storage-writes', ({ options }, value) => (options.asyncStorageWrites = parseBool(value))],
  [
    'max-committed-size-per-ready',
    ({ options }, value) => (options.maxCommittedSizePerReady = parseLimit(value)),
  ],
  [
    'disable-conf-change-validation',
    ({ options }, value) => (options.disableConfChangeValidation = parseBool(value)),
  ],
  ['step-down-on-removal', ({ options }, value) => (options.stepDownOnRemoval = parseBool(value))],
  // Not in etcd's scripts. The Go harness in tools/etcd/differential adds these options.
  ['max-size-per-msg', ({ options }, value) => (options.maxSizePerMsg = parseUint(value))],
  ['max-inflight-bytes', ({ options }, value) => (options.maxInflightBytes = parseLimit(value))],
  [
    'disable-proposal-forwarding',
    ({ options }, value) => (options.disableProposalForwarding = parseBool(value)),
  ],
])

/** The options of `add-nodes`, excluding extensions. */
export const nodeOptionNames: readonly string[] = [...nodeOptions.keys()]

/** Runs `add-nodes N key=value…`. */
export function addNodes(cluster: Cluster, args: Args, extraOptions: ReadonlyMap<string, NodeOption>): void {
  const plan: NodePlan = {
    voters: [],
    learners: [],
    index: 0,
    content: '',
    options: { ...defaults },
    deviations: {},
  }
  for (const { key, values } of args.all.slice(1)) {
    const option = nodeOptions.get(key) ?? extraOptions.get(key)
    if (option === undefined || values === null) throw new CommandError(`unknown option ${key}`)
    for (const value of values) option(plan, value)
  }
  const count = parseUint(args.positional(0, 'the number of nodes to add'))
  for (let i = 0; i < count; i++) cluster.add(plan.options, plan.deviations, bootstrapSnapshot(plan))
}

/** Returns the initial snapshot, or null if the nodes start with empty storage. */
function bootstrapSnapshot({ voters, learners, index, content }: NodePlan): Snapshot | null {
  if (voters.length === 0 && learners.length === 0 && index === 0 && content === '') return null
  if (index <= 1) throw new CommandError('index must be specified as > 1 due to bootstrap')
  const data = new TextEncoder().encode(content)
  return { index, term: 1, confState: { ...emptyConfState, voters, learners }, data }
}

function parseReadOnly(value: string): 'safe' | 'lease-based' {
  if (value === 'safe' || value === 'lease-based') return value
  throw new CommandError(`invalid read-only option "${value}"`)
}

/** Parses a size limit, where 0 means unlimited. */
export function parseLimit(value: string): number {
  return parseUint(value) || Infinity
}
