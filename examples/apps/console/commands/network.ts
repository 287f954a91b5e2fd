/** Network commands: `partition`, `heal` and `delay`. */

import type { NodeId } from 'quorate-raft'
import { formatList } from '../../../scenarios/format.ts'
import { checkArgCount, parseNodeId, targetNames, parseInteger } from '../arguments.ts'
import { type Command, InputError } from '../command.ts'
import type { Session } from '../session.ts'

const maxDelay = 100

export const partition: Command = {
  name: 'partition',
  usage: 'partition SIDE [SIDE...]',
  summary: 'split the network; unlisted nodes form one more side',
  examples: [
    ['partition 1,2 3,4,5', 'nodes 1 and 2 on one side, 3 to 5 on the other'],
    ['partition leader', 'isolates the leader'],
  ],
  run(session, args) {
    checkArgCount(args, 1, Infinity, partition.usage)
    const sides = args.map((arg) => arg.split(',').map((item) => parseNodeId(session, item)))
    const listed = sides.flat()
    const duplicate = listed.find((id, i) => listed.indexOf(id) !== i)
    if (duplicate !== undefined) throw new InputError(`node ${duplicate} cannot be on two sides`)
    const unlisted = session.ids.filter((id) => !listed.includes(id))
    if (unlisted.length > 0) sides.push(unlisted)
    if (sides.length === 1) throw new InputError('a partition needs at least two sides')
    session.cluster.network.partition(...sides)
    return { lines: [`network partitioned: ${sides.map((ids) => formatSide(ids)).join(' | ')}`] }
  },
  complete: targetNames,
}

export const heal: Command = {
  name: 'heal',
  usage: 'heal',
  summary: 'remove partitions and delays',
  run(session, args) {
    checkArgCount(args, 0, 0, heal.usage)
    session.cluster.network.heal()
    resetDelays(session)
    return { lines: ['network healed'] }
  },
}

export const delay: Command = {
  name: 'delay',
  usage: 'delay [NODE [NODE]] TICKS | delay off',
  summary: 'set the latency of all links, the links of one node, or one link',
  examples: [
    ['delay 5', 'all messages take 5 ticks'],
    ['delay leader 5', 'only messages to and from the leader'],
    ['delay 1 2 5', 'only messages from node 1 to node 2'],
    ['delay off', 'resets every link to 1 tick'],
  ],
  run(session, args) {
    checkArgCount(args, 1, 3, delay.usage)
    if (args.length === 1 && args[0] === 'off') {
      resetDelays(session)
      return { lines: ['messages take 1 tick'] }
    }
    const ticks = parseInteger('TICKS', args.at(-1) ?? '', 1, maxDelay)
    const [from, to] = args.slice(0, -1).map((arg) => parseNodeId(session, arg))
    if (from !== undefined && from === to) throw new InputError('a link needs two different nodes')
    for (const [a, b] of links(session.ids, from, to)) session.cluster.network.setLatency(a, b, ticks)
    session.maxLatency = Math.max(session.maxLatency, ticks)
    const scope =
      from === undefined ? '' : to === undefined ? ` to and from node ${from}` : ` from node ${from} to ${to}`
    return { lines: [`messages${scope} take ${ticks} ${ticks === 1 ? 'tick' : 'ticks'}`] }
  },
  complete: (session) => ['off', ...targetNames(session)],
}

function resetDelays(session: Session): void {
  session.cluster.network.resetLatencies()
  session.maxLatency = 1
}

/** Returns all links, the links to and from `from`, or the single link from `from` to `to`. */
function links(
  ids: readonly NodeId[],
  from: NodeId | undefined,
  to: NodeId | undefined,
): readonly (readonly [NodeId, NodeId])[] {
  if (from !== undefined && to !== undefined) return [[from, to]]
  const all = ids.flatMap((a) => ids.filter((b) => b !== a).map((b) => [a, b] as const))
  return from === undefined ? all : all.filter((link) => link.includes(from))
}

function formatSide(ids: readonly NodeId[]): string {
  return formatList(ids.toSorted((a, b) => a - b))
}
