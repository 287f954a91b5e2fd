/** A generated script: commands without expected output. */

import { type Arg, parseLine } from '../conformance/datadriven.ts'
import type { Folder } from '../conformance/recorded.ts'

/** A command line and its input. */
export interface Command {
  readonly text: string
  readonly input: string
}

/** Commands that the shrinker keeps or removes together. Most steps have one command. */
export type Step = readonly Command[]

export interface Script {
  readonly folder: Folder
  readonly steps: readonly Step[]
}

/** Creates a step with one command. */
export function command(text: string, input = ''): Step {
  return [{ text, input }]
}

export function commandsOf({ steps }: Script): readonly Command[] {
  return steps.flat()
}

/** Formats a script in the datadriven format, with empty outputs. */
export function render(script: Script): string {
  return commandsOf(script)
    .map(({ text, input }) => `${text}\n${input === '' ? '' : `${input}\n`}----\n`)
    .join('\n')
}

export function nameOf({ text }: Command): string {
  return parseLine(text)[0]?.key ?? ''
}

/** Returns the arguments of a command, without its name. */
export function argsOf({ text }: Command): readonly Arg[] {
  return parseLine(text).slice(1)
}

/** Formats a command line. */
export function lineOf(name: string, args: readonly Arg[]): string {
  return [name, ...args.map(renderArg)].join(' ')
}

function renderArg({ key, values }: Arg): string {
  if (values === null) return key
  return values.length === 1 ? `${key}=${values[0]}` : `${key}=(${values.join(',')})`
}
