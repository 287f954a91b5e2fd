/**
 * The built-in application of machines. Members and clients watch, take a lock and run a job, and check what
 * they observe.
 */

import { isTemporary } from '../../../../src/common/api/errors.ts'
import { defineMachine } from '../../../../src/machines/api/definition.ts'
import { PositionError } from '../../../../src/machines/api/errors.ts'
import { locks } from '../../../../src/machines/built-in/locks/locks.ts'
import { map } from '../../../../src/machines/built-in/map/map.ts'
import { sequenceOf } from '../../../../src/machines/watch/history.ts'
import { mix, Rng } from '../../common/env/rng.ts'
import type { Application } from '../application.ts'
import type { World } from '../world.ts'
import { electionCoverage, runElection } from './elections.ts'
import { fenceCoverage, guarded } from './fences.ts'
import { followMap } from './followers.ts'
import { checkJobResumes, jobMachines, runJob } from './jobs.ts'
import { callLedger, ledger, ledgerVersions } from './ledger.ts'
import { lockCoverage, takeLocks } from './locks.ts'
import { mapCoverage } from './map-checks.ts'
import { quotaCoverage } from './quota.ts'
import { registerKeys } from './registrations.ts'
import { marks, serveClients } from './remote-clients.ts'
import { semaphoreCoverage, takeSemaphores } from './semaphores.ts'
import {
  type MemberProcess,
  type OnNodeStarted,
  SimulatedMachines,
  type SimulatedMember,
  workloadClients,
} from './simulated-machines.ts'

/** Situations that a large batch of runs must reach. */
export const machineCoverage: readonly string[] = [
  'effect of another release applied',
  'retry applied after an exception',
  'job followed wrong clocks and their correction',
  ...lockCoverage,
  ...semaphoreCoverage,
  ...electionCoverage,
  ...fenceCoverage,
  ...mapCoverage,
  ...quotaCoverage,
  'schedule changed',
  'slot failed',
  'slot repeated',
  'slot skipped',
  'stale effect after the expiry of a session',
  'watcher fell behind the history',
  'watcher resumed from another member',
]

function createMachines(maxBytes: number) {
  return {
    /** Each event names the hash of all earlier ones, so that a watcher can tell that it has missed none. */
    chain: defineMachine({
      state: () => ({ hash: 0, count: 0 }),
      eventKey: (_event: { previous: number; hash: number }) => '',
      history: { maxBytes },
      commands: {
        append({ state, emit }, value: number) {
          const previous = state.hash
          state.hash = mix(previous, value)
          emit({ previous, hash: state.hash })
          return ++state.count
        },
      },
      queries: { head: ({ state, position }) => ({ hash: state.hash, position }) },
    }),
    values: map<number>({ history: { maxBytes: 250 } }),
    ledger: ledger('previous'),
    locks: locks(),
    guarded: guarded(),
    marks: marks(),
    ...jobMachines(),
  }
}

type Member = SimulatedMember<ReturnType<typeof createMachines>>

export function machinesApplication(seed: number): Application {
  const { values, ...previous } = createMachines([500, 2000, 7500][seed % 3] as number)
  const next = { ...previous, ledger: ledger('next', ledgerVersions(seed)), values }
  const onNodeStarted: OnNodeStarted = (member, process) =>
    Promise.all([run(member as Member, process), serveClients({ ...previous, values }, run, member, process)])
  return {
    stateMachine: () => new SimulatedMachines(next, onNodeStarted),
    previous: () => new SimulatedMachines(previous),
    state: (machine) => (machine as SimulatedMachines).replicatedData(),
    async workload(client) {
      const { random } = client
      const machines = workloadClients(next, client)
      const key = `key-${random.between(0, 2)}`
      const choice = random.between(0, 8)
      if (choice === 0) await machines.values.get(key)
      else if (choice === 1)
        await machines.values.set(key, random.between(0, 99), { ttlMs: random.between(1, 2000) })
      else if (choice === 8) await machines.values.increment(key, random.between(-5, 5))
      else if (choice > 4) await callLedger(machines.ledger, random)
      else await machines.chain.append(random.between(0, 2 ** 30))
    },
    checkRecovery: checkJobResumes,
  }
}

const lockWorkloads = { locks: takeLocks, semaphores: takeSemaphores, election: runElection }

/** One use of locks for each run keeps the runs short. */
export function lockWorkloadOf(seed: number): keyof typeof lockWorkloads {
  const rng = new Rng(seed).fork('run').fork('use of locks')
  return rng.pick(['locks', 'locks', 'semaphores', 'election'] as const)
}

/** The code of each member and each client. */
function run(member: Member, process: MemberProcess): Promise<unknown> {
  const { rng } = process.world
  // Members start earlier and have shorter round trips, so a client that competes with them rarely gets a
  // lease.
  const isLeftToClients = rng.fork('leases of clients').below(2) === 0
  const useLocks = lockWorkloads[lockWorkloadOf(process.world.config.seed)]
  const leases = isLeftToClients && process.client === undefined ? [] : [useLocks, runJob]
  // A client with a watcher does not move to the leader, so some clients start their watchers late.
  const watchesLate = process.client !== undefined && process.rng.below(2) === 0
  const watchers = [watchFromStart, watch, followMap].map(async (task) => {
    if (watchesLate) await member.sleep(3000)
    if (!member.signal.aborted) await task(member, process)
  })
  return Promise.all([...watchers, ...[registerKeys, ...leases].map((task) => task(member, process))])
}

interface Cursor {
  readonly position: string
  readonly hash: number
  readonly cluster: object
}

/** The latest position that any member has reached, in whichever cluster. */
const latestCursors = new WeakMap<World, Cursor>()

async function watch(
  { machines, signal, sleep, random }: Member,
  { world, cluster }: MemberProcess,
): Promise<void> {
  let cursor = latestCursors.get(world)
  let isBorrowed = cursor !== undefined
  while (!signal.aborted)
    try {
      cursor ??= { ...(await machines.chain.with({ signal }).head()), cluster: cluster() }
      for await (const { event, position } of machines.chain.watch({ after: cursor.position, signal })) {
        if (event.previous !== cursor.hash)
          world.violated(
            'GapFreeWatch',
            `a watcher received the event ${position} directly after ${cursor.position}`,
          )
        if (isBorrowed) world.cover('watcher resumed from another member')
        isBorrowed = false
        cursor = { position, hash: event.hash, cluster: cluster() }
        latestCursors.set(world, cursor)
        if (random.between(0, 9) === 0) await sleep(random.between(0, 800))
        if (random.between(0, 9) === 0) break
      }
      await sleep(random.between(1, 300))
      isBorrowed = latestCursors.get(world) !== cursor
      cursor = latestCursors.get(world)
    } catch (error) {
      if (error instanceof PositionError) {
        if (error.reason === 'expired') world.cover('watcher fell behind the history')
        else if (cursor?.cluster === cluster())
          world.violated('GapFreeWatch', `a valid position was refused: ${error.message}`)
        cursor = undefined
      } else if (!isTemporary(error)) throw error
      await sleep(100)
    }
}

/**
 * A watcher without a position must not miss the next command of its process. The stream may begin with
 * slightly earlier events, but with none that the process has read itself.
 */
async function watchFromStart(
  { machines, signal, random }: Member,
  { world, cluster }: MemberProcess,
): Promise<void> {
  let events: ReturnType<typeof machines.chain.watch> | undefined
  try {
    let seen: Cursor | undefined
    if (random.between(0, 1) === 0)
      seen = { ...(await machines.chain.with({ signal }).head()), cluster: cluster() }
    events = machines.chain.watch({ signal })
    const own = random.between(0, 1) === 0 ? machines.chain.append(0) : Infinity
    const [first, ownSequence] = await Promise.all([events.next(), own])
    if (first.done === true) return
    const { position } = first.value
    const sequence = sequenceOf(position) as number
    if (seen?.cluster === cluster() && sequence <= (sequenceOf(seen.position) as number))
      world.violated(
        'GapFreeWatch',
        `a new watcher received ${position}, although ${seen.position} preceded its start`,
      )
    if (sequence > ownSequence)
      world.violated(
        'GapFreeWatch',
        `a new watcher began at ${position}, and missed its member's event ${ownSequence}`,
      )
  } catch (error) {
    if (!(error instanceof PositionError) && !isTemporary(error)) throw error
  } finally {
    await events?.return?.()
  }
}
