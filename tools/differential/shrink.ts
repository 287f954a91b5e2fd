/** Minimizes a failing script. */

import type { Arg } from '../conformance/datadriven.ts'
import { argsOf, type Command, commandsOf, lineOf, nameOf, type Script, type Step } from './script.ts'

/** Resolves to whether a script still reproduces the failure. */
export type Predicate = (script: Script) => Promise<boolean>

/**
 * Removes steps, nodes and arguments until no smaller script reproduces the failure.
 * @param budget - the maximum number of candidates to try
 */
export async function shrink(script: Script, reproduces: Predicate, budget: number): Promise<Script> {
  let remaining = budget
  // Once the budget is spent, every candidate is rejected, which ends the loop.
  const tryCandidate: Predicate = (candidate) =>
    remaining-- > 0 ? reproduces(candidate) : Promise.resolve(false)
  let best = script
  for (let before = Infinity; sizeOf(best) < before;) {
    before = sizeOf(best)
    best = await withoutSteps(best, tryCandidate)
    best = await shrinkGreedily(best, withoutOneNode, tryCandidate)
    best = await shrinkGreedily(best, withSimplerCommand, tryCandidate)
  }
  return best
}

/** Returns the length of a script in characters. */
export function sizeOf(script: Script): number {
  return commandsOf(script).reduce((sum, { text, input }) => sum + text.length + input.length + 1, 0)
}

/** Removes chunks of steps, starting at the end and halving the chunk size after each pass. */
async function withoutSteps(script: Script, reproduces: Predicate): Promise<Script> {
  let best = script
  for (let size = Math.ceil(best.steps.length / 2); size > 0; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let end = best.steps.length; end > 0; end -= size) {
      const steps = best.steps.toSpliced(Math.max(end - size, 0), Math.min(size, end))
      const candidate = { ...best, steps }
      if (steps.length > 0 && (await reproduces(candidate))) best = candidate
    }
  }
  return best
}

/** Repeatedly replaces the script with the first smaller candidate that reproduces the failure. */
async function shrinkGreedily(
  script: Script,
  candidatesOf: (from: Script) => Iterable<Script>,
  reproduces: Predicate,
): Promise<Script> {
  let best = script
  for (let found = true; found;) {
    found = false
    for (const candidate of candidatesOf(best)) {
      if (!(await reproduces(candidate))) continue
      best = candidate
      found = true
      break
    }
  }
  return best
}

function* withoutOneNode(script: Script): Iterable<Script> {
  if (script.folder !== 'interaction') return
  for (let id = 9; id > 0; id--) {
    const candidate = withoutNode(script, id)
    if (candidate !== null) yield candidate
  }
}

function* withSimplerCommand(script: Script): Iterable<Script> {
  for (const [position, step] of script.steps.entries()) {
    for (const candidate of smallerSteps(step))
      yield { ...script, steps: script.steps.with(position, candidate) }
  }
}

function* smallerSteps(step: Step): Iterable<Step> {
  for (const [position, command] of step.entries())
    for (const candidate of smallerCommands(command)) yield step.with(position, candidate)
}

/** Yields the command with one argument, list element or configuration change removed. */
function* smallerCommands(command: Command): Iterable<Command> {
  const name = nameOf(command)
  const args = argsOf(command)
  const withArgs = (next: readonly Arg[]): Command => ({ ...command, text: lineOf(name, next) })
  for (const [position, { key, values }] of args.entries()) {
    yield withArgs(args.toSpliced(position, 1))
    if (values === null || values.length < 2) continue
    for (const i of values.keys())
      yield withArgs(args.with(position, { key, values: values.toSpliced(i, 1) }))
  }
  const changes = command.input.split(' ')
  if (changes.length < 2) return
  for (const i of changes.keys()) yield { ...command, input: changes.toSpliced(i, 1).join(' ') }
}

/** Commands whose positional arguments are all node ids. Most other commands take one id, as the first argument. */
const multiNodeCommands: ReadonlySet<string> = new Set([
  'process-ready',
  'process-append-thread',
  'process-apply-thread',
  'deliver-msgs',
  'stabilize',
])
const twoNodeCommands: ReadonlySet<string> = new Set(['report-unreachable', 'send-snapshot'])
const commandsWithoutPositionalId: ReadonlySet<string> = new Set([
  'log-level',
  'raft-state',
  'transfer-leadership',
])
/** Options whose values are node ids. */
const nodeOptions: ReadonlySet<string> = new Set(['voters', 'learners', 'drop', 'from', 'to'])

/** Removes node `id` from the script and decrements higher ids. Returns null if there is no such node. */
export function withoutNode(script: Script, id: number): Script | null {
  const addNodesCommand = findAddNodes(script, id)
  if (addNodesCommand === null) return null
  const steps = script.steps
    .map((step) => {
      const kept = step.flatMap((command) => {
        const next = command === addNodesCommand ? decrementNodeCount(command) : command
        const rewritten = next === null ? null : commandWithoutNode(next, id)
        return rewritten === null ? [] : [rewritten]
      })
      // A step is removed as a whole.
      return kept.length === step.length ? kept : []
    })
    .filter((step) => step.length > 0)
  return { ...script, steps }
}

/** Returns the `add-nodes` command that creates the node. */
function findAddNodes(script: Script, id: number): Command | null {
  let count = 0
  for (const command of commandsOf(script)) {
    if (nameOf(command) !== 'add-nodes') continue
    count += Number(argsOf(command)[0]?.key)
    if (count >= id) return command
  }
  return null
}

function decrementNodeCount(command: Command): Command | null {
  const [first, ...rest] = argsOf(command)
  const count = Number(first?.key) - 1
  if (count === 0) return null
  return { ...command, text: lineOf('add-nodes', [{ key: String(count), values: null }, ...rest]) }
}

/** Removes the node from a command. Returns null if the command depends on it. */
function commandWithoutNode(command: Command, id: number): Command | null {
  const name = nameOf(command)
  const before = argsOf(command)
  const args = before.flatMap((arg, position) => argWithoutNode(name, arg, position, id))
  if (startsWithNodeId(name) && !multiNodeCommands.has(name) && before[0]?.key === String(id)) return null
  if ((name === 'transfer-leadership' || twoNodeCommands.has(name)) && args.length < before.length)
    return null
  // An empty list of nodes would mean all nodes.
  if (multiNodeCommands.has(name) && before.length > 0 && args.every(({ key }) => key === 'type')) return null
  const changes = command.input.split(' ').filter((change) => change.slice(1) !== String(id))
  if (command.input !== '' && changes.length === 0) return null
  const input = changes.map((change) => change.slice(0, 1) + renumber(change.slice(1), id)).join(' ')
  return { text: lineOf(name, args), input }
}

function argWithoutNode(name: string, arg: Arg, position: number, id: number): readonly Arg[] {
  const { key, values } = arg
  if (values === null) {
    const isNode =
      multiNodeCommands.has(name) || twoNodeCommands.has(name) || (position === 0 && startsWithNodeId(name))
    if (!isNode) return [arg]
    return key === String(id) ? [] : [{ key: renumber(key, id), values }]
  }
  if (!nodeOptions.has(key)) return [arg]
  const kept = values.filter((value) => value !== String(id)).map((value) => renumber(value, id))
  return kept.length === 0 ? [] : [{ key, values: kept }]
}

function startsWithNodeId(name: string): boolean {
  return name !== 'add-nodes' && !commandsWithoutPositionalId.has(name)
}

function renumber(text: string, id: number): string {
  return /^\d+$/.test(text) && Number(text) > id ? String(Number(text) - 1) : text
}
