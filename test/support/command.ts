/** Runs the `quorate-raft` command in this process. */

import { PassThrough } from 'node:stream'
import { run } from '../../src/cli/run.ts'

export interface CommandOptions {
  readonly env?: Record<string, string>
  /** Makes all three streams terminals, with this input. */
  readonly typed?: string
  readonly signal?: AbortSignal
}

export interface CommandResult {
  readonly code: number
  readonly out: string
  readonly error: string
}

export async function runCommand(
  args: readonly string[],
  options: CommandOptions = {},
): Promise<CommandResult> {
  const { env = {}, typed, signal = new AbortController().signal } = options
  const stream = () => Object.assign(new PassThrough({ encoding: 'utf8' }), { isTTY: typed !== undefined })
  const [stdin, stdout, stderr] = [stream(), stream(), stream()]
  stdin.end(typed)
  const outputs = [stdout, stderr].map(async (output) => (await output.toArray()).join(''))
  const code = await run(args, { stdin, stdout, stderr, env }, signal)
  for (const output of [stdout, stderr]) output.end()
  const [out = '', error = ''] = await Promise.all(outputs)
  return { code, out, error }
}

export function quorate(...args: string[]): Promise<CommandResult> {
  return runCommand(args)
}
