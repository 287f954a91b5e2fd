import { describe, expect } from 'vitest'
import type { SnapshotView } from '../../src/node/api/state-machine.ts'
import { deferred } from '../../src/node/util/async.ts'
import { DiskMachine } from '../support/disk-machine.ts'
import { ListMachine } from '../support/driver-cluster.ts'
import { type HostCluster, type HostOptions, hostTest, type TestHost } from '../support/host-cluster.ts'
import { VersionedMachine } from '../support/versioned-machine.ts'

const at = (version: number): HostOptions => ({ version, stateMachine: () => new VersionedMachine(version) })

async function restart(cluster: HostCluster, name: string, options: HostOptions): Promise<TestHost> {
  cluster.crash(name)
  const host = await cluster.start(name, options)
  await cluster.until(() => host.health() === 'ready')
  return host
}

/** Returns the state of a group, and checks that it has three equal replicas. */
async function stateOf(cluster: HostCluster, group: string): Promise<unknown> {
  const [first, ...others] = await Promise.all(
    cluster.hosts.map(async (host) => (await host.group(group)).read(null)),
  )
  expect(others).toEqual([first, first])
  return first
}

describe('an upgrade of hosts', () => {
  hostTest('reaches quiesced groups and those created meanwhile', async (cluster) => {
    cluster.options = at(1)
    await cluster.bootstrap(['idle'])
    const a = await restart(cluster, 'a', at(2))
    await restart(cluster, 'b', at(2))
    cluster.crash('c')
    await a.createGroup('new')
    await expect((await a.group('new')).propose('v2')).rejects.toMatchObject({ reason: 'version-not-active' })
    await restart(cluster, 'c', at(1))
    expect(await stateOf(cluster, 'new')).toEqual([])

    await restart(cluster, 'c', at(2))
    const replicas = [...cluster.replicas('idle'), ...cluster.replicas('new')]
    await cluster.until(() => replicas.every((node) => node.status().version === 2))
    await cluster.quiesced()
    expect(await stateOf(cluster, 'idle')).toEqual(['migrated to 2'])
    await expect(restart(cluster, 'c', at(1))).rejects.toMatchObject({ code: 'ERR_APP_VERSION' })

    await a.createGroup('later')
    expect(await (await a.group('later')).propose('v2')).toMatchObject({ result: 2 })
  })

  hostTest('is held back for all groups until `activateVersion`', async (cluster) => {
    cluster.options = { ...at(2), holdVersion: 1 }
    const [, b] = await cluster.bootstrap(['idle', 'used'])
    await restart(cluster, 'a', at(1))
    await restart(cluster, 'a', at(2))
    await cluster.quiesced()
    expect(await b.activateVersion()).toBe(2)
    expect(await (await b.group('used')).propose('v2')).toMatchObject({ result: 2 })
    await cluster.until(() => cluster.replicas('idle').every((node) => node.status().version === 2))
  })

  hostTest('refuses a backup or a state machine of a later version', async (cluster) => {
    const other = await cluster.start('other', { ...at(2), members: undefined })
    await other.createGroup('g')
    const backup = (await other.group('g')).backup()
    const a = await cluster.start('a', { ...at(2), members: undefined, holdVersion: 1 })
    await expect(a.createGroup('g', { backup })).rejects.toMatchObject({ code: 'ERR_APP_VERSION' })
    const b = await cluster.start('b', { ...at(2), members: undefined, version: undefined })
    await b.createGroup('g')
    await expect(b.group('g')).rejects.toThrow(/version.*state machine of group g/)
  })
})

describe('hosts with different initial states', () => {
  for (const down of [null, 'a', 'c'])
    hostTest(`create a group from one of them, with host ${down ?? 'none'} down`, async (cluster) => {
      let count = 0
      cluster.options = { stateMachine: () => Object.assign(new ListMachine(), { items: [count++] }) }
      const [, b] = await cluster.bootstrap()
      if (down !== null) cluster.crash(down)
      await b.createGroup('g', { hosts: ['a', 'b', 'c'] })
      const group = await b.group('g')
      const [initial] = (await group.read(null)) as unknown[]
      await group.propose('x')
      if (down !== null) await restart(cluster, down, {})
      expect(await stateOf(cluster, 'g')).toEqual([initial, 'x'])
      await restart(cluster, 'b', {})
      expect(await stateOf(cluster, 'g')).toEqual([initial, 'x'])
    })

  hostTest('restore a database only after the view of its initial state is released', async (cluster) => {
    const gate = deferred<null>()
    const machines: SlowToSerialize[] = []
    class SlowToSerialize extends DiskMachine {
      openViews = 0
      takeView(): SnapshotView {
        const bytes = super.snapshot()
        const isFirstLeader = cluster.leader('g') !== undefined && (machines[0] ??= this) === this
        this.openViews++
        return {
          serialize: () => (isFirstLeader ? gate.promise.then(() => bytes) : bytes),
          release: () => void this.openViews--,
        }
      }
    }
    cluster.options = {
      stateMachine() {
        const machine = new SlowToSerialize({ synced: { items: [], records: new Map() } })
        return Object.assign(machine, { snapshot: () => machine.takeView() })
      },
    }
    const [a] = await cluster.bootstrap()
    await a.createGroup('g')
    await cluster.until(() => machines.length > 0)
    const [first, leader] = [machines[0]!, cluster.leader('g')!]
    await cluster.sleep(500)
    expect(first.openViews).toBe(1)
    const host = cluster.hosts.findIndex((one) => one.replicas().some(({ node }) => node === leader))
    cluster.network.isolate('abc'[host]!)
    await cluster.until(() => (cluster.leader('g') ?? leader) !== leader)
    await cluster.leader('g')!.propose('x')
    cluster.network.heal()
    await cluster.until(() => leader.status().commit === cluster.leader('g')?.status().commit)
    await cluster.sleep(500)
    expect(first.calls).not.toContain('restore')
    gate.resolve(null)
    expect(await leader.read(null)).toEqual(['x'])
  })

  hostTest('do not form a group if the states are too large for an entry', async (cluster) => {
    let count = 0
    const stateMachine = () => Object.assign(new ListMachine(), { items: [count++, 'x'.repeat(2000)] })
    cluster.options = { stateMachine, maxCommandBytes: 2000 }
    const [a] = await cluster.bootstrap()
    await a.createGroup('g')
    await expect((await a.group('g')).propose('x')).rejects.toThrow(/initial state/)
  })
})
