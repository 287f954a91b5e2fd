/** Generates `add-nodes` commands: cluster size, node options and the initial configuration. */

import { command, type Step } from '../script.ts'
import { allIds, type ClusterModel } from './model.ts'
import type { Rng, Weighted } from './rng.ts'

type Option = readonly [key: string, value: string]

const maxNodes = 7

/** Adds the initial nodes. */
export function setUp(rng: Rng, model: ClusterModel): readonly Step[] {
  const count = rng.weighted<number>([
    [8, 1],
    [8, 2],
    [40, 3],
    [10, 4],
    [20, 5],
    [4, 6],
    [6, 7],
  ])
  // Occasionally start without any configuration.
  if (rng.chance(2)) return [addNodes(rng, model, count, [])]
  const members = randomMembers(rng, count)
  const [first] = members.voters
  model.initialConfig = members
  model.voters = [...members.voters]
  model.learners = [...members.learners]
  model.bootstrapIndex = rng.weighted([
    [30, 2],
    [30, 10],
    [20, rng.int(2, 20)],
    [2, 1_000_000],
  ])
  model.committed = model.bootstrapIndex
  const bootstrap = bootstrapOptions(rng, model)
  // Sometimes split the nodes into two sets with different options.
  if (first === undefined || rng.chance(85)) return [addNodes(rng, model, count, bootstrap)]
  const split = rng.int(1, count)
  const steps = [addNodes(rng, model, split, bootstrap)]
  if (split < count) steps.push(addNodes(rng, model, count - split, bootstrap))
  return steps
}

/** Adds a node, usually with empty storage and otherwise with the cluster's initial snapshot. */
export function addNode(rng: Rng, model: ClusterModel): readonly Step[] {
  if (model.nodes >= maxNodes) return []
  return [
    addNodes(
      rng,
      model,
      1,
      rng.chance(85) || model.initialConfig.voters.length === 0 ? [] : bootstrapOptions(rng, model),
    ),
  ]
}

function randomMembers(rng: Rng, count: number): { voters: readonly number[]; learners: readonly number[] } {
  const all = Array.from({ length: count }, (_, i) => i + 1)
  if (rng.chance(60)) return { voters: all, learners: [] }
  // A subset of the nodes, sometimes with a voter that does not exist.
  const voters = rng.sample(all, rng.int(1, count))
  const rest = all.filter((id) => !voters.includes(id))
  const absent = voters.length > 1 && rng.chance(12) ? [count + 1] : []
  const learners = rng.chance(60) ? rng.sample(rest, rng.int(1, 3)) : []
  return { voters: [...voters, ...absent], learners }
}

function bootstrapOptions(rng: Rng, { initialConfig, bootstrapIndex }: ClusterModel): readonly Option[] {
  const { voters, learners } = initialConfig
  const options: Option[] = []
  if (voters.length > 0) options.push(['voters', formatIds(rng, voters)])
  if (learners.length > 0) options.push(['learners', formatIds(rng, learners)])
  // An index below 2 is invalid.
  options.push(['index', String(rng.chance(99) ? bootstrapIndex : rng.int(0, 1))])
  if (rng.chance(20)) options.push(['content', rng.pick(['s', 'state', 'a-longer-state-of-the-application'])])
  return options
}

function formatIds(rng: Rng, ids: readonly number[]): string {
  const order = rng.chance(90) ? ids : rng.shuffled(ids)
  return `(${order.join(rng.chance(90) ? ',' : ', ')})`
}

function addNodes(rng: Rng, model: ClusterModel, count: number, bootstrap: readonly Option[]): Step {
  const options = [...bootstrap, ...randomOptions(rng, model)]
  const ordered = rng.chance(70) ? options : rng.shuffled(options)
  // An index below 2 and `read-only=sometimes` are deliberately invalid, and add no nodes.
  const isInvalid = options.some(
    ([key, value]) => (key === 'index' && Number(value) <= 1) || value === 'sometimes',
  )
  if (!isInvalid) model.nodes += count
  return command(['add-nodes', count, ...ordered.map(([key, value]) => `${key}=${value}`)].join(' '))
}

/** Picks a random subset of the node options. */
function randomOptions(rng: Rng, model: ClusterModel): readonly Option[] {
  const options: Option[] = []
  const maybeAddFlag = (key: string, percent: number): boolean => {
    if (!rng.chance(percent)) return false
    const value = rng.weighted(booleans)
    options.push([key, value])
    return /^[1tT]/.test(value)
  }
  maybeAddFlag('prevote', 30)
  const checksQuorum = maybeAddFlag('checkquorum', 30)
  // etcd/raft panics on lease-based reads without checkQuorum.
  if (rng.chance(12)) options.push(['read-only', checksQuorum && rng.chance(60) ? 'lease-based' : 'safe'])
  else if (rng.chance(0.3)) options.push(['read-only', 'sometimes'])
  if (maybeAddFlag('async-storage-writes', 30)) model.async = true
  maybeAddFlag('step-down-on-removal', 25)
  maybeAddFlag('disable-conf-change-validation', 12)
  if (rng.chance(25)) options.push(['inflight', String(rng.int(1, 5))])
  if (rng.chance(15)) options.push(['max-committed-size-per-ready', String(rng.int(0, 80))])
  if (rng.chance(30)) options.push(...messageLimits(rng))
  if (rng.chance(10)) options.push(['disable-proposal-forwarding', rng.pick(['1', '1', '0'])])
  return options
}

/** Picks size limits. The in-flight limit must be at least the message size limit. */
function messageLimits(rng: Rng): readonly Option[] {
  const size = rng.int(0, 90)
  const limit: Option = ['max-size-per-msg', String(size)]
  return rng.chance(50) ? [limit] : [limit, ['max-inflight-bytes', String(size + rng.int(1, 60))]]
}

const booleans: readonly [Weighted<string>, ...Weighted<string>[]] = [
  [80, 'true'],
  [10, 'false'],
  [2, '1'],
  [2, 't'],
  [2, 'True'],
  [2, 'F'],
]

/** Returns the nodes that exist but are not in the configuration. */
export function nonMembers(model: ClusterModel): readonly number[] {
  const members = new Set([...model.voters, ...model.learners])
  return allIds(model).filter((id) => !members.has(id))
}
