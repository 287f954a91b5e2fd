/**
 * Runs the code of members also in clients, which are not members. They pause, crash, close and lose their
 * connections while the members that serve them suffer all the other faults.
 */

import { type Client, startClient } from '../../../../src/client/client.ts'
import { isTemporary, OutcomeUnknownError, RefusedError } from '../../../../src/common/api/errors.ts'
import type { Log } from '../../../../src/common/diagnostics/logger.ts'
import type { MachineClient } from '../../../../src/machines/api/client.ts'
import { defineMachine, type Machine, type Machines } from '../../../../src/machines/api/definition.ts'
import type { Rng } from '../../common/env/rng.ts'
import type { CommandLog } from '../command-log.ts'
import { afterStopTimeout } from '../grace-period.ts'
import { toRandom, type World } from '../world.ts'
import { ClientNetwork, type Server } from './client-network.ts'
import type { MemberProcess, ServingProcess, SimulatedMember } from './simulated-machines.ts'

/** Situations that a large batch of runs must reach. */
export const clientCoverage: readonly string[] = [
  'client continued on another member',
  'client moved to the leader',
  'client repeated a command whose response was lost',
  'retry skipped by its session without its key',
  'run finished during a stop',
]

interface Marks {
  total: number
  /** The ids of the latest commands. */
  recent: number[]
}

type MarksMachine = Machine<
  MachineClient<{ mark(context: never, id: number): Marks; total(context: never): number }>
>

/** Shows a client which of its commands were applied, and how often. */
export function marks(): MarksMachine {
  return defineMachine({
    state: (): Marks => ({ total: 0, recent: [] }),
    commands: {
      mark({ state }, id: number): Marks {
        state.recent = [...state.recent.slice(-15), id]
        return { total: ++state.total, recent: state.recent }
      },
    },
    queries: { total: ({ state }) => state.total },
  })
}

type WithMarks = Machines & { readonly marks: MarksMachine }
type Code<M extends Machines> = (member: SimulatedMember<M>, process: MemberProcess) => Promise<unknown>

const clientsPerCluster = 2
const serversOf = new WeakMap<CommandLog, Map<string, Server>>()

/**
 * Lets clients use a member. The first member of a cluster that becomes ready also starts the clients of that
 * cluster.
 */
export async function serveClients<M extends WithMarks>(
  machines: M,
  code: Code<M>,
  { signal, sleep }: Pick<SimulatedMember<M>, 'signal' | 'sleep'>,
  { world, clock, rng, cluster, serving }: ServingProcess,
): Promise<void> {
  while (!signal.aborted && serving.node.health() !== 'ready') await sleep(100)
  if (signal.aborted) return
  const commands = cluster()
  const isFirst = !serversOf.has(commands)
  const servers = serversOf.get(commands) ?? new Map<string, Server>()
  const { name } = serving.node
  const address = serving.node.members().find((member) => member.name === name)?.address ?? name
  serversOf.set(commands, servers.set(address, { member: serving, clock }))
  const restart = async (clientRng: Rng): Promise<void> => {
    while (world.faults.isActive) await runClient(machines, code, world, clientRng, commands)
  }
  if (isFirst) for (let i = 0; i < clientsPerCluster; i++) world.spawn(restart(rng.fork('remote client', i)))
}

/** Runs one process of a client, until it has closed or crashed. */
async function runClient<M extends WithMarks>(
  machines: M,
  code: Code<M>,
  world: World,
  rng: Rng,
  commands: CommandLog,
): Promise<void> {
  const { time, faults } = world
  const clock = time.createClock()
  clock.setRate(1 + (faults.rate('skew') * rng.between(-100, 100)) / 10_000)
  // Nothing may depend on the wall clock of a client.
  clock.wallOffsetMs = rng.between(-1e9, 1e9)
  const network = new ClientNetwork(time, clock, () => serversOf.get(commands) as Map<string, Server>)
  let stalledUntil = 0
  const breakOneIn = rng.pick([200, 5000])
  const sent = new Set<string>()
  network.route = (message, direction) => {
    const [header = '', value = ''] = message.split('\n')
    if (direction === 'request' && value.includes('"mark"') && header.includes('requestId')) {
      if (sent.has(value)) world.cover('client repeated a command whose response was lost')
      sent.add(value)
    }
    if (faults.isActive && rng.below(breakOneIn) === 0) return rng.pick(['cut', 'reset'] as const)
    // The loss of a result is the hardest case for a retry.
    if (faults.isActive && value.includes('"recent"') && rng.below(6) === 0) return 'reset'
    return Math.max(0, stalledUntil - time.now) + rng.exponential(2)
  }
  const log: Log = (_, message) => {
    world.log(() => `client: ${message}`)
    if (message.startsWith('moved from the member')) world.cover('client moved to the leader')
    return true
  }
  const options = {
    name: 'client',
    machines,
    transport: network,
    clock,
    random: toRandom(rng),
    log,
    timeoutMs: 5000,
  }
  let client: Client<M>
  try {
    client = await startClient(options)
  } catch (error) {
    if (error instanceof RefusedError) return
    throw error
  }
  world.cover('client connected')

  const controller = new AbortController()
  const { signal } = controller
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => clock.setTimer(ms, resolve))
  const member = { machines: client.machines, signal, sleep, random: rng }
  const stall = (ms: number): void => void (stalledUntil = time.now + ms)
  let endsAt = time.now + rng.between(1000, 30_000)
  const pause = (ms: number): void => {
    if (!signal.aborted) clock.pause(ms)
  }
  const close = (): void => void (endsAt = time.now)
  const process = { world, clock, rng, cluster: () => commands, stall, client: { pause, close } }
  const run = (task: Promise<unknown>): void =>
    world.spawn(
      task.catch((error: unknown) => {
        if (!signal.aborted) throw error
      }),
    )
  if (faults.isActive)
    for (const task of [code(member, process), mark(member, world), mark(member, world)]) run(task)
  // A burst of commands makes the client move to the leader, while the other tasks check its guarantees.
  if (faults.isActive && rng.below(2) === 0) {
    const burst = Array.from({ length: 24 }, () => client.machines.marks.mark(world.nextCommandId++))
    void Promise.allSettled(burst)
  }

  for (let previous = client.member; faults.isActive && time.now < endsAt; await world.sleep(50)) {
    if (rng.below(200) === 0) clock.pause(rng.pick([100, 1500, 3000]))
    if (client.member !== null && client.member !== previous)
      world.cover('client continued on another member')
    previous = client.member ?? previous
  }
  // A client that is paused at the end of the faults would disturb the checks that follow.
  if (rng.below(3) === 0 || clock.isBlocked) return clock.crash()
  controller.abort()
  let isClosed = false
  const timeoutMs = faults.isActive ? 1500 : 300
  afterStopTimeout(clock, timeoutMs, () => {
    if (!isClosed) world.violated('RequestCompletion', `a client did not close within ${timeoutMs} ms`)
  })
  world.spawn(client.close({ timeoutMs }).then(() => (isClosed = true)))
  if (!(await world.waitFor(() => isClosed))) world.violated('RequestCompletion', 'a client did not close')
  clock.crash()
}

async function mark(
  { machines, signal, sleep, random }: SimulatedMember<{ marks: MarksMachine }>,
  world: World,
): Promise<void> {
  const refused = new Set<number>()
  let seen = 0
  for (; !signal.aborted; await sleep(random.between(1, 400))) {
    const id = world.nextCommandId++
    const timeoutMs = random.pick([random.between(1, 100), 2500, 5000])
    // The low limits of a run evict the key, the result or both before the client repeats the call.
    const idempotencyKey = random.pick([undefined, `mark-${id}`])
    try {
      const local = await machines.marks.with({ signal, consistency: 'local' }).total()
      if (local < seen) world.violated('ReadYourWrites', `a client read the total ${local} after ${seen}`)
      seen = local
      const { total, recent } = await machines.marks.with({ signal, timeoutMs, idempotencyKey }).mark(id)
      if (recent.at(-1) !== id || total <= seen)
        world.violated('Linearizability', `a client received the result of another command than #${id}`)
      if (new Set(recent).size < recent.length)
        world.violated('AtMostOnce', `a command of a client was applied twice: ${recent.join()}`)
      if (recent.some((other) => refused.has(other)))
        world.violated('RefusedNeverApplied', `a refused command of a client was applied: ${recent.join()}`)
      seen = total
    } catch (error) {
      if (!isTemporary(error)) throw error
      if (!(error instanceof OutcomeUnknownError)) refused.add(id)
    }
  }
}
