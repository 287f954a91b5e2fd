/** `npm run bench -- [NAME] [--json]`: measures, and prints a table or one JSON object per line; then what holds. */

import { parseArgs } from 'node:util'
import {
  type Aims,
  codecAims,
  coreAims,
  growthAims,
  kvAims,
  retainedAims,
  sizeAims,
  stepAims,
  walAims,
} from './aims.ts'
import { benchCodec } from './codec.bench.ts'
import { runProcess } from '../examples/kv/process.ts'
import { benchCore } from './core.bench.ts'
import { benchGrowth } from './growth.bench.ts'
import { benchKv } from './kv.bench.ts'
import { runLoadProcess } from './kv/load-process.ts'
import { lineOf, machine } from './machine.ts'
import { benchRetained } from './retained.bench.ts'
import { benchSize } from './size.bench.ts'
import { growthTable, retainedTable, sizeTable, stepTable } from './small-tables.ts'
import { benchStep } from './step.bench.ts'
import { codecTable, coreTable, kvTable, type Table, tcpTable, walTable } from './tables.ts'
import { benchTcp, receiveTcp } from './tcp.bench.ts'
import { judge } from './verdict.ts'
import { benchWal } from './wal.bench.ts'

/** Measures, and hands each result to `tell`. */
type Bench<Result> = (tell: (result: Result) => void) => void | Promise<void>

const benches: Readonly<Record<string, (json: boolean) => void | Promise<void>>> = {
  core: (json) => measure(benchCore, coreTable, coreAims, json),
  codec: (json) => measure(benchCodec, codecTable, codecAims, json),
  tcp: (json) => measure(benchTcp, tcpTable, () => [], json),
  wal: (json) => measure(benchWal, walTable, walAims, json),
  kv: (json) => measure(benchKv, kvTable, kvAims, json),
  growth: (json) => measure(benchGrowth, growthTable, growthAims, json),
  retained: (json) => measure(benchRetained, retainedTable, retainedAims, json),
  step: (json) => measure(benchStep, stepTable, stepAims, json),
  size: (json) => measure(benchSize, sizeTable, sizeAims, json),
}

const usage = `Usage: npm run bench -- [${Object.keys(benches).join('|')}] [--json]`

/** What the command line asks for. Throws if it is wrong. */
function chosen(): () => void | Promise<void> {
  // The nodes of the bench `kv`: the command line is theirs.
  if (process.argv[2] === 'kv-cli') return () => runProcess(process.argv.slice(3))
  const options = {
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  } as const
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  if (values.help) return () => console.log(usage)
  const [name = 'core', ...rest] = positionals
  // The other process of the bench `tcp`, which that starts itself.
  if (name === 'tcp-receiver') return () => receiveTcp(Number(rest[0]))
  if (name === 'kv-load') return runLoadProcess
  const bench = Object.hasOwn(benches, name) && rest.length === 0 ? benches[name] : undefined
  if (bench === undefined) throw new Error(`There is no bench "${positionals.join(' ')}"`)
  // What is allocated is what the heap grows by without a collection in between.
  if ((name === 'core' || name === 'retained') && globalThis.gc === undefined)
    throw new Error('Run it through "npm run bench", which passes --expose-gc')
  return () => bench(values.json)
}

async function measure<Result>(
  bench: Bench<Result>,
  { header, row }: Table<Result>,
  aimsOf: Aims<Result>,
  json: boolean,
): Promise<void> {
  if (!json) console.log(`${machine()}\n\n${header}`)
  const all: Result[] = []
  await bench((result) => {
    all.push(result)
    console.log(json ? lineOf(result as object) : row(result))
  })
  if (!json) console.log()
  const aims = all.flatMap((result) => aimsOf(result, all))
  process.exitCode = judge(aims, json ? console.error : console.log)
}

async function main(): Promise<void> {
  let run: () => void | Promise<void>
  try {
    run = chosen()
  } catch (error) {
    // Of what Node says of a wrong option only the first sentence is for people here.
    console.error((error as Error).message.split('. ', 1)[0])
    console.error(usage)
    process.exitCode = 2
    return
  }
  await run()
}

try {
  await main()
} catch (error) {
  console.error(`The bench has failed: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
}
