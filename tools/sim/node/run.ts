/** Executes and shrinks single runs. */

import { type Reduction, Shrinker } from '../common/shrinker.ts'
import type { Application } from './application.ts'
import { Clients } from './clients.ts'
import { type Config, type FaultKind, faultSpecs, type LoadKind } from './config.ts'
import { Copies } from './copies.ts'
import { Deployment } from './deployment.ts'
import { Healing } from './healing.ts'
import { Load } from './load.ts'
import { startNemesis } from './nemesis.ts'
import { Operator } from './operator.ts'
import { Orchestrator } from './orchestrator.ts'
import { startCorruption } from './repair.ts'
import { finishUpgrade, startUpgrade } from './upgrade.ts'
import { type CallCounts, type Failure, World } from './world.ts'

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
  readonly exemptions: ReadonlySet<string>
  readonly timeline: readonly string[]
  /**
   * The faults that the shrinker may exclude. Those of single messages and file system calls are too many to
   * list.
   */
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
  const deployment = new Deployment(world, app)
  await world.run(async () => {
    await (config.load === null ? runWithFaults(deployment) : runWithLoad(deployment, config.load))
    for (const { commands } of deployment.histories) await commands.checkModel()
  })
  const { failure, hash, time, faults, coverage, timeline } = world
  return {
    config,
    excludedFaults,
    failure,
    hash,
    simulatedMs: Math.floor(time.now),
    steps: time.scheduler.steps,
    commits: deployment.histories.reduce((sum, { commits }) => sum + commits, 0),
    calls: world.calls,
    faults: faults.counts,
    coverage,
    exemptions: world.exemptions,
    timeline,
    faultNames: faults.injected.filter(
      (name) => faultSpecs[name.split('-', 1)[0] as FaultKind].unit === 'interval',
    ),
  }
}

async function runWithFaults(deployment: Deployment): Promise<void> {
  const { world } = deployment
  const clients = new Clients(deployment)
  const operator = new Operator(deployment)
  const copies = new Copies(deployment)
  const orchestrator = new Orchestrator(deployment, operator)
  operator.start()
  if (!world.config.disturbsFormation) await awaitFormation(deployment)
  world.faultsEndAt = world.time.now + world.config.faultPhaseMs
  orchestrator.start()
  copies.start()
  clients.start()
  startCorruption(deployment)
  startNemesis(deployment, clients)
  startUpgrade(deployment, clients)
  await awaitEndOfFaults(world)
  await copies.stop()
  finishUpgrade(deployment)
  await new Healing(deployment, operator, orchestrator, clients).run()
  operator.checkRefusals()
  operator.voters.checkCounts()
}

/**
 * Permanent conditions such as `slowSnapshot` may delay the formation for any time. Only the healing requires
 * it.
 */
async function awaitFormation(deployment: Deployment): Promise<void> {
  const { world, all } = deployment
  world.faults.isSuspended = true
  // With `slowApply`, some members may lag for as long as the others write.
  const isFormed = (): boolean =>
    all.every(({ running }) => running !== null && running.node.leader !== null) &&
    deployment.running.some(({ node }) => node.health() === 'ready')
  await world.waitFor(isFormed)
  world.note('random faults begin')
  world.faults.isSuspended = false
}

/**
 * Records whether calls succeed meanwhile. The earliest ones may precede every fault, so the second half is
 * also recorded.
 */
async function awaitEndOfFaults(world: World): Promise<void> {
  const { calls, config } = world
  await world.sleep(config.faultPhaseMs / 2)
  const inFirstHalf = calls.succeeded
  await world.sleep(config.faultPhaseMs / 2)
  if (calls.succeeded > 0) world.cover('calls succeeded during the faults')
  if (calls.succeeded > inFirstHalf) world.cover('calls succeeded in the second half of the faults')
}

function runWithLoad(deployment: Deployment, kind: LoadKind): Promise<void> {
  new Operator(deployment).start()
  return new Load(deployment, new Clients(deployment)).run(kind)
}

/** Returns the smallest run found that violates the same invariant. */
export async function shrink(result: RunResult, app: Application): Promise<RunResult> {
  const maxRuns = 150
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
