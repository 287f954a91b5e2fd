/** `npm run bench:peers`: quorate beside other implementations of Raft. See options.ts. */

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { NotRun } from '../../test/support/compile.ts'
import { lineOf, machine } from '../machine.ts'
import { judge } from '../verdict.ts'
import { aimsOf } from './aims.ts'
import { PeerError } from './answers.ts'
import { chartOf, readResults } from './chart.ts'
import { type Contender, type Implementation, implementations } from './contenders.ts'
import { helpText, readOptions, type Run } from './options.ts'
import { type PeerResult, resultsOf } from './result.ts'
import { peerRow, peersHeader } from './tables.ts'
import { effort, type PeerLoad, quickEffort, takeTurns, type Turns } from './turns.ts'

/** Groups of three and of five take their turns together, since they are compared with each other too. */
const rounds: readonly (readonly PeerLoad[])[] = [1, 16, 64, 256, 1024].map((outstanding) =>
  [3, 5].map((nodes) => ({ nodes, outstanding, payloadBytes: 100 })),
)

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<0 | 1 | 2> {
  const request = readOptions(args)
  if (request.kind === 'help') {
    for (const line of helpText) console.log(line)
    return 0
  }
  if (request.kind === 'error') return fail(request.message, 2)
  if (request.kind === 'chart') return draw(request.file)
  const cores = await compareCores(request)
  const others = request.isCoresOnly
    ? []
    : ['wal', 'codec', 'kv'].map((name) => compare(name, request.isJson))
  return others.includes(1) ? 1 : cores
}

/** The log, the codec and the service are benchmarks by themselves, with peers of their own. */
function compare(name: string, isJson: boolean): 0 | 1 {
  console.error(`\nnpm run bench -- ${name}`)
  const args = ['tools/bench.mjs', name, ...(isJson ? ['--json'] : [])]
  return spawnSync(process.execPath, args, { stdio: 'inherit' }).status === 0 ? 0 : 1
}

async function compareCores(request: Run): Promise<0 | 1 | 2> {
  const contenders: Contender[] = []
  let others = 0
  for (const one of implementations(dirname(fileURLToPath(import.meta.url)))) {
    const prepared = await prepare(one)
    contenders.push(...prepared)
    if (one.name !== 'quorate') others += prepared.length
  }
  if (others === 0) return fail('nothing to compare with: see above what each needs', 2)
  try {
    return await measure(contenders, request)
  } catch (error) {
    if (error instanceof PeerError) return fail(error.message, 1)
    throw error
  }
}

function draw(file: string): 0 | 2 {
  try {
    process.stdout.write(chartOf(readResults(readFileSync(file, 'utf8'))))
    return 0
  } catch (error) {
    return fail(error instanceof Error ? error.message : String(error), 2)
  }
}

/** What is said meanwhile goes to the other stream, so that the results are alone in theirs. */
async function prepare(one: Implementation): Promise<readonly Contender[]> {
  try {
    return await one.prepare((line) => {
      console.error(`  ${line.trim()}`)
    })
  } catch (error) {
    if (!(error instanceof NotRun)) throw error
    console.error(`not run  ${one.name}: ${error.message}`)
    return []
  }
}

async function measure(contenders: readonly Contender[], { isQuick, isJson }: Run): Promise<0 | 1> {
  const all: PeerResult[] = []
  let ofThree: readonly Turns[] = []
  await takeTurns(contenders, rounds, isQuick ? quickEffort : effort, (load, turns) => {
    const isFirst = all.length === 0
    const results = resultsOf(load, turns, ofThree)
    ofThree = load.nodes === 3 ? turns : []
    all.push(...results)
    if (isJson) for (const result of results) console.log(lineOf(result))
    else {
      if (isFirst) {
        console.log(`${machine()}, ${new Date().toISOString().slice(0, 10)}`)
        for (const { name, version, runtime } of turns) console.log(`  ${name} ${version} (${runtime})`)
        console.log(`\n${peersHeader}`)
      }
      console.log(`${results.map(peerRow).join('\n')}\n`)
    }
  })
  return judge(aimsOf(all), isJson ? console.error : console.log)
}

function fail<Code extends 1 | 2>(message: string, code: Code): Code {
  console.error(`error: ${message}`)
  return code
}
