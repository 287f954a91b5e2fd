/** The commands of `quorum` scripts, which compute commit indexes and vote results. */

import type { LogIndex, NodeId } from 'quorate-raft'
import { jointIndex, jointVote } from '../../../src/core/quorum/joint.ts'
import { majorityIndex, majorityVote } from '../../../src/core/quorum/majority.ts'
import { CommandError, parseUint } from './args.ts'
import type { Case } from './datadriven.ts'
import { errorText } from './error-text.ts'
import type { Handler } from './replay.ts'

/** The parsed arguments of a command. */
interface QuorumInput {
  readonly incoming: readonly NodeId[]
  readonly outgoing: readonly NodeId[]
  /** Whether `cfgj` was given, even if it is empty. */
  readonly joint: boolean
  /** Each responding voter's match index or vote (1 for no, 2 for yes). */
  readonly responses: ReadonlyMap<NodeId, number>
}

const voteValues: ReadonlyMap<string, number> = new Map([
  ['y', 2],
  ['n', 1],
  ['_', 0],
])
const voteTexts = { won: 'VoteWon', lost: 'VoteLost', pending: 'VotePending' } as const

const commands: ReadonlyMap<string, (input: QuorumInput) => string> = new Map([
  ['committed', committed],
  ['vote', vote],
])

export const quorumCommandNames: readonly string[] = [...commands.keys()]

/** Creates a handler. It is stateless, because every command lists its voters. */
export function quorumHandler(): Handler {
  return (testCase) => {
    try {
      const run = commands.get(testCase.command)
      if (run === undefined) throw new CommandError('unknown command')
      return run(parse(testCase))
    } catch (error) {
      return errorText(error)
    }
  }
}

function committed({ incoming, outgoing, joint, responses }: QuorumInput): string {
  const matchOf = (id: NodeId): LogIndex => responses.get(id) ?? 0
  const index = joint ? jointIndex({ incoming, outgoing }, matchOf) : majorityIndex(incoming.map(matchOf))
  const swapped = jointIndex({ incoming: outgoing, outgoing: incoming }, matchOf)
  const description = describeQuorum(new Set([...incoming, ...outgoing]), responses)
  return `${description}${describeAsymmetry(indexText(index), indexText(swapped))}${indexText(index)}`
}

function vote({ incoming, outgoing, joint, responses }: QuorumInput): string {
  const votes = new Map([...responses].map(([id, value]) => [id, value === 2]))
  const result = joint ? jointVote({ incoming, outgoing }, votes) : majorityVote(incoming, votes)
  const swapped = jointVote({ incoming: outgoing, outgoing: incoming }, votes)
  return `${describeAsymmetry(voteTexts[result], voteTexts[swapped])}${voteTexts[result]}`
}

/**
 * Returns an extra output line, which fails the script, if swapping the two voter sets changes the result.
 */
function describeAsymmetry(text: string, swapped: string): string {
  return text === swapped ? '' : `${swapped} <-- via symmetry\n`
}

function indexText(index: LogIndex): string {
  return index === Infinity ? '∞' : String(index)
}

function parse({ command, args }: Case): QuorumInput {
  const values = (key: string): readonly string[] =>
    args.filter((arg) => arg.key === key).flatMap((arg) => arg.values ?? [])
  for (const { key } of args)
    if (!['cfg', 'cfgj', 'idx', 'votes'].includes(key)) throw new CommandError(`unknown arg ${key}`)
  const incoming = [...new Set(values('cfg').map(parseUint))]
  const outgoingArgs = values('cfgj')
  const outgoing = outgoingArgs.includes('zero') ? [] : [...new Set(outgoingArgs.map(parseUint))]
  const inputs = command === 'vote' ? values('votes').map(parseVote) : values('idx').map(parseIndex)
  // Values belong to the voters in order of first appearance.
  const ids = [...new Set([...incoming, ...outgoing])]
  if (ids.length !== inputs.length) throw countMismatchError(ids, inputs)
  const responses = new Map<NodeId, number>()
  ids.forEach((id, i) => {
    if (inputs[i] !== undefined && inputs[i] !== 0) responses.set(id, inputs[i])
  })
  return { incoming, outgoing, joint: args.some(({ key }) => key === 'cfgj'), responses }
}

function countMismatchError(ids: readonly NodeId[], inputs: readonly number[]): CommandError {
  const voters = ids.toSorted((a, b) => a - b).map((id) => `${id}:{}`)
  return new CommandError(
    `error: mismatched input (explicit or _) for voters map[${voters.join(' ')}]: [${inputs.join(' ')}]`,
  )
}

function parseVote(text: string): number {
  const value = voteValues.get(text)
  if (value === undefined) throw new CommandError(`unknown vote: ${text}`)
  return value
}

function parseIndex(text: string): number {
  if (text === '_') return 0
  const index = parseUint(text)
  if (index === 0) throw new CommandError('cannot use 0 as idx')
  return index
}

/** Draws one bar per voter, whose length is the number of voters with a lower index. */
function describeQuorum(voters: ReadonlySet<NodeId>, responses: ReadonlyMap<NodeId, LogIndex>): string {
  if (voters.size === 0) return '<empty majority quorum>'
  const ids = [...voters].toSorted((a, b) => a - b)
  const lines = ids.map((id) => {
    const index = responses.get(id) ?? 0
    const length = ids.filter((other) => (responses.get(other) ?? 0) < index).length
    const bar = responses.has(id) ? `${'x'.repeat(length)}>${' '.repeat(ids.length - length)}` : '?'
    return `${bar.padEnd(ids.length + 1)} ${String(index).padStart(5)}    (id=${id.toString(16)})\n`
  })
  return `${' '.repeat(ids.length)}    idx\n${lines.join('')}`
}
