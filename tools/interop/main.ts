/** `npm run interop`: runs quorate nodes in one cluster with etcd-io/raft or raft-rs nodes. */

import { helpText, parseOptions, type ParsedOptions } from './options.ts'
import { BuildError, UnavailableError } from '../../test/support/compile.ts'
import { build, type Implementation, type Language, implementationName } from './toolchains.ts'

const print = (line: string): void => void process.stdout.write(`${line}\n`)

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<0 | 1 | 2> {
  const options = parseOptions(args)
  if (options.kind === 'help') {
    for (const line of helpText) print(line)
    return 0
  }
  if (options.kind === 'error') return fail(options.message)
  const outcomes: ('passed' | 'failed' | 'not run')[] = []
  for (const language of options.languages) outcomes.push(await buildAndRun(language, options))
  if (outcomes.includes('failed')) return 1
  if (outcomes.includes('passed')) return 0
  const names = options.languages.map(implementationName)
  return fail(`no tests ran: could not build ${names.join(' or ')}`)
}

async function buildAndRun(
  language: Language,
  options: Extract<ParsedOptions, { kind: 'run' }>,
): Promise<'passed' | 'failed' | 'not run'> {
  let implementation: Implementation
  try {
    print(
      `building the ${implementationName(language)} node (the first build downloads and compiles its dependencies)`,
    )
    implementation = await build(language, (line) => print(`  ${line.trim()}`))
  } catch (error) {
    if (error instanceof BuildError) {
      print(`FAILED  with ${implementationName(language)}: ${error.message}\n`)
      return 'failed'
    }
    if (!(error instanceof UnavailableError)) throw error
    print(`not run  with ${implementationName(language)}: ${error.message}\n`)
    return 'not run'
  }
  // Imported lazily so that `--help` and error paths do not load the library.
  const { runScenario } = await import('./runner.ts')
  return (await runScenario(implementation, options, print)) ? 'passed' : 'failed'
}

function fail(message: string): 2 {
  process.stderr.write(`error: ${message}\n`)
  return 2
}
