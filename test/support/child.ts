import { execFile } from 'node:child_process'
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
