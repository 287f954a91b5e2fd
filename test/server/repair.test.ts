import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { MemNetwork, MemTransport, seededRandom } from 'quorate'
import type { RaftNodeOptions } from 'quorate/cluster'
import { SharedWal, WalStorage } from 'quorate/wal'
import { describe, expect, test, vi } from 'vitest'
import { concatChunks } from '../../src/node/util/chunks.ts'
import { hostKind, MemberDirectory, nodeKind } from '../../src/server/repair.ts'
import { SimulatedFileSystem } from '../../tools/sim-common/env/file-system.ts'
import { VirtualTime } from '../../tools/sim-common/env/virtual-clock.ts'
import { type Contents, DiskMachine } from '../support/disk-machine.ts'
import { ListMachine, type TestNode } from '../support/driver-cluster.ts'
import type { TestHost } from '../support/host-cluster.ts'
import { bootstrapCluster } from './nodes.ts'

type Options = Partial<
  Pick<
    RaftNodeOptions<unknown, unknown, unknown, unknown>,
    'members' | 'join' | 'stateMachine' | 'transport' | 'autopilot'
  >
>

const members = { a: 'a', b: 'b', c: 'c' }
const memberOn = (machine: string): string => machine.replace(/\d$/, '')

/** Members on simulated disks and virtual time, which start in the same way as `openNode` and `openHost`. */
class Rig {
  readonly time = new VirtualTime()
  readonly network = new MemNetwork({ schedule: (deliver) => this.time.scheduler.after(1000, deliver) })
  readonly #disks = new Map<string, SimulatedFileSystem>()
  readonly #processes = new Map<string, () => void>()
  readonly #transports = new Map<string, MemTransport>()
  readonly #clock = this.time.createClock()
  readonly #random = seededRandom(1)

  disk(name: string): SimulatedFileSystem {
    const schedule = (_: unknown, run: () => void): void => this.time.scheduler.after(100, run)
    const disk = this.#disks.get(name) ?? new SimulatedFileSystem({ schedule, random: this.#random })
    this.#disks.set(name, disk)
    return disk
  }

  /** Gives a machine a copy of a disk, and returns a function that reverts the machine to that copy. */
  copy(from: string, to = from): () => void {
    const copy = this.disk(from).durableCopy(() => true)
    if (to !== from) this.#disks.set(to, copy)
    return () => {
      this.kill(to)
      this.#disks.set(to, copy)
    }
  }

  /** The machine `b2` runs a copy of the member `b`. */
  node(machine: string, options: Options = { members }): Promise<TestNode> {
    const kind = nodeKind({ stateMachine: new ListMachine(), ...this.#process(machine), ...options })
    return this.#directory(machine, (wal) => WalStorage.open(wal)).start(kind)
  }

  host(name: string, onReplicaDeleted?: (group: string) => void): Promise<TestHost> {
    const stateMachine = (): ListMachine => new ListMachine()
    const kind = hostKind({ ...this.#process(name), members, stateMachine, onReplicaDeleted })
    return this.#directory(name, (wal) => SharedWal.open(wal)).start(kind)
  }

  /** Starts a, then b and c with `join`, so that a has no peers in its options. */
  async grow(options: Options = {}): Promise<[TestNode, TestNode, TestNode]> {
    const a = await this.node('a', options)
    const nodes = [a, await this.node('b', { join: ['a'] }), await this.node('c', { join: ['a'] })] as const
    await a.propose('kept')
    await this.until(() => nodes.every((node) => node.status().confState.voters.length === 3))
    await this.sleep(100)
    return [...nodes]
  }

  /** Returns the transport of the latest process on a machine. */
  transport(name: string): MemTransport {
    return this.#transports.get(name)!
  }

  kill(name: string): void {
    this.#processes.get(name)?.()
    this.disk(name).powerLoss()
  }

  /** Kills a member, and flips a bit near the start of each file whose path matches. */
  corrupt(name: string, pattern: RegExp): void {
    this.kill(name)
    const paths = Object.keys(this.files(name, pattern)).filter((path) => path.startsWith('/data/raft/'))
    expect(paths).not.toEqual([])
    for (const path of paths) this.disk(name).flipBit(path, 8 * 20)
  }

  /** Kills a member, and deletes a segment of its log. A host tolerates a flipped bit in its manifest, but not this. */
  loseSegment(name: string): void {
    this.kill(name)
    const disk = this.disk(name)
    disk.callSync({
      op: 'remove',
      path: Object.keys(this.files(name, /raft\/.*\.wal$/))
        .sort()
        .at(-1)!,
    })
    const file = disk.callSync({ op: 'open', path: '/data/raft', mode: 'read' }) as number
    disk.callSync({ op: 'syncDirectory', file })
  }

  files(name: string, pattern = /./): Record<string, string> {
    const disk = this.disk(name)
    const read = (path: string) => Buffer.from(disk.callSync({ op: 'readFile', path }) as Uint8Array)
    const paths = disk.paths().filter((path) => pattern.test(path))
    return Object.fromEntries(paths.map((path) => [path, read(path).toString('base64')]))
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.setTimer(ms, resolve))
  }

  async until(condition: () => boolean): Promise<void> {
    for (let i = 0; !condition(); i++) {
      if (i === 1200) throw new Error(`Timed out: ${String(condition)}`)
      await this.sleep(50)
    }
  }

  #process(name: string) {
    this.kill(name)
    const clock = this.time.createClock()
    const transport = new MemTransport(this.network, { address: name })
    this.#transports.set(name, transport)
    this.#processes.set(name, () => void (clock.crash(), transport.stop()))
    return {
      name: memberOn(name),
      clock,
      transport,
      random: this.#random,
      logger: false as const,
      joinTimeoutMs: 15_000,
    }
  }

  #directory<Storage extends { close(): Promise<void> }>(
    name: string,
    open: (options: Parameters<typeof WalStorage.open>[0]) => Promise<Storage>,
  ): MemberDirectory<Storage> {
    const [path, fileSystem] = ['/data/raft', this.disk(name)]
    const wal = { directory: path, cluster: 'test', node: memberOn(name), fileSystem, segmentSize: 65_536 }
    return new MemberDirectory({
      path,
      name: memberOn(name),
      fileSystem,
      log: () => true,
      open: () => open(wal),
    })
  }
}

function rigTest(title: string, body: (rig: Rig) => Promise<void>): void {
  test(title, async () => {
    const rig = new Rig()
    await rig.time.settle(body(rig), 3_600_000)
  })
}

const ids = (node: TestNode): number[] => node.members().map(({ id }) => id)

describe('a node with corrupt data', () => {
  for (const [what, pattern] of Object.entries({
    log: /\.wal$/,
    manifest: /MANIFEST$/,
    snapshot: /\.snapshot$/,
  }))
    rigTest(`rejoins without peers in its options, and keeps its corrupt ${what}`, async (rig) => {
      const [old, b] = await rig.grow()
      for (const round of [1, 2]) {
        rig.corrupt('a', pattern)
        const corrupt = Object.values(rig.files('a', new RegExp(`/raft/.*${pattern.source}`)))
        const a = await rig.node('a', {})
        expect(await a.read(null)).toEqual(['kept'])
        expect(ids(b)).not.toContain(old.id)
        expect(Object.values(rig.files('a', new RegExp(`corrupt-${round}/.*${pattern.source}`)))).toEqual(
          corrupt,
        )
        await rig.until(() => b.status().confState.voters.includes(a.id))
      }
    })

  rigTest('serves no local read from the state that a corrupt snapshot has left behind', async (rig) => {
    await rig.grow()
    rig.corrupt('b', /\.snapshot$/)
    const b = await rig.node('b', { join: ['a'] })
    expect(b.status().applied).toBe(0)
    const applied = b.read(null, { consistency: 'local' }).then(() => b.status().applied)
    expect(await applied).toBeGreaterThan(0)
  })

  rigTest('rejoins a cluster that lists its name if the record of its peers is corrupt too', async (rig) => {
    await rig.grow()
    rig.corrupt('b', /./)
    expect(await (await rig.node('b', { join: ['a'] })).read(null)).toEqual(['kept'])
  })

  for (const [situation, prepare] of Object.entries<(rig: Rig) => Promise<unknown>>({
    'it is the only member': (rig) => rig.node('a', {}).then(() => rig.sleep(100)),
    'the others have no quorum': (rig) => rig.grow().then(() => rig.kill('b')),
    'a majority is corrupt': async (rig) => {
      await rig.grow()
      rig.corrupt('b', /\.wal$/)
      rig.node('b', { join: ['a', 'c'] }).catch(() => {})
    },
    'another cluster with the same names runs at the addresses of its peers': async (rig) => {
      await rig.grow()
      for (const name of ['b', 'c']) rig.kill(name)
      for (const name of ['b', 'c']) rig.disk(name).wipe()
      rig.kill('a')
      await Promise.all([rig.node('b'), rig.node('c')])
    },
  }))
    rigTest(`stops and changes nothing if ${situation}`, async (rig) => {
      await prepare(rig)
      rig.corrupt('a', /\.wal$/)
      const files = () => rig.files('a', /^(?!.*raft\.join$)/)
      const before = files()
      const refusal = { code: 'ERR_WAL_CORRUPT', cause: { code: 'ERR_JOIN' } }
      await expect(rig.node('a', {})).rejects.toMatchObject(refusal)
      expect(files()).toEqual(before)
    })

  rigTest('keeps its snapshot if all other files are missing', async (rig) => {
    await rig.node('a', {})
    rig.kill('a')
    for (const path of rig.disk('a').paths())
      if (!path.endsWith('.snapshot')) rig.disk('a').callSync({ op: 'remove', path })
    const file = rig.disk('a').callSync({ op: 'open', path: '/data/raft', mode: 'read' }) as number
    rig.disk('a').callSync({ op: 'syncDirectory', file })
    await expect(rig.node('a', {})).rejects.toMatchObject({ code: 'ERR_WAL_CORRUPT' })
    expect(Object.keys(rig.files('a', /raft\//))).toHaveLength(1)
  })

  rigTest('never bootstraps, whichever call of the repair a power loss interrupts', async (rig) => {
    const [, b] = await rig.grow()
    const { clusterId } = b.status()
    for (let limit = 0, isInterrupted = true; isInterrupted; limit++) {
      rig.corrupt('a', /MANIFEST$/)
      const lost = new Promise<true>((resolve) => {
        let calls = -Infinity
        rig.disk('a').fault = (call, path) => {
          if (call.op === 'list' && path === '/data') calls = 0
          // Only these calls decide what survives.
          if (!/^(rename|remove|sync|makeDirectory)/.test(call.op) || calls++ !== limit) return undefined
          rig.kill('a')
          resolve(true)
          return undefined
        }
      })
      isInterrupted = await Promise.race([lost, rig.node('a', {}).then(() => false)])
      rig.disk('a').fault = null
      const a = await rig.node('a', {})
      expect([await a.read(null), a.status().clusterId]).toEqual([['kept'], clusterId])
      await rig.until(() => b.status().confState.voters.includes(a.id))
      expect(Object.keys(rig.files('a', /corrupt-\d+\/MANIFEST$/))).toHaveLength(limit + 1)
      expect(isInterrupted || limit > 10).toBe(true)
    }
  })

  rigTest('replaces its database only after the others have removed it', async (rig) => {
    const disk: { synced: Contents } = { synced: { items: [], records: new Map() } }
    const start = () => rig.node('c', { members, stateMachine: new DiskMachine(disk) })
    const other = (name: string) =>
      rig.node(name, {
        members,
        stateMachine: new DiskMachine({ synced: { items: [], records: new Map() } }),
      })
    const [a, , c] = await Promise.all([other('a'), other('b'), start()])
    await c.propose('first')
    await c.snapshot()
    rig.corrupt('c', /\.wal$/)
    await a.propose('second')
    const { synced } = disk
    const starting = start()
    await rig.until(() => !ids(a).includes(c.id) || disk.synced !== synced)
    expect(disk.synced).toBe(synced)
    expect(await (await starting).read(null)).toEqual(['first', 'second'])
    expect(await (await start()).read(null)).toEqual(['first', 'second'])
  })

  for (const cause of ['EIO', 'EMFILE', 'restore'])
    rigTest(`is not replaced because of a failure of another kind: ${cause}`, async (rig) => {
      const [, , c] = await rig.grow()
      const stateMachine = new ListMachine()
      if (cause === 'restore') stateMachine.restore = () => Promise.reject(new Error('a bug'))
      else
        rig.disk('c').fault = (call, path) =>
          call.op === 'open' && path.endsWith('.wal') ? cause : undefined
      await expect(rig.node('c', { join: ['a'], stateMachine })).rejects.toThrow(/EIO|EMFILE|a bug/)
      rig.disk('c').fault = null
      const restarted = await rig.node('c', { join: ['a'] })
      expect([restarted.id, await restarted.read(null)]).toEqual([c.id, ['kept']])
    })

  test('is repaired by openNode', async () => {
    const cluster = await bootstrapCluster()
    const [member, old] = [cluster.members[0], cluster.nodes[0]]
    await old.propose(5)
    await old.stop()
    const path = `${member.directory}/raft/MANIFEST`
    writeFileSync(path, readFileSync(path).fill(7, 20, 24))
    const node = await member.open()
    expect([await node.read(null), node.id === old.id]).toEqual([5, false])
    expect(readdirSync(member.directory).sort()).toEqual(['raft', 'raft.corrupt-1'])
  })
})

describe('a host', () => {
  const deleted: string[] = []
  const start = (rig: Rig, name: string) =>
    rig.host(name, (group) => void (name === 'c' && deleted.push(group)))
  const read = async (host: TestHost, group: string) => (await host.group(group)).read(null)
  const replicaOf = (host: TestHost, name: string) => host.replicas().find(({ group }) => group === name)
  /** Too large for a snapshot that is stored in the log. */
  const value = 'x'.repeat(3000)

  /** Returns hosts with the groups `shared` on all, `pair` on a and c, and `solo` on c. Each has a snapshot file on c. */
  async function bootstrap(rig: Rig) {
    deleted.length = 0
    const [a, b, c] = await Promise.all([start(rig, 'a'), start(rig, 'b'), start(rig, 'c')])
    for (const [name, hosts] of Object.entries({ shared: ['a', 'b', 'c'], pair: ['a', 'c'], solo: ['c'] })) {
      await c.createGroup(name, { hosts })
      await (await c.group(name)).propose(value)
      await (await c.group(name)).snapshot()
    }
    await rig.sleep(1000)
    return { a, b, c }
  }

  async function expectOnlySharedReplaced(rig: Rig, a: TestHost, old: TestHost, c: TestHost) {
    const before = a.groups()
    const isReplaced = (): boolean => replicaOf(c, 'shared')?.state === 'running' && c.metrics().moving === 0
    await rig.until(() => c.health() === 'ready' && isReplaced())
    expect(replicaOf(c, 'shared')?.id).not.toBe(replicaOf(old, 'shared')?.id)
    expect(await read(c, 'shared')).toEqual([value])
    expect(a.groups().slice(1)).toEqual(before.slice(1))
    expect(a.groups().map(({ hosts, isMoving }) => [hosts.join(''), isMoving])).toEqual([
      ['abc', false],
      ['ac', false],
      ['c', false],
    ])
    expect(deleted).toEqual([])
  }

  rigTest(
    'replaces a corrupt replica only if its group has a quorum, and keeps the data until the group is deleted',
    async (rig) => {
      const { a, c: old } = await bootstrap(rig)
      rig.corrupt('c', /\.snapshot$/)
      const corrupt = rig.files('c', /\.snapshot$/)
      await expectOnlySharedReplaced(rig, a, old, await start(rig, 'c'))
      const c = await start(rig, 'c')
      await expectOnlySharedReplaced(rig, a, old, c)
      for (const name of ['pair', 'solo'])
        expect(replicaOf(c, name)).toMatchObject({ state: 'failed', error: { code: 'ERR_WAL_CORRUPT' } })
      expect(rig.files('c')).toMatchObject(corrupt)
      for (const { name } of a.groups()) await a.deleteGroup(name)
      await rig.until(() => Object.keys(rig.files('c', /\.snapshot$/)).length === 0)
      expect(deleted.sort()).toEqual(['pair', 'shared', 'shared', 'solo'])
    },
  )

  rigTest(
    'with a missing segment sets its log aside, and replaces the replicas of the groups that have a quorum',
    async (rig) => {
      const { a, c: old } = await bootstrap(rig)
      rig.loseSegment('c')
      const corrupt = Object.values(rig.files('c'))
      await expectOnlySharedReplaced(rig, a, old, await start(rig, 'c'))
      expect(Object.values(rig.files('c', /corrupt-1/))).toEqual(corrupt)
    },
  )

  for (const [group, text] of Object.entries({ shared: 'of shared', solo: 'of solo', catalog: 'spare' }))
    rigTest(`with a damaged entry of ${group} keeps the replicas of all other groups`, async (rig) => {
      const { a, c: old } = await bootstrap(rig)
      for (const name of ['shared', 'solo']) await (await old.group(name)).propose(`of ${name}`)
      await old.createGroup('spare', { hosts: ['a'] })
      await rig.sleep(1000)
      rig.kill('c')
      const [path, file] = Object.entries(rig.files('c', /\.wal$/))[0]!
      rig.disk('c').flipBit(path, 8 * Buffer.from(file, 'base64').indexOf(text))
      for (let restart = 0; restart < 2; restart++) {
        const c = await start(rig, 'c')
        await rig.until(() => c.health() === 'ready' && c.metrics().moving === 0)
        for (const { group: name, id } of old.replicas()) {
          const isReplaced = name === group && name === 'shared'
          expect([name, replicaOf(c, name)?.id !== id]).toEqual([name, isReplaced])
          if (name === group && !isReplaced) await expect(read(c, name)).rejects.toThrow(/is damaged/)
          else expect(await read(c, name)).toEqual(name === 'pair' ? [value] : [value, `of ${name}`])
        }
        expect(c.hosts().find(({ name }) => name === 'c')?.id !== 3).toBe(group === 'catalog')
      }
      expect(deleted).toEqual([])
      for (const { name } of a.groups()) await a.deleteGroup(name)
      await rig.until(() => Object.keys(rig.files('c', /\.snapshot$/)).length === 0)
    })

  rigTest('with a corrupt snapshot of the catalog rejoins, and keeps its replicas', async (rig) => {
    const { a, c: old } = await bootstrap(rig)
    const isCatalog = /\/1-\w+\.snapshot$/
    // The catalog takes a snapshot after 10,000 entries.
    const names = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(128, '-'))
    for (const name of names) await a.createGroup(name, { hosts: ['a'] })
    for (let i = 0; i < 10_000; i++) await a.deleteGroup('unknown').catch(() => {})
    await rig.sleep(1000)
    rig.corrupt('c', isCatalog)
    await start(rig, 'c').then((host) => rig.until(() => host.health() === 'ready'))
    const c = await start(rig, 'c')
    await rig.until(() => c.health() === 'ready')
    expect(c.hosts().find((host) => host.name === 'c')?.id).not.toBe(3)
    expect(c.replicas().map(({ id }) => id)).toEqual(old.replicas().map(({ id }) => id))
    for (const group of ['shared', 'pair', 'solo']) expect(await read(c, group)).toEqual([value])
    expect(rig.files('c', isCatalog)).toEqual({})
    await a.moveReplica('solo', { from: 'c', to: 'b' })
  })

  rigTest('that was started once without its volume gives backups from that volume', async (rig) => {
    const { a, c: old } = await bootstrap(rig)
    await (await old.group('solo')).propose('last')
    const move = (from: string, to: string): void => {
      rig.kill('c')
      rig.disk('c').callSync({ op: 'rename', from, to })
      const file = rig.disk('c').callSync({ op: 'open', path: '/', mode: 'read' }) as number
      rig.disk('c').callSync({ op: 'syncDirectory', file })
    }
    move('/data', '/volume')
    await expectOnlySharedReplaced(rig, a, old, await start(rig, 'c'))
    move('/data', '/empty')
    move('/volume', '/data')
    for (const waitMs of [0, 5000]) {
      const c = await start(rig, 'c')
      await rig.sleep(waitMs)
      for (const group of ['solo', 'shared', 'pair']) {
        const node = await c.group(group)
        const backup = Buffer.from(await concatChunks(node.backup({ consistency: 'local' }))).toString()
        expect(backup).toContain(JSON.stringify(group === 'solo' ? [value, 'last'] : [value]))
        await expect(node.propose('more')).rejects.toMatchObject({ reason: 'removed' })
      }
      expect([c.health(), deleted]).toEqual(['removed', []])
    }
  })
})

describe('a member with old data', () => {
  async function writeThrough(rig: Rig, node: TestNode, command: string): Promise<void> {
    await node.propose(command)
    await rig.sleep(4000)
  }

  async function expectStopForRepair(rig: Rig, member: TestNode | TestHost): Promise<void> {
    const outcome = await Promise.race([member.stopped.catch((error: unknown) => error), rig.sleep(30_000)])
    expect(outcome).toMatchObject({ code: 'ERR_OLD_DATA' })
  }

  for (const role of ['leader', 'follower'])
    rigTest(`is replaced at its recorded address if it was the ${role}, and keeps that data`, async (rig) => {
      const [a, b, old] = await rig.grow()
      await a.transferLeadership(role === 'leader' ? 'c' : 'a')
      const revert = rig.copy('c')
      await writeThrough(rig, a, 'later')
      revert()
      const c = await rig.node('c', {})
      expect(await c.read(null)).toEqual(['kept', 'later'])
      expect(ids(b)).not.toContain(old.id)
      expect(rig.files('c', /raft\.old-1\/.*\.wal$/)).not.toEqual({})
    })

  for (const place of ['at another address', 'that advertises the address of the original'])
    rigTest(`does not replace a silent original from a machine ${place}`, async (rig) => {
      const [a, , original] = await rig.grow()
      rig.copy('c', 'c2')
      await writeThrough(rig, a, 'later')
      rig.kill('c')
      const transport = new MemTransport(rig.network, { address: 'c2' })
      const start = transport.start.bind(transport)
      // The network registers the real address, and the node sees the advertised one.
      const advertise = (advertisedAddress: string) => Object.assign(transport, { advertisedAddress })
      if (place !== 'at another address') {
        advertise('c')
        transport.start = (...args) => {
          advertise('c2')
          const started = start(...args)
          advertise('c')
          return started
        }
      }
      const copy = await rig.node('c2', { transport })
      await rig.sleep(30_000)
      expect(copy.health()).toBe('shut-out')
      expect(ids(a)).toContain(original.id)
      expect(await (await rig.node('c', {})).read(null)).toEqual(['kept', 'later'])
    })

  rigTest('gives backups until the others have a quorum, and then stops to be replaced', async (rig) => {
    const [a] = await rig.grow()
    const revert = rig.copy('c')
    await writeThrough(rig, a, 'later')
    rig.kill('b')
    revert()
    const old = await rig.node('c', {})
    await rig.until(() => old.health() === 'shut-out')
    expect(await concatChunks(old.backup({ consistency: 'local' }))).not.toHaveLength(0)
    await rig.node('b', {})
    await expectStopForRepair(rig, old)
    expect(await (await rig.node('c', {})).read(null)).toEqual(['kept', 'later'])
  })

  for (const isCutOff of [false, true])
    rigTest(
      `is replaced if it is from before a repair${isCutOff ? ', and starts cut off' : ''}`,
      async (rig) => {
        const [a] = await rig.grow()
        const revert = rig.copy('c')
        rig.corrupt('c', /\.wal$/)
        await writeThrough(rig, await rig.node('c', {}), 'later')
        revert()
        if (isCutOff) {
          for (const peer of ['a', 'b']) rig.network.cut('c', peer)
          const old = await rig.node('c', {})
          rig.network.heal()
          await expectStopForRepair(rig, old)
        }
        const c = await rig.node('c', {})
        expect(await c.read(null)).toEqual(['kept', 'later'])
        await rig.until(() => a.status().confState.voters.includes(c.id))
      },
    )

  for (const kind of ['node', 'host'] as const)
    rigTest(
      `completes the repair of a ${kind} after a crash that follows the removal of its id`,
      async (rig) => {
        const start = (name: string) => rig[kind](name)
        const [a, , old] = await Promise.all([start('a'), start('b'), start('c')])
        if ('createGroup' in a) await a.createGroup('solo', { hosts: ['c'] })
        await rig.sleep(4000)
        const listed = () => a.clusterStatus().members.find(({ name }) => name === 'c')?.id
        const [revert, oldId] = [rig.copy('c'), listed()]
        await old.stop()
        await start('c')
        await rig.sleep(4000)
        revert()
        void start('c')
        while (listed() === oldId) await rig.sleep(1)
        expect(rig.files('c', /raft\.old/)).toEqual({})
        rig.kill('c')
        await rig.sleep(60_000)
        const c = await start('c')
        await rig.until(() => c.health() === 'ready')
      },
    )

  /** Returns the leader, and a function that reverts the learner d to its data from before a repair. */
  async function withRepairedLearner(rig: Rig): Promise<[TestNode, () => void]> {
    const [a] = await rig.grow({ autopilot: { removalTimeoutMs: 10_000 } })
    await writeThrough(rig, await rig.node('d', { join: ['a'] }), 'early')
    const revert = rig.copy('d')
    rig.copy('d', 'd2')
    rig.corrupt('d', /\.wal$/)
    await writeThrough(rig, await rig.node('d', {}), 'later')
    return [a, revert]
  }

  for (const when of [
    'before its start',
    'while it asks to join',
    'while it stays out',
    'long before the leader can reach it',
  ])
    rigTest(`is replaced if the member is evicted ${when}`, async (rig) => {
      const [a, revert] = await withRepairedLearner(rig)
      const evicted = rig.until(() => ids(a).length === 3)
      revert()
      const transport = new MemTransport(rig.network, { address: 'd' })
      const request = transport.request.bind(transport)
      if (when === 'before its start') await evicted
      else if (when === 'while it asks to join') {
        await rig.sleep(5000)
        transport.request = (...args) => evicted.then(() => request(...args))
      } else {
        for (const peer of ['a', 'b', 'c']) rig.network.cut('d', peer)
        const old = await rig.node('d', {})
        await evicted
        if (when !== 'while it stays out') await rig.sleep(60_000)
        rig.network.heal()
        await expectStopForRepair(rig, old)
      }
      const d = await rig.node('d', when === 'while it asks to join' ? { transport } : {})
      expect(await d.read(null)).toEqual(['kept', 'early', 'later'])
    })

  rigTest('does not replace an evicted original from another address', async (rig) => {
    const [a] = await withRepairedLearner(rig)
    const before = ids(a)
    rig.kill('d')
    await rig.until(() => ids(a).length === 3)
    const copy = await rig.node('d2', {})
    await rig.sleep(30_000)
    expect(copy.health()).toBe('removed')
    await rig.node('d', {})
    await rig.until(() => ids(a).length === 4)
    expect(ids(a)).toEqual(before)
  })

  rigTest('is not replaced after an operator has removed it', async (rig) => {
    const [a] = await rig.grow()
    const revert = rig.copy('c')
    await writeThrough(rig, a, 'later')
    await a.changeMembership({ remove: 'c' })
    revert()
    const c = await rig.node('c', {})
    await rig.sleep(30_000)
    expect([c.health(), ids(a).length]).toEqual(['removed', 2])
  })

  rigTest('is replaced if it is a host from before a repair, whose groups do not need it', async (rig) => {
    const [a] = await Promise.all([rig.host('a'), rig.host('b'), rig.host('c')])
    await a.createGroup('g')
    await writeThrough(rig, await a.group('g'), 'kept')
    const revert = rig.copy('c')
    rig.loseSegment('c')
    await rig.host('c')
    await rig.sleep(10_000)
    revert()
    for (const peer of ['a', 'b']) rig.network.cut('c', peer)
    const old = await rig.host('c')
    rig.network.heal()
    await expectStopForRepair(rig, old)
    const c = await rig.host('c')
    await rig.until(() => c.health() === 'ready')
    expect(await (await c.group('g')).read(null)).toEqual(['kept'])
  })

  rigTest('is replaced with all its replicas if it is a host', async (rig) => {
    const [a] = await Promise.all([rig.host('a'), rig.host('b'), rig.host('c')])
    await a.createGroup('g')
    const group = await a.group('g')
    await writeThrough(rig, group, 'kept')
    const revert = rig.copy('c')
    await writeThrough(rig, group, 'later')
    const before = ids(group)
    revert()
    const c = await rig.host('c')
    await rig.until(
      () =>
        c.health() === 'ready' && ids(group).length === 3 && !before.every((id) => ids(group).includes(id)),
    )
    expect(await (await c.group('g')).read(null)).toEqual(['kept', 'later'])
  })
})

describe('a current copy', () => {
  for (const role of ['leader', 'follower'])
    rigTest(`succeeds a ${role} that is cut off, which is shut out when it returns`, async (rig) => {
      const [a] = await rig.grow()
      const transport = new MemTransport(rig.network, { address: 'c' })
      const start = vi.spyOn(transport, 'start')
      const original = await rig.node('c', { transport })
      await rig.until(() => original.health() === 'ready')
      await a.transferLeadership(role === 'leader' ? 'c' : 'a')
      await original.propose('before')
      // A cut of the network would apply to both processes, because they have the same id.
      await transport.stop()
      rig.copy('c', 'c2')
      const outcome = original.propose('cut off').catch(() => 'failed')
      const copy = await rig.node('c2', { join: ['a'] })
      await rig.until(() => copy.health() === 'ready')
      await copy.propose('after')
      expect(await outcome).toBe('failed')
      await transport.start(...start.mock.calls[0]!)
      await rig.sleep(20_000)
      expect([original.health(), copy.health()]).toEqual(['shut-out', 'ready'])
      for (const node of [a, copy]) expect(await node.read(null)).toEqual(['kept', 'before', 'after'])
    })
})

describe('a copy of the whole cluster', () => {
  const join = ['a2', 'b2', 'c2']

  async function startDrill(rig: Rig): Promise<TestNode[]> {
    await rig.sleep(4000)
    for (const name of ['a', 'b', 'c']) rig.copy(name, `${name}2`)
    return Promise.all(join.map((machine) => rig.node(machine, { join })))
  }

  rigTest('is shut out beside an idle original', async (rig) => {
    const production = await Promise.all([rig.node('a'), rig.node('b'), rig.node('c')])
    await production[0].propose('kept')
    const { term } = production[0].status()
    const drill = await startDrill(rig)
    await rig.until(() => drill.every((node) => node.health() === 'shut-out'))
    for (const node of production) expect(await node.read(null)).toEqual(['kept'])
    expect(production[0].status().term).toBe(term)
  })

  rigTest('does not displace the original after it has written more in isolation', async (rig) => {
    const production = await rig.grow()
    for (const copy of join)
      for (const original of ['a', 'b', 'c']) {
        rig.network.cut(copy, original)
        rig.network.cut(original, copy)
      }
    const drill = await startDrill(rig)
    for (let i = 0; i < 5; i++) {
      await drill[0]?.propose('drill', { timeoutMs: 60_000 })
      await rig.sleep(2000)
    }
    rig.network.heal()
    // After a restart, the copies contact the addresses in their snapshots and options.
    await Promise.all(join.map((machine) => rig.node(machine, { join: ['a', 'b', 'c'] })))
    await rig.sleep(10_000)
    for (const node of production) expect(await node.read(null)).toEqual(['kept'])
    for (const name of ['a', 'b', 'c']) expect(await (await rig.node(name, {})).read(null)).toEqual(['kept'])
  })
})

describe('an interrupted join', () => {
  /** Starts a member, and cuts its power when the hello that confirms its admission arrives. */
  async function crashAfterAdmission(rig: Rig, name: string, start: () => Promise<unknown>): Promise<void> {
    await new Promise<void>((resolve) => {
      void start()
      const transport = rig.transport(name)
      const intercept = async (bytes: Uint8Array): Promise<Uint8Array> => {
        if (!/"recipient":\{"storageId":\d/.test(Buffer.from(bytes).toString())) return bytes
        rig.kill(name)
        resolve()
        return new Promise(() => {})
      }
      const [request, listen] = [transport.request.bind(transport), transport.start.bind(transport)]
      transport.request = (...args) => request(...args).then(intercept)
      transport.start = (id, handler) =>
        listen(id, {
          ...handler,
          handleRequest: async (peer, bytes, peerName) =>
            handler.handleRequest!(peer, await intercept(bytes), peerName),
        })
    })
  }

  for (const data of ['no', 'corrupt', 'old'])
    rigTest(`of a host with ${data} data leaves a group of two with a quorum`, async (rig) => {
      const [a] = await Promise.all([rig.host('a'), rig.host('b'), rig.host('c')])
      if (data !== 'no') {
        await rig.host('d')
        await rig.sleep(4000)
        const revert = rig.copy('d')
        await rig.host('d')
        await rig.sleep(4000)
        if (data === 'old') revert()
        else rig.loseSegment('d')
      }
      await crashAfterAdmission(rig, 'd', () => rig.host('d'))
      await a.createGroup('g', { hosts: ['a', 'd'] })
      await rig.host('d')
      await (await a.group('g')).propose('x')
      expect(rig.files('d', /raft\.join/)).toEqual({})
    })

  async function interruptedJoin(rig: Rig): Promise<[TestNode, number]> {
    const [a] = await rig.grow()
    await crashAfterAdmission(rig, 'd', () => rig.node('d', { join: ['a'] }))
    return [a, a.members().find(({ name }) => name === 'd')!.id]
  }

  rigTest('continues under the same id at another address', async (rig) => {
    const [a, id] = await interruptedJoin(rig)
    rig.copy('d', 'd2')
    const d = await rig.node('d2', { join: ['a'] })
    expect(await d.read(null)).toEqual(['kept'])
    expect(a.members()).toContainEqual({ id, name: 'd', address: 'd2', role: 'learner' })
  })

  rigTest('continues under a new id if the member has been removed', async (rig) => {
    const [a, id] = await interruptedJoin(rig)
    await a.changeMembership({ remove: 'd' })
    const d = await rig.node('d', { join: ['a'] })
    expect(await d.read(null)).toEqual(['kept'])
    expect(ids(a)).not.toContain(id)
  })

  // With `nowhere`, the node gets no description of the cluster until the leader has contacted it.
  for (const seed of ['a', 'nowhere'])
    rigTest(
      `is not resumed through ${seed} by a disk that is reverted after the member has run`,
      async (rig) => {
        const [a, id] = await interruptedJoin(rig)
        const revert = rig.copy('d')
        await (await rig.node('d', { join: ['a'] })).propose('later')
        revert()
        if (seed === 'nowhere') await expect(rig.node('d', { join: [seed] })).rejects.toThrow('nowhere')
        const d = await rig.node('d', { join: ['a'] })
        expect(await d.read(null)).toEqual(['kept', 'later'])
        expect(ids(a)).not.toContain(id)
      },
    )

  for (const role of ['learner', 'voter', 'leader'])
    rigTest(`is not resumed by a clone while the original runs as a ${role}`, async (rig) => {
      const [a, id] = await interruptedJoin(rig)
      rig.copy('d', 'd2')
      const original = await rig.node('d', { join: ['a'] })
      await original.propose('later')
      if (role !== 'learner') {
        await a.changeMembership({ voterCount: 4 })
        await rig.until(() => a.status().confState.voters.includes(id))
      }
      if (role === 'leader') await a.transferLeadership('d')
      await expect(rig.node('d2', { join: ['a'] })).rejects.toMatchObject({ reason: 'name-in-use' })
      expect(await original.read(null)).toEqual(['kept', 'later'])
      expect(a.members().find(({ name }) => name === 'd')).toMatchObject({ id, address: 'd' })
    })
})
