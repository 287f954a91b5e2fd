import { defineMachine, type MachineNode, type Machines, table } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { concatChunks } from '../../src/common/encoding/chunks.ts'
import { readFile, runSync } from '../../src/storage/fs/steps.ts'
import { running, start } from '../machines/cluster.ts'
import { NodeCluster, type NodeOptions } from '../support/node-cluster.ts'
import { importSnippet } from './import-snippet.ts'
import { guideProgram } from './snippets.ts'

const bank = defineMachine({
  state: () => ({ accounts: table<boolean>() }),
  commands: {
    open({ state, emit }, email: string) {
      state.accounts.set(email, true)
      emit({ email })
    },
  },
})

function counterAt(...versions: number[]) {
  return defineMachine({
    state: () => ({ count: 0 }),
    commands: { add: ({ state }) => ++state.count },
    migrations: Object.fromEntries(versions.map((version) => [version, { name: `v${version}`, step() {} }])),
  })
}

const hasData = (bytes: Uint8Array): boolean => Buffer.from(bytes).includes('@example.com')

test('the steps for removing a machine delete its data from backups, and then from the files', async () => {
  const removed = await importSnippet<Machines>(guideProgram('removed-bank.ts'))
  await new NodeCluster().run(async (cluster) => {
    const write = () =>
      (
        cluster.node(1) as unknown as MachineNode<{ counter: ReturnType<typeof counterAt> }>
      ).machines.counter.add()
    async function deploy(machines: Machines, options?: NodeOptions): Promise<void> {
      for (const id of cluster.ids) {
        await cluster.stop(id)
        await (await cluster.start(id, running(machines, options))).barrier({ timeoutMs: 30_000 })
      }
      await cluster.sleep(10_000)
    }
    async function takeSnapshots(): Promise<void> {
      for (const id of cluster.ids) await cluster.node(id).snapshot()
      await cluster.sleep(1000)
    }
    const backupsWithData = async (): Promise<number> => {
      const backups = await Promise.all(cluster.ids.map((id) => concatChunks(cluster.node(id).backup())))
      return backups.filter(hasData).length
    }
    const filesWithData = (): string[] =>
      cluster.ids.flatMap((id) => {
        const { disk } = cluster.host(id)
        return disk.paths().filter((path) => hasData(runSync(disk, readFile(path))))
      })

    const on = await start(cluster, { bank, counter: counterAt(2) })
    for (let i = 0; i < 20; i++) await on(1).bank.open(`person-${i}@example.com`)
    await takeSnapshots()
    expect(await backupsWithData()).toBe(3)

    await deploy({ ...removed, counter: counterAt(2) })
    await deploy({ ...removed, counter: counterAt(2, 4) })
    await takeSnapshots()
    expect(await backupsWithData()).toBe(0)
    expect(filesWithData()).toEqual(cluster.ids.map(() => expect.stringMatching(/\.wal$/) as string))

    await deploy({ counter: counterAt(2, 4) })
    expect(cluster.node(1).status().version).toBe(4)
    expect(await backupsWithData()).toBe(0)

    await deploy({ counter: counterAt(2, 4) }, { snapshots: { trailingEntries: 0 } })
    expect(await write()).toBe(1)
    await cluster.sleep(1000)
    await takeSnapshots()
    expect(filesWithData()).toEqual([])
    expect(await backupsWithData()).toBe(0)
  })
})
