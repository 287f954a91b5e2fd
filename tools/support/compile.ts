/** Builds the Go and Rust programs of the differential tests and the benchmarks. */

import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { spawnSync } from './sync-processes.ts'

type Command = readonly [string, ...string[]]

/** A toolchain or a package that the build requires is not available. */
export class UnavailableError extends Error {
  override readonly name = 'UnavailableError'
}

/** The program's own source does not compile. */
export class BuildError extends Error {
  override readonly name = 'BuildError'
}

export interface BuildSpec {
  /** Source directory, in which all commands run. */
  readonly source: string
  /** Output directory. Created if missing. */
  readonly folder: string
  /** Succeeds if the toolchain is installed. */
  readonly probe: Command
  /** Describes the required toolchain in error messages. */
  readonly needs: string
  /**
   * Downloads dependencies. Separate from `command` so that a network failure is not reported as a build
   * failure.
   */
  readonly fetch: Command
  /** Compiles the program into `folder`. `null` to install the dependencies only. */
  readonly command: Command | null
}

export const goToolchain: Pick<BuildSpec, 'probe' | 'needs' | 'fetch'> = {
  probe: ['go', 'version'],
  needs: 'Go 1.27 or newer on the PATH (https://go.dev)',
  fetch: ['go', 'mod', 'download'],
}

export const rustToolchain: typeof goToolchain = {
  probe: ['cargo', '--version'],
  needs: 'Rust 1.100 or newer with cargo on the PATH (https://rustup.rs)',
  fetch: ['cargo', 'fetch', '--locked', '--color=never'],
}

/** The suffix of an executable file. */
export const exe: string = process.platform === 'win32' ? '.exe' : ''

/**
 * Builds a program and passes each line of toolchain output to `log`.
 * @throws UnavailableError if the toolchain is missing or the dependencies cannot be downloaded
 * @throws BuildError if compilation fails
 */
export async function compile(spec: BuildSpec, log: (line: string) => void): Promise<void> {
  const { source, folder, probe, needs, fetch, command } = spec
  const [tool, ...args] = probe
  const probed = spawnSync(tool, args, { cwd: source, encoding: 'utf8' })
  if (probed.error !== undefined) throw new UnavailableError(`${tool} not found: the build needs ${needs}`)
  if (probed.status !== 0)
    throw new UnavailableError(`${probe.join(' ')} failed: the build needs ${needs}\n${probed.stderr}`)
  mkdirSync(folder, { recursive: true })
  const fetched = await run(fetch, source, log)
  if (!fetched.ok)
    throw new UnavailableError(
      `${fetch.join(' ')} failed: could not download the dependencies\n${fetched.outputTail}`,
    )
  if (command === null) return
  const built = await run(command, source, log)
  if (!built.ok) throw new BuildError(`${source} does not compile\n${built.outputTail}`)
}

function run(
  [tool, ...args]: Command,
  cwd: string,
  log: (line: string) => void,
): Promise<{ ok: boolean; outputTail: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(tool, args, { cwd, stdio: ['ignore', 'pipe', 'pipe'] })
    const lines: string[] = []
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', (line) => {
        if (line.trim() === '') return
        lines.push(line)
        log(line)
      })
    child.on('error', reject)
    child.on('close', (code) => resolve({ ok: code === 0, outputTail: lines.slice(-20).join('\n') }))
  })
}
