/**
 * `npm run differential`: runs random scripts on etcd/raft and on quorate, and compares the output. It also
 * compares the codec with raftpb. Exits with 0 if they agree, 1 if they diverge, and 2 if the comparison cannot run.
 */

import { BuildError, UnavailableError } from '../../test/support/compile.ts'
import { helpText, readOptions } from './options.ts'
import { compareCodec, recordCodec } from './raftpb.ts'
import { buildReference, type Reference } from './reference.ts'
import { record, runMany, runOne } from './run.ts'

const print = (line: string): void => void process.stdout.write(`${line}\n`)

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<0 | 1 | 2> {
  const request = readOptions(args)
  if (request.kind === 'help') {
    for (const line of helpText) print(line)
    return 0
  }
  if (request.kind === 'error') return fail(request.message)
  let reference: Reference | undefined
  try {
    if (request.kind === 'record-codec') {
      await recordCodec()
      return 0
    }
    const codecAgrees =
      request.kind !== 'run' || (await compareCodec(request.scripts * 10, request.seed, print))
    reference = await buildReference()
    if (request.kind === 'record') {
      await record(reference, request.dir, print)
      return 0
    }
    const agree =
      request.kind === 'one'
        ? await runOne(reference, request.scriptSeed, print)
        : await runMany(reference, request, print)
    return agree && codecAgrees ? 0 : 1
  } catch (error) {
    if (error instanceof UnavailableError || error instanceof BuildError) return fail(error.message)
    return fail(error instanceof Error ? (error.stack ?? error.message) : String(error))
  } finally {
    reference?.close()
  }
}

function fail(message: string): 2 {
  process.stderr.write(`error: ${message}\n`)
  return 2
}
