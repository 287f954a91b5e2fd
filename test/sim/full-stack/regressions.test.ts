/** Bugs that the simulator found, each reproduced by a script instead of a seed. */

import { expect, test } from 'vitest'
import { randomConfig } from '../../../src/sim/full-stack/config.ts'
import { builtInApplication } from '../../../src/sim/full-stack/counters.ts'
import { type Host, Hosts, type SimulatedNode } from '../../../src/sim/full-stack/host.ts'
import { Operator } from '../../../src/sim/full-stack/operator.ts'
import { World } from '../../../src/sim/full-stack/world.ts'

interface Scenario {
  readonly hosts: Hosts
  readonly until: (condition: () => boolean) => Promise<void>
  /** Waits until the hosts are running and ready. */
  readonly ready: (...hosts: Host[]) => Promise<void>
}

/** Runs a script on three named founders, without random faults and with all checks of the simulator. */
async function runScript(
  script: (scenario: Scenario, ...founders: [Host, Host, Host]) => Promise<void>,
): Promise<void> {
  const node = { electionTimeoutMs: 300 }
  const config = { ...randomConfig(1, []), isNamed: true, machine: 'sync', node } as const
  const world = new World(config, new Set(), null)
  const hosts = new Hosts(world, builtInApplication(config))
  const until = async (condition: () => boolean): Promise<void> =>
    expect(await world.waitFor(condition, 10_000), String(condition)).toBe(true)
  const ready = (...some: Host[]): Promise<void> =>
    until(() => some.every(({ running }) => running?.node.health() === 'ready'))
  const founders = [1, 2, 3].map((_, __, numbers) => hosts.add(numbers)) as [Host, Host, Host]
  await world.run(async () => {
    for (const host of founders) host.start()
    await ready(...founders)
    await script({ hosts, until, ready }, ...founders)
  })
  expect(world.failure).toBeNull()
}

const nodeOf = ({ running }: Host): SimulatedNode => running?.node as SimulatedNode

function turnOff(host: Host): void {
  host.isOff = true
  host.kill('crash')
}

function turnOn(host: Host): void {
  host.isOff = false
  host.start()
}

test('a node that has moved finds a leader that joined while it was down', () =>
  runScript(async ({ hosts, until, ready }, moved, other) => {
    turnOff(moved)
    const joiner = hosts.add(null)
    joiner.start()
    await ready(joiner)
    await until(() => nodeOf(other).status().confState.voters.length === 4)
    await nodeOf(other).transferLeadership(joiner.name)

    moved.port++
    moved.contacts = [other]
    turnOn(moved)
    await ready(moved)
    await until(() => nodeOf(other).members()[0]?.address === moved.address)
  }))

test('a cluster is recovered from a node that was added after the latest snapshot', () =>
  runScript(async ({ hosts, until, ready }, first, second) => {
    // The log then has a configuration that the added node replays, and that does not include it.
    await nodeOf(first).changeMembership({ remove: second.name as string })
    const joiner = hosts.add(null)
    joiner.start()
    await ready(joiner)
    expect(await new Operator(hosts).recover(joiner)).toBe(true)
    await ready(joiner)
    await until(() => nodeOf(joiner).members().length === 1)
  }))

test('a leader that has joined and restarted admits another node', () =>
  runScript(async ({ hosts, until, ready }, founder) => {
    const leader = hosts.add(null)
    leader.start()
    await until(() => nodeOf(founder).status().confState.voters.length === 4)
    leader.kill('crash')
    await ready(leader)
    await nodeOf(founder).transferLeadership(leader.name)

    const joiner = hosts.add(null)
    joiner.start()
    await ready(joiner)
  }))
