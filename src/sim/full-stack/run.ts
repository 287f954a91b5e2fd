/** Executes and shrinks single runs. */

import { type Reduction, Shrinker } from '../shrinker.ts'
import type { Application } from './application.ts'
import { type CallCounts, Clients } from './clients.ts'
import { type Config, type FaultKind, faultSpecs } from './config.ts'
import { Healing } from './healing.ts'
import { Hosts } from './host.ts'
import { startNemesis } from './nemesis.ts'
import { Operator } from './operator.ts'
import { type Failure, World } from './world.ts'

/** Situations that a large batch of runs must reach. */
export const requiredCoverage: readonly string[] = [
  'backup verified',
  'checksum computed',
  'cluster mismatch reported',
  'conflict truncated',
  'database resumed',
  'fatal: WalError ERR_WAL_CORRUPT',
  'fatal: WalError ERR_WAL_FAILED',
  'fatal: WalError ERR_WAL_FULL',
  'fatal: WipedNodeError ERR_LOG_LOST',
  'forged input from a removed node',
  'idempotency key reused',
  'leader task started',
  'leadership transferred',
  'lost member replaced',
  'membership changed: add',
  'membership changed: promote',
  'membership changed: remove',
  'membership changed: replace',
  'name in use',
  'node learned of its removal',
  'node moved',
  'rejection repeated for a retry',
  'retry after an unknown outcome',
  'separate cluster founded',
  'snapshot installed',
  'torn write dropped',
  'wiped node is a member under its name',
]

export interface RunResult {
  readonly config: Config
  readonly excludedFaults: ReadonlySet<string>
  readonly failure: Failure | null
  readonly hash: number
  readonly simulatedMs: number
  readonly steps: number
  readonly commits: number
  readonly calls: CallCounts
  readonly faults: ReadonlyMap<FaultKind, number>
  readonly coverage: ReadonlyMap<string, number>
  readonly timeline: readonly string[]
  /** The faults that the shrinker may exclude. Those of single messages and file system calls are too many to list. */
  readonly faultNames: readonly string[]
}

/** Runs a fault phase, heals the cluster and checks the results against the model. Never rejects. */
export async function run(
  config: Config,
  app: Application,
  excludedFaults: ReadonlySet<string> = new Set(),
  log: ((line: string) => void) | null = null,
): Promise<RunResult> {
  const world = new World(config, excludedFaults, log)
  const hosts = new Hosts(world, app)
  const clients = new Clients(hosts)
  const operator = new Operator(hosts)
  await world.run(async () => {
    operator.start()
    clients.start()
    startNemesis(hosts, clients)
    await world.sleep(config.faultPhaseMs)
    await new Healing(hosts, operator, clients).run()
    operator.checkRefusals()
    for (const { commands } of hosts.histories) await commands.checkModel()
  })
  for (const { process } of hosts.all) process?.replica.discard()
  const { failure, hash, time, faults, coverage, timeline } = world
  return {
    config,
    excludedFaults,
    failure,
    hash,
    simulatedMs: Math.floor(time.now),
    steps: time.scheduler.steps,
    commits: hosts.histories.reduce((sum, { committed }) => sum + committed, 0),
    calls: clients.counts,
    faults: faults.counts,
    coverage,
    timeline,
    faultNames: faults.injected.filter(
      (name) => faultSpecs[name.split('-', 1)[0] as FaultKind].unit === 'interval',
    ),
  }
}

/** Returns the smallest run found that violates the same invariant. */
export async function shrink(result: RunResult, app: Application, maxRuns = 150): Promise<RunResult> {
  const shrinker = new Shrinker(result, maxRuns, maxRuns * 10_000)
  const candidates = reductions(shrinker)
  for (let next = candidates.next(); next.done !== true;)
    next = candidates.next(await run(next.value.config, app, next.value.excludedFaults))
  return shrinker.best
}

function* reductions(shrinker: Shrinker<RunResult>): Reduction<RunResult> {
  for (let before = -1; before !== shrinker.accepted && shrinker.budgetUsed < 0.6;) {
    before = shrinker.accepted
    yield* shrinker.shortenFaultPhase()
    yield* shrinker.disableFaultKinds()
    yield* shrinker.reduce('clients', 1)
    yield* shrinker.reduce('voters', 1)
  }
  yield* shrinker.excludeFaults()
  yield* shrinker.shortenFaultPhase()
}
