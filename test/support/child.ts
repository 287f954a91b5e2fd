import { type ChildProcessWithoutNullStreams, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'

export interface ProcessResult {
  readonly code: number
  readonly out: string
  readonly error: string
}

/** Runs a TypeScript or JavaScript program in a child process, from the repository root. */
export function runExample(path: string, ...args: readonly string[]): Promise<ProcessResult> {
  return new Promise((resolve, reject) => {
    const cwd = fileURLToPath(new URL('../..', import.meta.url))
    const command = path.endsWith('.ts') ? ['--import', 'tsx', path, ...args] : [path, ...args]
    execFile(process.execPath, command, { cwd, maxBuffer: 2 ** 26 }, (failure, out, error) => {
      if (failure === null) resolve({ code: 0, out, error })
      else if (typeof failure.code === 'number') resolve({ code: failure.code, out, error })
      else reject(new Error(`${path} did not exit normally`, { cause: failure }))
    })
  })
}

/** A Node.js child process with stdout and stderr captured. */
export class TestProcess {
  readonly child: ChildProcessWithoutNullStreams
  readonly exited: Promise<number | null>
  output = ''

  constructor(args: readonly string[], commandPrefix: readonly string[] = [], env: NodeJS.ProcessEnv = {}) {
    const [command, ...prefixArgs] = [...commandPrefix, process.execPath]
    this.child = spawn(command, [...prefixArgs, ...args], { env: { ...process.env, ...env } })
    for (const stream of [this.child.stdout, this.child.stderr])
      stream.on('data', (chunk: Buffer) => (this.output += chunk.toString()))
    this.exited = once(this.child, 'close').then(() => this.child.exitCode)
  }

  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    this.child.kill(signal)
    return this.exited
  }
}
