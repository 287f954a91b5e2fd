import { lstatSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { MemNetwork, MemTransport, seededRandom } from 'quorate-raft'
import { RaftNode, type RaftNodeOptions, type ClusterTransportHandler } from 'quorate-raft/cluster'
import { WalStorage } from 'quorate-raft/wal'
import { describe, expect, test, vi } from 'vitest'
import { recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { MemberDirectory } from '../../../src/node/member/repair.ts'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { VirtualTime } from '../../../tools/sim/common/env/virtual-clock.ts'
import { type Contents, DiskMachine } from '../../support/disk-machine.ts'
import { ListMachine, type TestNode } from '../../support/node-cluster.ts'
import { bootstrapCluster } from '../nodes.ts'

type Options = Partial<
  Pick<
    RaftNodeOptions<unknown, unknown, unknown, unknown>,
    'members' | 'join' | 'stateMachine' | 'transport' | 'autopilot'
  >
>

/** Options with which a member can find its cluster only through the addresses that it has stored. */
const obsoletePeer = { join: ['gone'] }
const members = { a: 'a', b: 'b', c: 'c' }
const memberOn = (machine: string): string => machine.replace(/\d$/, '')

/** Members on simulated disks and virtual time, which start in the same way as `openNode`. */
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
    const all = { stateMachine: new ListMachine(), ...this.#process(machine), ...options }
    return this.#directory(machine).start((storage, embedding) =>
      RaftNode.embed({ ...all, storage }, embedding),
    )
  }

  /** Starts a, then b and c with `join`, after a has restarted with a peer. */
  async grow(): Promise<[TestNode, TestNode, TestNode]> {
    await this.node('a', {})
    const a = await this.node('a', obsoletePeer)
    const nodes = [a, await this.node('b', { join: ['a'] }), await this.node('c', { join: ['a'] })] as const
    await a.propose('kept')
    await this.until(() => nodes.every((node) => node.status().confState.voters.length === 3))
    await this.sleep(100)
    return [...nodes]
  }

  /** Kills a member, and restarts it as the only voter of a new cluster. */
  async recover(name: string): Promise<TestNode> {
    this.kill(name)
    const storage = await this.#openWal(name)
    await recoverCluster(storage, { acceptDataLoss: true, clock: this.#clock, random: this.#random })
    await storage.close()
    return this.node(name, {})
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
    const paths = Object.keys(this.files(name, pattern)).filter(
      (path) => path.startsWith('/data/raft/') && !path.includes('/corrupt-'),
    )
    expect(paths).not.toEqual([])
    for (const path of paths) this.disk(name).flipBit(path, 8 * 20)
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

  #directory(name: string): MemberDirectory {
    return new MemberDirectory({
      path: '/data/raft',
      name: memberOn(name),
      fileSystem: this.disk(name),
      log: () => true,
      open: () => this.#openWal(name),
    })
  }

  #openWal(name: string): Promise<WalStorage> {
    return WalStorage.open({
      directory: '/data/raft',
      cluster: 'test',
      node: memberOn(name),
      fileSystem: this.disk(name),
      segmentSize: 65_536,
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
    rigTest(`rejoins with obsolete peers in its options, and keeps its corrupt ${what}`, async (rig) => {
      const [old, b] = await rig.grow()
      for (const round of [1, 2]) {
        rig.corrupt('a', pattern)
        const corrupt = Object.values(rig.files('a', new RegExp(`/raft/.*${pattern.source}`)))
        const a = await rig.node('a', obsoletePeer)
        expect(await a.read(null)).toEqual(['kept'])
        expect(ids(b)).not.toContain(old.id)
        expect(Object.values(rig.files('a', new RegExp(`corrupt-${round}/.*${pattern.source}`)))).toEqual(
          corrupt,
        )
        await rig.until(() => b.status().confState.voters.includes(a.id))
      }
    })

  rigTest('does not rejoin without peers in its options', async (rig) => {
    await rig.grow()
    rig.corrupt('a', /\.wal$/)
    await expect(rig.node('a', {})).rejects.toMatchObject({ option: 'join' })
    expect(await (await rig.node('a', { join: ['b'] })).read(null)).toEqual(['kept'])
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
      const options = { members: { ...members, a: 'a2' } }
      const [, b] = await Promise.all(['a2', 'b', 'c'].map((machine) => rig.node(machine, options)))
      await b!.propose('of the other cluster')
      rig.kill('a2')
    },
  }))
    rigTest(`stops and changes nothing if ${situation}`, async (rig) => {
      await prepare(rig)
      rig.corrupt('a', /\.wal$/)
      const files = () => rig.files('a', /^(?!.*raft\.join$)/)
      const before = files()
      const refusal = { code: 'ERR_WAL_CORRUPT', cause: { code: 'ERR_JOIN' } }
      await expect(rig.node('a', obsoletePeer)).rejects.toMatchObject(refusal)
      expect(files()).toEqual(before)
    })

  rigTest('does not join a cluster that is recovered from its leader during the request', async (rig) => {
    await rig.grow()
    rig.corrupt('c', /\.wal$/)
    const files = () => rig.files('c', /^(?!.*raft\.join$)/)
    const before = files()

    const starting = rig.node('c', obsoletePeer)
    const transport = rig.transport('c')
    const request = transport.request.bind(transport)
    let recovery = null as Promise<TestNode> | null
    vi.spyOn(transport, 'request').mockImplementation(async (...args) => {
      recovery ??= rig.recover('a')
      await recovery
      return request(...args)
    })

    await expect(starting).rejects.toMatchObject({ code: 'ERR_WAL_CORRUPT', cause: { code: 'ERR_JOIN' } })
    expect(files()).toEqual(before)
    expect((await recovery)?.members().map(({ name }) => name)).toEqual(['a'])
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

  for (const layout of ['plain', 'mounted'])
    rigTest(
      `never bootstraps, whichever call of the repair of a ${layout} directory a power loss interrupts`,
      async (rig) => {
        const [, b] = await rig.grow()
        const { clusterId } = b.status()
        for (let limit = 0, isInterrupted = true; isInterrupted; limit++) {
          rig.corrupt('a', /MANIFEST$/)
          const lost = new Promise<true>((resolve) => {
            let calls = -Infinity
            rig.disk('a').fault = (call) => {
              if (call.op === 'rename' && call.to === '/data/raft.repair') calls = 0
              if (layout === 'mounted' && call.op === 'rename' && call.from === '/data/raft') return 'EBUSY'
              // Only these calls decide what survives.
              if (!/^(rename|remove|sync|makeDirectory)/.test(call.op) || calls++ !== limit) return undefined
              rig.kill('a')
              resolve(true)
              return undefined
            }
          })
          isInterrupted = await Promise.race([lost, rig.node('a', obsoletePeer).then(() => false)])
          rig.disk('a').fault = (call) =>
            layout === 'mounted' && call.op === 'rename' && call.from === '/data/raft' ? 'EBUSY' : undefined
          const a = await rig.node('a', obsoletePeer)
          expect([await a.read(null), a.status().clusterId]).toEqual([['kept'], clusterId])
          await rig.until(() => b.status().confState.voters.includes(a.id))
          expect(Object.keys(rig.files('a', /corrupt-\d+\/MANIFEST$/))).toHaveLength(limit + 1)
          expect(isInterrupted || limit > 10).toBe(true)
        }
      },
    )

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

  test.each(['raft', 'raft/snapshots'])('keeps its data on the disk to which %s links', async (name) => {
    const cluster = await bootstrapCluster()
    const [member, old] = [cluster.members[0], cluster.nodes[0]]
    await old.propose(5)
    await old.stop()
    const [link, disk] = [`${member.directory}/${name}`, `${member.directory}/disk`]
    renameSync(link, disk)
    symlinkSync(disk, link)
    writeFileSync(`${member.directory}/raft/MANIFEST`, 'damaged')

    const node = await member.open()
    expect([await node.read(null), node.id === old.id]).toEqual([5, false])
    expect(lstatSync(link).isSymbolicLink()).toBe(true)
    expect(readFileSync(`${member.directory}/raft/corrupt-1/MANIFEST`, 'utf8')).toBe('damaged')
    expect(readdirSync(`${member.directory}/raft/snapshots/corrupt-1`)).not.toEqual([])
  })
})

async function writeThrough(rig: Rig, node: TestNode, command: string): Promise<void> {
  await node.propose(command)
  await rig.sleep(4000)
}

describe('a member with old data', () => {
  /** Follows the advice for such a member, and checks that it has all data and its vote again. */
  async function expectRejoin(rig: Rig, old: TestNode, other: TestNode): Promise<void> {
    await old.stop()
    rig.kill(old.name)
    rig.disk(old.name).wipe()
    const node = await rig.node(old.name, { join: [other.name] })
    expect(await node.read(null)).toEqual(['kept', 'later'])
    await rig.until(() => other.status().confState.voters.includes(node.id))
    expect(ids(other)).not.toContain(old.id)
  }

  for (const role of ['leader', 'follower'])
    rigTest(`is shut out if it was the ${role}, and rejoins with an empty directory`, async (rig) => {
      const [a, b] = await rig.grow()
      await b.transferLeadership(role === 'leader' ? 'a' : 'b')
      const revert = rig.copy('a')
      await writeThrough(rig, a, 'later')
      revert()
      const first = await rig.node('a', obsoletePeer)
      await rig.until(() => first.health() === 'shut-out')
      await rig.sleep(30_000)
      const old = await rig.node('a', obsoletePeer)
      await rig.sleep(30_000)
      expect([old.health(), ids(b).includes(a.id)]).toEqual(['shut-out', true])
      await expect(old.propose('more')).rejects.toMatchObject({
        reason: 'shut-out',
        cause: { code: 'ERR_SHUT_OUT', message: expect.stringContaining('empty its directory') as string },
      })
      expect(await concatChunks(old.backup({ consistency: 'local' }))).not.toHaveLength(0)
      await expectRejoin(rig, old, b)
    })

  rigTest('is removed if it is from before a repair, and rejoins with an empty directory', async (rig) => {
    const [a] = await rig.grow()
    const revert = rig.copy('c')
    rig.corrupt('c', /\.wal$/)
    await writeThrough(rig, await rig.node('c', obsoletePeer), 'later')
    revert()
    const old = await rig.node('c', obsoletePeer)
    await rig.until(() => old.health() === 'removed')
    await expectRejoin(rig, old, a)
  })

  rigTest('does not replace a silent original from another machine', async (rig) => {
    const [a, , original] = await rig.grow()
    rig.copy('c', 'c2')
    await writeThrough(rig, a, 'later')
    rig.kill('c')
    const copy = await rig.node('c2', obsoletePeer)
    await rig.sleep(30_000)
    expect(copy.health()).toBe('shut-out')
    expect(ids(a)).toContain(original.id)
    expect(await (await rig.node('c', obsoletePeer)).read(null)).toEqual(['kept', 'later'])
  })
})

describe('a current copy', () => {
  for (const role of ['leader', 'follower'])
    rigTest(`succeeds a ${role} that is cut off, which is shut out when it returns`, async (rig) => {
      const [a] = await rig.grow()
      const transport = new MemTransport(rig.network, { address: 'c' })
      const start = vi.spyOn(transport, 'start')
      const original = await rig.node('c', { transport, join: ['a'] })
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
    for (const name of ['a', 'b', 'c'])
      expect(await (await rig.node(name, obsoletePeer)).read(null)).toEqual(['kept'])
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
      transport.start = (id, handler: ClusterTransportHandler) =>
        listen(id, {
          ...handler,
          handleRequest: async (peer, bytes, peerName) =>
            handler.handleRequest(peer, await intercept(bytes), peerName),
        })
    })
  }

  rigTest('of a member with corrupt data continues under the id that it has stored', async (rig) => {
    const [a] = await rig.grow()
    rig.corrupt('c', /\.wal$/)
    await crashAfterAdmission(rig, 'c', () => rig.node('c', obsoletePeer))
    const admitted = a.members().find(({ name }) => name === 'c')?.id
    const c = await rig.node('c', obsoletePeer)
    expect([c.id, await c.read(null)]).toEqual([admitted, ['kept']])
    expect(rig.files('c', /raft\.join/)).toEqual({})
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
