/** Collects coverage statistics and formats the results of a run. */

import { nodeOptionNames } from '../conformance/add-nodes.ts'
import { confChangeCommandNames } from '../conformance/confchange-commands.ts'
import type { Case } from '../conformance/datadriven.ts'
import { diff } from '../conformance/diff.ts'
import { commandNames } from '../conformance/interaction-commands.ts'
import { quorumCommandNames } from '../conformance/quorum-commands.ts'
import type { Folder } from '../conformance/recorded.ts'
import { normalize } from '../conformance/replay.ts'
import type { Comparison } from './compare.ts'
import type { ReferenceResult } from './reference.ts'

/** A number of scripts, and the seed of the first. */
interface Occurrences {
  count: number
  readonly scriptSeed: number
}

/** Coverage conditions. The summary reports the percentage of scripts that meet each one. */
const coveragePoints = {
  'elected a leader': ({ leaders }) => leaders > 0,
  'elected several leaders': ({ leaders }) => leaders > 1,
  'committed an entry': ({ committed }) => committed > 0,
  'committed 10 entries or more': ({ committed }) => committed >= 10,
  'changed the configuration': ({ confChanges }) => confChanges > 0,
  'had a joint configuration': ({ joint }) => joint,
  'added a learner': ({ learners }) => learners,
  'installed a snapshot': ({ snapshots }) => snapshots > 0,
} as const satisfies Record<string, (coverage: NonNullable<ReferenceResult['coverage']>) => boolean>

/** The statistics of a run. */
export class RunStats {
  readonly folders = new Map<Folder, number>()
  /** Counts of commands with identical output in both implementations, by name. */
  readonly commands = new Map<string, number>()
  /** Counts of the node options used, by name. */
  readonly options = new Map<string, number>()
  /** Messages that were printed, by type. */
  readonly messages = new Map<string, number>()
  readonly reached = new Map<string, number>(Object.keys(coveragePoints).map((name) => [name, 0]))
  /** The number of scripts compared to the end. */
  complete = 0
  /** Partially compared scripts, by reason. */
  readonly partial = new Map<string, Occurrences>()
  readonly divergent: number[] = []

  get scripts(): number {
    return [...this.folders.values()].reduce((sum, count) => sum + count, 0)
  }

  /** Adds the result of one script. */
  add(scriptSeed: number, folder: Folder, result: ReferenceResult, comparison: Comparison): void {
    increment(this.folders, folder)
    for (const testCase of comparison.agreed) this.#addCommand(folder, testCase)
    for (const [name, isReached] of Object.entries(coveragePoints))
      if (result.coverage !== null && isReached(result.coverage)) increment(this.reached, name)
    const reason = partialReason(comparison)
    if (reason !== null) this.addPartial(scriptSeed, reason)
    else if (comparison.divergence === null) this.complete++
    else this.divergent.push(scriptSeed)
  }

  /** Counts a partially compared script. */
  addPartial(scriptSeed: number, reason: string): void {
    const seen = this.partial.get(reason)
    if (seen === undefined) this.partial.set(reason, { count: 1, scriptSeed })
    else seen.count++
  }

  #addCommand(folder: Folder, { command, args, expected }: Case): void {
    increment(this.commands, folder === 'interaction' ? command : `${folder}: ${command}`)
    if (command === 'add-nodes')
      for (const { key, values } of args) if (values !== null) increment(this.options, key)
    for (const [, type = ''] of expected.matchAll(/->\w+ (Msg\w+)/g)) increment(this.messages, type)
  }
}

function partialReason({ divergence, abort, invalidInput }: Comparison): string | null {
  if (divergence !== null) return invalidInput === null ? null : `invalid input: ${invalidInput}`
  if (abort === null) return null
  // Mask numbers, so that messages with the same cause are grouped.
  const [text = ''] = abort.text.split('\n', 1)
  const detail = text.replace(/-?\d+/g, 'N').slice(0, 90)
  switch (abort.kind) {
    case 'panic':
      return `etcd/raft panics: ${detail}`
    case 'regressed':
      return `etcd/raft reverts to an earlier term: ${detail}`
    case 'livelock':
      return `both livelock: ${detail}`
    case 'invalid':
      return `invalid input: ${detail}`
    default:
      return abort.kind satisfies never
  }
}

function increment<K>(counts: Map<K, number>, key: K): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
}

/** Every command, under the name that the statistics use. */
const allCommands: readonly string[] = [
  ...commandNames,
  ...quorumCommandNames.map((name) => `quorum: ${name}`),
  ...confChangeCommandNames.map((name) => `confchange: ${name}`),
]

/** Formats the statistics of a run. */
export function summary(stats: RunStats, seed: number, seconds: number): readonly string[] {
  const { scripts, folders, complete, partial, divergent, commands, options, messages, reached } = stats
  const clusters = folders.get('interaction') ?? 0
  const total = [...commands.values()].reduce((sum, count) => sum + count, 0)
  const parts = [...folders].map(([folder, count]) => `${count} ${folder}`).join(', ')
  return [
    `Commands on which both agree: ${total}`,
    ...columns(withZeros(commands, allCommands)),
    'Options of add-nodes',
    ...columns(withZeros(options, nodeOptionNames)),
    'Messages in the output',
    ...columns(messages),
    `Coverage of ${clusters} interaction scripts`,
    ...[...reached].map(([name, count]) => `  ${percent(count, clusters).padStart(6)}  ${name}`),
    'Scripts',
    `  ${padded(complete)}  compared to the end`,
    ...[...partial]
      .sort(([, a], [, b]) => b.count - a.count)
      .map(
        ([reason, { count, scriptSeed }]) =>
          `  ${padded(count)}  compared until ${reason} (script seed ${scriptSeed})`,
      ),
    `  ${padded(divergent.length)}  divergences${divergent.length > 0 ? `: script seeds ${divergent.join(', ')}` : ''}`,
    `differential: ${scripts} scripts (${parts}) of seed ${seed}, ${divergent.length} divergences, ` +
      `${seconds.toFixed(0)} s, ${(scripts / seconds).toFixed(0)} scripts per second`,
  ]
}

/** Formats a script up to its divergence, followed by a diff of the two outputs. */
export function describeDivergence({ agreed, divergence }: Comparison): readonly string[] {
  if (divergence === null) return []
  const { command, expected, actual } = divergence
  const before = agreed.flatMap((testCase) => [
    ...linesOf(testCase),
    '----',
    normalize(testCase.expected),
    '',
  ])
  return [
    ...before.flatMap((text) => text.split('\n')).map((text) => `    ${text}`.trimEnd()),
    ...linesOf(command).map((text) => `    ${text}`),
    '  ---- (-) etcd/raft, (+) quorate',
    diff(expected.split('\n'), actual.split('\n')),
  ]
}

function linesOf({ text, input }: Case): readonly string[] {
  return input === '' ? [text] : [text, input]
}

function withZeros(
  counts: ReadonlyMap<string, number>,
  names: readonly string[],
): ReadonlyMap<string, number> {
  return new Map([...names.map((name): [string, number] => [name, 0]), ...counts])
}

/** Formats counts in three columns. */
function columns(counts: ReadonlyMap<string, number>): readonly string[] {
  const width = Math.max(...[...counts.keys()].map((name) => name.length))
  const cells = [...counts].map(([name, count]) => `${padded(count)}  ${name.padEnd(width)}`)
  return Array.from({ length: Math.ceil(cells.length / 3) }, (_, i) =>
    `  ${cells.slice(i * 3, i * 3 + 3).join('  ')}`.trimEnd(),
  )
}

function padded(count: number): string {
  return String(count).padStart(7)
}

function percent(count: number, total: number): string {
  return total === 0 ? '-' : `${((count * 100) / total).toFixed(1)} %`
}
