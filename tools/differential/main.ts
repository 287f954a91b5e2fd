/**
 * `npm run differential`: runs random scripts on etcd/raft and on quorate, and compares the output.
 * Exits with 0 if they agree, 1 if they diverge, and 2 if the comparison cannot run.
 */

import { helpText, readOptions } from './options.ts'
import { buildReference, ReferenceBuildError, Reference } from './reference.ts'
import { record, runMany, runOne } from './run.ts'

const signals = [
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const

const print = (line: string): void => void process.stdout.write(`${line}\n`)

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<0 | 1 | 2> {
  const request = readOptions(args)
  if (request.kind === 'help') {
    for (const line of helpText) print(line)
    return 0
  }
  if (request.kind === 'error') return fail(request.message)
  let cleanUp = (): void => {}
  // Remove the temporary build on interruption. The build is synchronous, so it finishes before the handler runs.
  for (const [signal, code] of signals)
    process.once(signal, () => {
      cleanUp()
      process.exit(code)
    })
  const program = build()
  if (program instanceof ReferenceBuildError) return fail(program.message)
  const reference = Reference.of(program)
  cleanUp = (): void => {
    reference.close()
    program.remove()
  }
  try {
    if (request.kind === 'record') {
      await record(reference, request.dir, print)
      return 0
    }
    const agree =
      request.kind === 'one'
        ? await runOne(reference, request.scriptSeed, print)
        : await runMany(reference, request, print)
    return agree ? 0 : 1
  } catch (error) {
    return fail(error instanceof Error ? (error.stack ?? error.message) : String(error))
  } finally {
    cleanUp()
  }
}

function build(): ReturnType<typeof buildReference> | ReferenceBuildError {
  try {
    return buildReference()
  } catch (error) {
    if (error instanceof ReferenceBuildError) return error
    throw error
  }
}

function fail(message: string): 2 {
  process.stderr.write(`error: ${message}\n`)
  return 2
}
