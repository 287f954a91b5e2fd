import { describe, expect } from 'vitest'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { callsOf } from '../../support/node-calls.ts'
import {
  clusterTest,
  type NodeOptions,
  numericIdTest,
  type NodeCluster,
  type TestNode,
} from '../../support/node-cluster.ts'
import { VersionedMachine } from '../../support/versioned-machine.ts'
import { inNewSession } from '../sessions.ts'

const at = (version: number): NodeOptions => ({ machine: () => new VersionedMachine(version) })
const notActive = { code: 'ERR_REFUSED', reason: 'version-not-active' }
const tooOld = { code: 'ERR_APP_VERSION', required: 2 }

async function upgrade(cluster: NodeCluster, ids: readonly number[], options = at(2)): Promise<void> {
  for (const id of ids) await (await cluster.restart(id, options)).barrier()
}

function activated(cluster: NodeCluster, version = 2): Promise<void> {
  return cluster.until(() => cluster.ids.every((id) => cluster.node(id).status().version === version))
}

describe('the initial state', () => {
  const from = (initialVersion: number, version = 3): NodeOptions => ({
    machine: () => new VersionedMachine(version, initialVersion),
  })

  clusterTest('is migrated from its declared version, which a replay keeps', async (cluster) => {
    await cluster.bootstrap(3, from(2))
    await cluster.node(1).propose('a')
    await upgrade(cluster, [1], from(1))
    await upgrade(cluster, [2], from(3))
    await cluster.join(4, 'learner')
    expect(await cluster.converged()).toEqual(['migrated to 3', 'a'])
  })

  clusterTest('needs no migration at the latest version, which excludes earlier code', async (cluster) => {
    await cluster.bootstrap(3, from(2, 2))
    await cluster.node(1).propose('v2')
    expect(await cluster.converged()).toEqual(['v2'])
    await expect(cluster.restart(2, at(1))).rejects.toMatchObject(tooOld)
  })

  clusterTest('of an existing cluster keeps its version', async (cluster) => {
    await cluster.bootstrap(3, at(1))
    await upgrade(cluster, cluster.ids, { ...from(2, 2), holdVersion: 1 })
    await cluster.node(1).activateVersion()
    expect(await cluster.converged()).toEqual(['migrated to 2'])
  })

  clusterTest('must have the same version on all initial members', async (cluster) => {
    cluster.initialMembers = [1, 2]
    await Promise.all([cluster.start(1, from(1)), cluster.start(2, from(2))])
    await expect(cluster.node(1).propose('a')).rejects.toThrow('at version 2')
  })

  clusterTest('needs a declared version that the options allow', async (cluster) => {
    cluster.initialMembers = [1]
    const undeclared = () => Object.assign(new VersionedMachine(2), { initialVersion: undefined })
    for (const options of [{ machine: undeclared }, from(4), from(0)])
      await expect(cluster.start(1, options)).rejects.toMatchObject({ option: 'stateMachine.initialVersion' })
    await expect(cluster.start(1, { ...from(2), holdVersion: 1 })).rejects.toMatchObject({
      option: 'holdVersion',
    })
    await cluster.start(1, { ...from(2), holdVersion: 2 })
    expect(await cluster.node(1).propose('a')).toMatchObject({ result: 2 })
  })
})

describe('an upgrade', () => {
  clusterTest('takes one rollout, and refuses new commands until it is complete', async (cluster) => {
    const decode = (bytes: Uint8Array): string => {
      if (Buffer.from(bytes).toString() === 'v2') throw new Error('unknown command')
      return Buffer.from(bytes).toString()
    }
    const codec = (options: object) => ({
      command: { encode: (text: unknown) => Buffer.from(String(text)), decode, ...options },
    })
    const upgraded = {
      ...at(2),
      codecs: codec({ decode: (bytes: Uint8Array) => Buffer.from(bytes).toString() }),
    }
    await cluster.bootstrap(3, { ...at(1), codecs: codec({}), checksumIntervalMs: 100 })
    await upgrade(cluster, [2, 3], upgraded)
    const inSession = await inNewSession(cluster.node(3))
    await expect(cluster.node(2).propose('v2')).rejects.toMatchObject(notActive)
    await expect(callsOf(cluster.node(3)).propose('v2', {}, inSession)).rejects.toMatchObject(notActive)
    expect(await cluster.node(2).propose('a')).toMatchObject({ result: 1 })
    await cluster.node(2).snapshot()
    await cluster.sleep(2000)
    expect(cluster.node(3).clusterStatus()).toMatchObject({
      version: 1,
      blockedBy: ['n1'],
      members: [{ version: 1 }, { version: 2 }, { version: 2 }],
    })
    expect(cluster.ids.flatMap((id) => cluster.host(id).eventsOf('stateMismatch'))).toEqual([])

    await upgrade(cluster, [1], upgraded)
    await activated(cluster)
    expect(await callsOf(cluster.node(3)).propose('v2', {}, inSession)).toMatchObject({ result: 2 })
    await cluster.node(1).snapshot()
    await upgrade(cluster, [1, 2], upgraded)
    expect(await cluster.converged()).toEqual(['a', 'migrated to 2', 'v2'])
    expect(cluster.node(1).clusterStatus()).toMatchObject({ version: 2, blockedBy: [] })
  })

  clusterTest(
    'can be rolled back on a member that is down while the others are upgraded',
    async (cluster) => {
      await cluster.bootstrap(5, at(1))
      await upgrade(cluster, [2, 3, 4])
      await upgrade(cluster, [1])
      await cluster.sleep(1000)
      await cluster.node(2).snapshot()
      await cluster.stop(2)
      await upgrade(cluster, [5])
      await cluster.sleep(3000)
      expect(cluster.node(1).clusterStatus()).toMatchObject({ version: 1, blockedBy: ['n2'] })
      await cluster.start(2)
      await cluster.sleep(3000)
      expect(await cluster.converged()).toEqual([])
    },
  )

  clusterTest('waits for a dead learner until it is removed', async (cluster) => {
    await cluster.bootstrap(3, at(1))
    await cluster.join(4, 'learner')
    cluster.crash(4)
    await upgrade(cluster, [1, 2, 3])
    await expect(cluster.node(1).activateVersion()).rejects.toMatchObject({ reason: 'version-blocked' })
    expect(cluster.node(1).clusterStatus()).toMatchObject({ version: 1, blockedBy: ['n4'] })
    await cluster.node(1).changeMembership({ remove: 'n4' })
    await activated(cluster)
  })

  clusterTest('is held back until `activateVersion`', async (cluster) => {
    await cluster.bootstrap(3, { ...at(2), holdVersion: 1 })
    await cluster.sleep(3000)
    await upgrade(cluster, [1], at(1))
    await upgrade(cluster, [1])
    expect(await cluster.node(2).activateVersion()).toBe(2)
    expect(await cluster.converged()).toEqual(['migrated to 2'])
  })

  clusterTest('is activated by `activateVersion` on a member that has just joined', async (cluster) => {
    const node = await cluster.bootstrap(3, { ...at(2), holdVersion: 1 })
    const joined = await cluster.start(4, { name: 'n4', join: ['host-1'] })
    expect(await joined.activateVersion()).toBe(2)
    await node.barrier()
    expect(node.status().version).toBe(2)
  })

  clusterTest(
    'is activated by `activateVersion` on a member that restarts after it has joined',
    async (cluster) => {
      await cluster.bootstrap(3, { ...at(2), holdVersion: 1 })
      await cluster.join(4, 'learner')
      expect(await (await cluster.restart(4)).activateVersion()).toBe(2)
      expect(await cluster.converged()).toEqual(['migrated to 2'])
    },
  )

  clusterTest('is activated by a program that calls `activateVersion` in a new cluster', async (cluster) => {
    cluster.initialMembers = [1, 2, 3]
    const run = async (id: number) =>
      (await cluster.start(id, { ...at(2), holdVersion: 1 })).activateVersion()
    expect(await Promise.all([1, 2, 3].map(run))).toEqual([2, 2, 2])
    expect(await cluster.converged()).toEqual(['migrated to 2'])
  })

  clusterTest('is refused by a member whose cluster has not formed', async (cluster) => {
    cluster.initialMembers = [1, 2, 3]
    const node = await cluster.start(1, { ...at(2), holdVersion: 1 })
    await expect(node.activateVersion()).rejects.toMatchObject({ code: 'ERR_REFUSED', reason: 'timeout' })
  })

  clusterTest('names the members that block `activateVersion` even without a quorum', async (cluster) => {
    await cluster.bootstrap(3, { ...at(2), holdVersion: 1 })
    await cluster.sleep(1000)
    for (const id of [2, 3]) cluster.crash(id)
    await expect((await cluster.restart(1)).activateVersion()).rejects.toMatchObject({
      reason: 'version-blocked',
      message: expect.stringMatching(/n2, n3|n3, n2/) as string,
    })
  })

  clusterTest('can be rolled back in a cluster that was created with `holdVersion`', async (cluster) => {
    const node = await cluster.bootstrap(3, { ...at(2), holdVersion: 1 })
    await node.propose('a')
    expect(node.status()).toMatchObject({ version: 1, formatLevel: 2 })
    await upgrade(cluster, [1, 2, 3], at(1))
    expect(await cluster.converged()).toEqual(['a'])
  })

  for (const end of ['stop', 'crash'] as const)
    clusterTest(
      `is not activated by \`activateVersion\` just after the ${end} of a member`,
      async (cluster) => {
        const node = await cluster.bootstrap(3, { ...at(2), holdVersion: 1 })
        await cluster.sleep(1000)
        await cluster[end](3)
        await cluster.sleep(10)
        await expect(node.activateVersion()).rejects.toMatchObject({ reason: 'version-blocked' })
      },
    )

  clusterTest('is not activated by an entry that follows the addition of a member', async (cluster) => {
    await cluster.bootstrap(3, { ...at(2), holdVersion: 1 })
    await cluster.sleep(1000)
    cluster.intercept = async ({ type }, send) => {
      if (type !== 'propose') return send()
      cluster.intercept = (_, next) => next()
      await cluster.start(4, at(1))
      return send()
    }
    await expect(cluster.node(2).activateVersion()).rejects.toMatchObject({ reason: 'version-blocked' })
    expect(await cluster.converged()).toEqual([])
  })
})

describe('a member that rejoins', () => {
  const waitMs = 60 * 150

  /**
   * Wipes a member, and crashes it when its old id is removed. The leader restarts before it adds the new
   * one.
   */
  async function interruptRejoin(cluster: NodeCluster, host: number): Promise<void> {
    const leader = await cluster.elect(1)
    const { id, name } = cluster.node(host)
    cluster.wipe(host)
    cluster.start(host).catch(() => {})
    await cluster.until(() => leader.members().every((member) => member.id !== id))
    cluster.crash(host)
    await upgrade(cluster, [1])
    expect((await cluster.elect(2)).members().map((member) => member.name)).not.toContain(name)
  }

  async function pauseRollout(cluster: NodeCluster): Promise<void> {
    await cluster.bootstrap(3, at(1))
    await upgrade(cluster, [1, 2])
  }

  for (const [title, host, size] of [
    ['a voter', 3, 3],
    ['a voter whose vote a learner takes', 3, 4],
    ['a learner', 4, 4],
  ] as const)
    clusterTest(`blocks activation as ${title}, under a new leader and after a snapshot`, async (cluster) => {
      await cluster.bootstrap(3, at(1))
      if (size === 4) await cluster.start(4)
      const others = cluster.ids.filter((id) => id !== host)
      await upgrade(cluster, others)
      await cluster.sleep(3000)
      await interruptRejoin(cluster, host)
      for (const id of others) await cluster.node(id).snapshot()
      await upgrade(cluster, others)

      for (const id of others) {
        const node = cluster.node(id)
        await expect(node.activateVersion({ timeoutMs: 1000 })).rejects.toMatchObject({
          reason: 'version-blocked',
        })
        expect(node.clusterStatus()).toMatchObject({ version: 1, blockedBy: [`n${host}`] })
      }

      await cluster.start(host)
      expect(await cluster.converged()).toEqual([])
      await upgrade(cluster, [host])
      expect(await cluster.node(1).activateVersion({ timeoutMs: 1000 })).toBe(2)
    })

  clusterTest('blocks activation by the only other member', async (cluster) => {
    await cluster.bootstrapFirst(at(1))
    await cluster.join(2, 'learner')
    await upgrade(cluster, [1])
    cluster.wipe(2)
    await cluster.start(2)
    expect(await cluster.converged()).toEqual([])
  })

  clusterTest('blocks activation for 60 election timeouts at each rejoin', async (cluster) => {
    await pauseRollout(cluster)
    await interruptRejoin(cluster, 3)
    await cluster.start(3)
    await cluster.sleep(waitMs)

    await interruptRejoin(cluster, 3)
    await cluster.sleep(waitMs - 1500)
    expect(cluster.node(2).status().version).toBe(1)
    await cluster.sleep(2000)
    expect(cluster.node(2).status().version).toBe(2)
  })

  for (const [title, end] of [
    ['is removed', (node: TestNode) => node.changeMembership({ remove: 'n3' })],
    ['is revoked', (node: TestNode) => node.revoke('n3')],
  ] as const)
    clusterTest(`no longer blocks activation once it ${title}`, async (cluster) => {
      await pauseRollout(cluster)
      await interruptRejoin(cluster, 3)
      expect(cluster.node(1).clusterStatus().blockedBy).toContain('n3')
      await end(cluster.node(1))
      await cluster.until(() => cluster.node(1).status().version === 2, 1000)
    })
})

describe('a new cluster', () => {
  clusterTest("serves its first requests at its members' version", async (cluster) => {
    const ids = [1, 2, 3]
    cluster.initialMembers = ids
    const nodes = await Promise.all(ids.map((id) => cluster.start(id, at(3))))
    const reads = nodes.map((node) => node.read(null))
    await Promise.all(nodes.map((node) => node.propose('v3')))
    for (const read of reads) expect(await read).toContain('migrated to 3')
    expect(await cluster.converged()).toEqual(['migrated to 2', 'migrated to 3', ...ids.map(() => 'v3')])
    await expect(cluster.node(1).propose('v4')).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  })
})

describe('after activation, earlier code', () => {
  clusterTest('refuses to start, and keeps the data', async (cluster) => {
    await (await cluster.bootstrap(3, at(2))).propose('v2')
    await cluster.converged()
    await expect(cluster.restart(3, at(1))).rejects.toMatchObject(tooOld)
    await cluster.start(3)
    expect(await cluster.converged()).toEqual(['migrated to 2', 'v2'])
  })

  numericIdTest('refuses to join, by name or by id', async (cluster) => {
    await cluster.found(1, { ...at(2), name: 'a' })
    await expect(cluster.start(2, { ...at(1), name: 'b', join: ['host-1'] })).rejects.toMatchObject(tooOld)
    expect(cluster.node(1).members()).toHaveLength(1)
    await cluster.start(3, at(1))
    await cluster.node(1).changeMembership({ add: 3, as: 'learner' })
    expect(await cluster.failure(3)).toMatchObject(tooOld)
  })

  clusterTest('refuses to start from a backup', async (cluster) => {
    const node = await cluster.bootstrap(1, at(2))
    cluster.host(2).clock = cluster.time.createClock()
    const storage = await cluster.openStorage(2)
    expect(
      await restoreBackup(storage, { name: 'n2', backup: node.backup(), clock: cluster.host(2).clock }),
    ).toMatchObject({ version: 2 })
    await storage.close()
    cluster.crash(1)
    await expect(cluster.start(2, at(1))).rejects.toMatchObject(tooOld)
    expect(await (await cluster.start(2)).read(null)).toEqual(['migrated to 2'])
  })
})
