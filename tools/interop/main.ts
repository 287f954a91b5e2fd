/**
 * `npm run interop`: nodes on quorate in one cluster with nodes on other implementations of Raft.
 * Exits with 0 if all went well, 1 if a build or a step failed, 2 if nothing could be run.
 */

import { helpText, readOptions, type Request } from './options.ts'
import { BuildError, NotRun } from '../../test/support/compile.ts'
import { build, type Implementation, type Language, nameOf } from './toolchains.ts'

const print = (line: string): void => void process.stdout.write(`${line}\n`)

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<0 | 1 | 2> {
  const request = readOptions(args)
  if (request.kind === 'help') {
    for (const line of helpText) print(line)
    return 0
  }
  if (request.kind === 'error') return fail(request.message)
  const outcomes: ('passed' | 'failed' | 'not run')[] = []
  for (const language of request.languages) outcomes.push(await half(language, request))
  if (outcomes.includes('failed')) return 1
  if (outcomes.includes('passed')) return 0
  const names = request.languages.map(nameOf)
  return fail(`nothing was run: see above what ${names.join(' and ')} need${names.length === 1 ? 's' : ''}`)
}

/** All that is done together with one implementation. */
async function half(
  language: Language,
  request: Extract<Request, { kind: 'run' }>,
): Promise<'passed' | 'failed' | 'not run'> {
  let implementation: Implementation
  try {
    print(`building the node on ${nameOf(language)}; the first time its packages are fetched and compiled`)
    implementation = await build(language, (line) => print(`  ${line.trim()}`))
  } catch (error) {
    if (error instanceof BuildError) {
      print(`FAILED  with ${nameOf(language)}: ${error.message}\n`)
      return 'failed'
    }
    if (!(error instanceof NotRun)) throw error
    print(`not run  with ${nameOf(language)}: ${error.message}\n`)
    return 'not run'
  }
  // The library is loaded when there is something to do with it.
  const { perform } = await import('./perform.ts')
  return (await perform(implementation, request, print)) ? 'passed' : 'failed'
}

function fail(message: string): 2 {
  process.stderr.write(`error: ${message}\n`)
  return 2
}
