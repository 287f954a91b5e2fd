/** Entry point of `npm run differential`. */

import { Option } from 'commander'
import { createProgram, integerArg } from '../../support/arguments.ts'
import { BuildError, UnavailableError } from '../../support/compile.ts'
import { maxScripts } from './generator/generate.ts'
import { compareCodec, recordCodec } from './raftpb.ts'
import { buildReference, type Reference } from './reference.ts'
import { record, runMany, runOne } from './run.ts'

interface Options {
  readonly scripts: number
  readonly seed: number
  readonly keep?: string
  readonly scriptSeed?: number
  readonly record?: string
  readonly recordCodec?: true
}

const maxSeed = Math.floor(Number.MAX_SAFE_INTEGER / maxScripts) - 1

/** Returns an option that cannot be combined with any other. */
function exclusive(flags: string, description: string): Option {
  const option = new Option(flags, description)
  const names = ['scripts', 'seed', 'keep', 'scriptSeed', 'record', 'recordCodec']
  return option.conflicts(names.filter((name) => name !== option.attributeName()))
}

const options = createProgram('npm run differential --')
  .description(
    'Runs random scripts on etcd/raft and on quorate, and compares the output. Also exchanges ten random values per script with raftpb, to check the codec in both directions.',
  )
  .option('--scripts <count>', 'number of scripts', integerArg(1, maxScripts), 1000)
  .option('--seed <integer>', 'seed of the run', integerArg(0, maxSeed), 1)
  .option('--keep <directory>', "save the scripts with etcd/raft's output")
  .addOption(exclusive('--script-seed <integer>', 'run and print only this script').argParser(integerArg(0)))
  .addOption(exclusive('--record <directory>', "replace the expected output of its scripts with etcd/raft's"))
  .addOption(exclusive('--record-codec', 'regenerate the golden files in test/codec/golden'))
  .addHelpText(
    'after',
    '\nExit code: 0 if the outputs agree, 1 if they diverge, 2 on a usage error or if Go is not installed.',
  )
  .parse()
  .opts<Options>()

/** Returns whether the implementations agree. */
async function run(reference: Reference): Promise<boolean> {
  const { scripts, seed, keep = null, scriptSeed } = options
  if (scriptSeed !== undefined) return runOne(reference, scriptSeed, console.log)
  if (options.record !== undefined) return record(reference, options.record, console.log).then(() => true)
  const codecAgrees = await compareCodec(scripts * 10, seed, console.log)
  return (await runMany(reference, { scripts, seed, keep }, console.log)) && codecAgrees
}

try {
  if (options.recordCodec) await recordCodec()
  else {
    const reference = await buildReference()
    if (!(await run(reference).finally(() => reference.close()))) process.exitCode = 1
  }
} catch (error) {
  console.error(
    'error:',
    error instanceof UnavailableError || error instanceof BuildError ? error.message : error,
  )
  process.exitCode = 2
}
