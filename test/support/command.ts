/** Runs the `quorate-raft` command in this process. */

import { PassThrough } from 'node:stream'
import { run } from '../../src/cli/run.ts'

export interface CommandOptions {
  readonly env?: Record<string, string>
  /** Makes all three streams terminals, with this input. */
  readonly typed?: string
  /** Standard input, if it is no terminal. */
  readonly input?: string | Uint8Array
  /** Receives the output while the command runs. */
  readonly onOutput?: (text: string) => void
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
  const { env = {}, typed, input, onOutput, signal = new AbortController().signal } = options
  const stream = () => Object.assign(new PassThrough(), { isTTY: typed !== undefined })
  const [stdin, stdout, stderr] = [stream(), stream(), stream()]
  stdin.end(typed ?? input)
  const outputs = [stdout, stderr].map(async (output) => {
    let all = ''
    for await (const text of output.setEncoding('utf8') as AsyncIterable<string>) {
      all += text
      onOutput?.(text)
    }
    return all
  })
  const code = await run(args, { stdin, stdout, stderr, env }, signal)
  for (const output of [stdout, stderr]) output.end()
  const [out = '', error = ''] = await Promise.all(outputs)
  return { code, out, error }
}

export function quorate(...args: string[]): Promise<CommandResult> {
  return runCommand(args)
}
