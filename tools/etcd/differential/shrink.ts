/** Minimizes a failing script. */

import type { Arg } from '../conformance/datadriven.ts'
import { argsOf, type Command, commandsOf, lineOf, nameOf, type Script, type Step } from './script.ts'

/** Resolves to whether a script still reproduces the failure. */
export type Predicate = (script: Script) => Promise<boolean>

/**
 * Removes steps and arguments until no smaller script reproduces the failure.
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
    best = await withSimplerCommands(best, tryCandidate)
  }
  return best
}

/** Returns the length of a script in characters. */
function sizeOf(script: Script): number {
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
async function withSimplerCommands(script: Script, reproduces: Predicate): Promise<Script> {
  let best = script
  for (let found = true; found;) {
    found = false
    for (const candidate of withSimplerCommand(best)) {
      if (!(await reproduces(candidate))) continue
      best = candidate
      found = true
      break
    }
  }
  return best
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
