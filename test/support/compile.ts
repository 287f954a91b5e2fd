/** Programs in other languages, which tests and benchmarks bring with them: built where the tools are there. */

import { spawn, spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'

type Command = readonly [string, ...string[]]

/** There is no such thing here, and why. */
export class NotRun extends Error {
  override readonly name = 'NotRun'
}

/** The tools and the packages are there, and our source does not compile. */
export class BuildError extends Error {
  override readonly name = 'BuildError'
}

/** What has to be built, and with what. */
export interface Recipe {
  /** Where its source is. */
  readonly source: string
  /** Where it goes; made if it is not there. */
  readonly folder: string
  /** How to see whether the tool is there. */
  readonly probe: Command
  /** What has to be installed, for people. */
  readonly needs: string
  /** Gets the packages that it names, and compiles nothing of ours. */
  readonly fetch: Command
  /** Builds into the folder; `null` if the packages are all that is wanted. */
  readonly command: Command | null
}

/**
 * Builds a program; what the tools say goes to `progress`, line by line.
 * @throws NotRun if the tools are not there, or the packages are not to be had
 * @throws BuildError if they are, and it cannot be built
 */
export async function compile(recipe: Recipe, progress: (line: string) => void): Promise<void> {
  const { source, folder, probe, needs, fetch, command } = recipe
  const [tool, ...args] = probe
  const probed = spawnSync(tool, args, { cwd: source, encoding: 'utf8' })
  if (probed.error !== undefined) throw new NotRun(`there is no ${tool} here: it needs ${needs}`)
  if (probed.status !== 0) throw new NotRun(`${probe.join(' ')} failed: it needs ${needs}\n${probed.stderr}`)
  mkdirSync(folder, { recursive: true })
  const failureOf = async (step: Command): Promise<string | null> => {
    const said: string[] = []
    const code = await run(step, source, (line) => {
      said.push(line)
      progress(line)
    })
    return code === 0 ? null : said.slice(-20).join('\n')
  }
  const unfetched = await failureOf(fetch)
  if (unfetched !== null)
    throw new NotRun(`${fetch.join(' ')} failed: it needs ${needs}, and the packages it names\n${unfetched}`)
  const unbuilt = command === null ? null : await failureOf(command)
  if (unbuilt !== null) throw new BuildError(`${source} does not compile\n${unbuilt}`)
}

function run([tool, ...args]: Command, cwd: string, hear: (line: string) => void): Promise<number | null> {
  return new Promise((resolve, reject) => {
    const child = spawn(tool, args, { cwd, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => {
        for (const line of text.split('\n')) if (line.trim() !== '') hear(line)
      })
    child.on('error', reject)
    child.on('close', resolve)
  })
}
