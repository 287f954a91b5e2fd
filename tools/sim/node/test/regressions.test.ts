/** Bugs that the simulator found, each reproduced by a script instead of a seed. */

import { expect, test, vi } from 'vitest'
import type { ClusterTransportHandler } from '../../../../src/transport/cluster-transport.ts'
import { Clients } from '../clients.ts'
import type { Computer, RunningProcess } from '../computer.ts'
import { hasOnlyHarmlessFaults, type MachineKind, randomConfig } from '../config.ts'
import { builtInApplication } from '../counters.ts'
import { Deployment } from '../deployment.ts'
import { Healing } from '../healing.ts'
import { Operator } from '../operator.ts'
import { Orchestrator } from '../orchestrator.ts'
import type { Process, SimulatedNode } from '../process.ts'
import { VoterChecks } from '../voters.ts'
import { World } from '../world.ts'

interface Scenario {
  readonly deployment: Deployment
  readonly until: (condition: () => boolean) => Promise<void>
  /** Waits until the computers are running and ready. */
  readonly ready: (...computers: Computer[]) => Promise<void>
}

/**
 * Runs a script on three named initial members, without random faults and with all checks of the simulator.
 */
async function runScript(
  script: (scenario: Scenario, ...initialMembers: [Computer, Computer, Computer]) => Promise<void>,
  machine: MachineKind = 'sync',
): Promise<void> {
  const node = { electionTimeoutMs: 300, timeoutMs: 10_000, autopilot: false } as const
  const config = { ...randomConfig(1, []), isNamed: true, machine, node } as const
  const world = new World(config, new Set(), null)
  const deployment = new Deployment(world, builtInApplication(config))
  const until = async (condition: () => boolean): Promise<void> =>
    expect(await world.waitFor(condition, 10_000), String(condition)).toBe(true)
  const ready = (...some: Computer[]): Promise<void> =>
    until(() => some.every(({ running }) => running?.node.health() === 'ready'))
  const initialMembers = [1, 2, 3].map((_, __, numbers) => deployment.add(numbers)) as [
    Computer,
    Computer,
    Computer,
  ]
  await world.run(async () => {
    for (const computer of initialMembers) computer.start()
    await ready(...initialMembers)
    await script({ deployment, until, ready }, ...initialMembers)
  })
  expect(world.failure).toBeNull()
}

const nodeOf = ({ running }: Computer): SimulatedNode => running?.node as SimulatedNode

function turnOff(computer: Computer): void {
  computer.isOff = true
  computer.kill('crash')
}

function turnOn(computer: Computer): void {
  computer.isOff = false
  computer.start()
}

test('a node that has moved finds a leader that joined while it was down', () =>
  runScript(async ({ deployment, until, ready }, moved, other) => {
    turnOff(moved)
    const joiner = deployment.add(null)
    joiner.start()
    await ready(joiner)
    await nodeOf(other).changeMembership({ promote: joiner.name as string })
    await nodeOf(other).transferLeadership(joiner.name)

    moved.port++
    moved.contacts = [other]
    turnOn(moved)
    await ready(moved)
    await until(() => nodeOf(other).members()[0]?.address === moved.address)
  }))

test('a node whose response to its join is lost starts although it has been promoted since', () =>
  runScript(async ({ deployment, until, ready }, first) => {
    const joiner = deployment.add(null)
    joiner.start()
    const { transport } = joiner.process as Process
    const request = transport.request.bind(transport)
    transport.request = async (...join) => {
      transport.request = request
      await request(...join)
      await until(() => nodeOf(first).members().length === 4)
      await nodeOf(first).changeMembership({ promote: joiner.name as string })
      throw new Error('the connection was reset')
    }
    await ready(joiner)
  }))

test('a cluster is recovered from a node that was added after the latest snapshot', () =>
  runScript(async ({ deployment, until, ready }, first, second) => {
    // The log then has a configuration that the added node replays, and that does not include it.
    await nodeOf(first).changeMembership({ remove: second.name as string })
    const joiner = deployment.add(null)
    joiner.start()
    await ready(joiner)
    expect(await new Operator(deployment).recover(joiner)).toBe(true)
    await ready(joiner)
    await until(() => nodeOf(joiner).members().length === 1)
  }))

test('a leader that has joined and restarted admits another node', () =>
  runScript(async ({ deployment, ready }, initialMember) => {
    const leader = deployment.add(null)
    leader.start()
    await ready(leader)
    await nodeOf(initialMember).changeMembership({ promote: leader.name as string })
    leader.kill('crash')
    await ready(leader)
    await nodeOf(initialMember).transferLeadership(leader.name)

    const joiner = deployment.add(null)
    joiner.start()
    await ready(joiner)
  }))

test('the checkers follow a node whose database is ahead of its stored commit index while it starts', () =>
  runScript(async ({ deployment, ready }, first, second, third) => {
    turnOff(second)
    turnOff(third)
    expect(await new Operator(deployment).recover(first)).toBe(true)
    await ready(first)
    for (let i = 0; i < 5; i++) {
      await nodeOf(first).sessions.open()
      // The node takes part while `start` waits for its unreachable peers to describe their cluster.
      first.kill('crash')
      await ready(first)
    }
  }, 'disk'))

test('a voter that has left accounts for the lower number of voters after its computer has a new id', () =>
  runScript(async ({ deployment, ready }, leaver, other) => {
    const checks = new VoterChecks(deployment)
    // The checker compares each configuration change with the previous one.
    const learner = deployment.add(null)
    learner.start()
    await ready(learner)
    leaver.isOff = true
    await checks.leave(leaver.running as RunningProcess, 5_000)
    turnOff(leaver)
    leaver.leaveHistory()
    leaver.disk.wipe()
    // Under the same name, the node would turn the eviction into a removal, which the checker accepts too.
    leaver.name = 'renamed'
    leaver.contacts = [other]
    turnOn(leaver)
    await ready(leaver)
    checks.checkCounts()
  }))

/** Starts a call that takes `settle` to finish, and pauses its process just after the call's timeout. */
async function pauseAfterTimeout(
  { until }: Scenario,
  { running }: Computer,
  settle: (resolve: () => void) => void,
): Promise<void> {
  const member = running as Process
  let isSettled = false
  void member
    .call('call()', 300, () => new Promise<void>(settle))
    .then(
      () => (isSettled = true),
      () => undefined,
    )
  member.clock.setTimer(305, () => member.clock.pause(1_200))
  await until(() => isSettled)
}

test('a call may settle just after a pause that began after its timeout', () =>
  runScript((scenario, first) => {
    const { clock } = first.running as Process
    return pauseAfterTimeout(scenario, first, (resolve) => clock.setTimer(320, () => clock.defer(resolve)))
  }))

test('a call that never settles is reported despite a pause', async () => {
  const run = runScript((scenario, first) => pauseAfterTimeout(scenario, first, () => undefined))
  await expect(run).rejects.toMatchObject({ actual: { invariant: 'RequestCompletion' } })
})

test('the simulated transport fails a request whose signal is already aborted', () =>
  runScript(async ({ deployment, until }, first, second) => {
    deployment.wire.filters.set(second.number, 'request')
    const { transport } = first.process as Process
    const errors: unknown[] = []
    for (let i = 0; i < 20; i++)
      transport
        .request(nodeOf(second).id, Uint8Array.of(0), AbortSignal.abort())
        .catch((error: unknown) => errors.push(error))
    await until(() => errors.length === 20)
  }))

test('restoring corrupt files does not change a segment that has been replaced since its damage', () =>
  runScript(({ deployment }, first) => {
    const { disk } = first
    const { files } = disk
    const read = (path: string): Uint8Array => files.callSync({ op: 'readFile', path }) as Uint8Array
    turnOff(first)
    const before = new Map(files.paths().map((path) => [path, read(path)]))
    disk.corruptLog(deployment.world.rng.fork('damage'))
    expect(disk.isCorrupt).toBe(true)

    // After a crash, the WAL replaces a segment that the manifest does not list yet, under the same name.
    const path = files.paths().find((one) => read(one).join() !== before.get(one)?.join()) as string
    // Every bit differs from the old file, so the damaged position has the value that the flip gave it.
    const bytes = (before.get(path) as Uint8Array).map((byte) => ~byte)
    const file = files.callSync({ op: 'open', path: `${path}.new`, mode: 'create' }) as number
    files.callSync({ op: 'write', file, position: 0, bytes })
    files.callSync({ op: 'rename', from: `${path}.new`, to: path })
    const { isCorrupt } = disk

    disk.restoreFiles()
    expect(read(path)).toEqual(bytes)
    expect(isCorrupt).toBe(false)
    return Promise.resolve()
  }))

test('availability is required despite replayed messages, unless they delay an ordered link', () => {
  const config = randomConfig(1, ['replay', 'scale'])
  expect(hasOnlyHarmlessFaults({ ...config, fifo: false })).toBe(true)
  expect(hasOnlyHarmlessFaults({ ...config, fifo: true })).toBe(false)
})

test('a packet of a busy process arrives after the time at which that process has sent it', () =>
  runScript(async ({ deployment }, first, second) => {
    const { clock, transport } = first.process as Process
    const handler = (second.process as Process).transport.handler as ClusterTransportHandler
    const describe = vi.spyOn(handler, 'describe')
    clock.advance(200)
    const response = transport.discover(second.address, undefined, true)
    await deployment.world.sleep(199)
    expect(describe).not.toHaveBeenCalledWith(first.address)
    await response
    expect(describe).toHaveBeenCalledWith(first.address)
  }))

test('the healing ends a split, and the recovered cluster resumes', () =>
  runScript(async ({ deployment, until, ready }, first, second, recovered) => {
    const operator = new Operator(deployment)
    const clients = new Clients(deployment)
    for (const computer of [first, second]) turnOff(computer)
    expect(await operator.recover(recovered)).toBe(true)
    await ready(recovered)
    clients.start()
    for (const computer of [first, second]) turnOn(computer)
    await until(() => nodeOf(recovered).health() === 'split')
    await deployment.world.sleep(1000)
    await new Healing(deployment, operator, new Orchestrator(deployment, operator), clients).run()
    expect(deployment.world.exemptions).toContain('mistake: split ended by the operator')
  }, 'machines'))
