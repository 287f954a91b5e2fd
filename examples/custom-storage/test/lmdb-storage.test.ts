import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type EntryNormal, RawNode } from 'quorate'
import { invariants, storageSuite } from 'quorate/testing'
import { describe, expect, onTestFinished, test } from 'vitest'
import { LmdbStorage } from '../lmdb-storage.ts'
import { runExample } from '../../../test/support/child.ts'

const directories = new WeakMap<LmdbStorage, string>()

function openAt(directory: string): LmdbStorage {
  // The suite cannot observe fsync. The strace test below covers it.
  const storage = LmdbStorage.open(directory, true)
  directories.set(storage, directory)
  return storage
}

function temporaryDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'quorate-lmdb-'))
}

const directoryOf = (storage: LmdbStorage): string => directories.get(storage) as string

describe('LmdbStorage', () => {
  storageSuite<LmdbStorage>({
    test,
    create: () => openAt(temporaryDirectory()),
    async reopen(storage) {
      await storage.close()
      return openAt(directoryOf(storage))
    },
    // Simulate a killed process by copying the files while the database is open.
    async crash(storage) {
      const [directory, copy] = [directoryOf(storage), temporaryDirectory()]
      cpSync(directory, copy, { recursive: true })
      await storage.close()
      rmSync(directory, { recursive: true })
      return openAt(copy)
    },
    async destroy(storage) {
      await storage.close()
      rmSync(directoryOf(storage), { recursive: true })
    },
    skip: {
      crashDuring: 'an LMDB transaction cannot be interrupted from JavaScript',
      snapshotStore: 'snapshots are stored inline',
    },
    seeds: [1, 2, 3],
  })

  test('throws on every call after a failed write', async () => {
    const storage = openAt(temporaryDirectory())
    const entry: EntryNormal = { type: 'EntryNormal', term: 1, index: 1, data: new Uint8Array(1) }
    const batch = { hardState: null, entries: [entry], snapshot: null, mustSync: true }
    storage.append(batch)
    await storage.close()
    const next = { ...batch, entries: [{ ...entry, index: 2 }] }
    expect(() => storage.append(next)).toThrow('LMDB write failed')
    expect(() => storage.append(next)).toThrow('LMDB write failed')
    expect(() => storage.lastIndex()).toThrow('LMDB write failed')
    const reopened = openAt(directoryOf(storage))
    expect(reopened.lastIndex()).toBe(1)
    await reopened.close()
    rmSync(directoryOf(reopened), { recursive: true })
  })

  test('opens a directory with a dot in its name', async () => {
    const directory = join(temporaryDirectory(), 'node.1')
    const storage = openAt(directory)
    await storage.close()
    const reopened = openAt(directory)
    await reopened.close()
    rmSync(dirname(directory), { recursive: true })
  })

  test('recovers the log of a RawNode across restarts', async () => {
    const directory = temporaryDirectory()
    onTestFinished(() => {
      rmSync(directory, { recursive: true })
    })
    for (let run = 1; run <= 3; run++) {
      const storage = openAt(directory)
      const raw = new RawNode({ id: 1, storage, invariants })
      if (storage.lastIndex() === 0) raw.bootstrap([{ id: 1 }])
      const commands: string[] = []
      const processReady = (): void => {
        while (raw.hasReady()) {
          const ready = raw.ready()
          storage.append(ready)
          for (const entry of ready.committedEntries) {
            if (entry.type !== 'EntryNormal') raw.applyConfChange(entry)
            else if (entry.data !== null) commands.push(new TextDecoder().decode(entry.data))
          }
          raw.advance(ready)
        }
      }
      processReady()
      raw.campaign()
      processReady()
      raw.propose(new TextEncoder().encode(`run ${run}`))
      processReady()
      expect(commands).toEqual(['run 1', 'run 2', 'run 3'].slice(0, run))
      await storage.close()
    }
  })

  test('the example recovers its sum after a restart', async () => {
    const { code, out, error } = await runExample('examples/custom-storage/main.ts')
    expect(error).toBe('')
    expect(out).toBe(['a', 'b', 'c'].map((name) => `node ${name} reads 100\n`).join(''))
    expect(code).toBe(0)
  })

  test('syncs each batch before append returns', () => {
    const cwd = fileURLToPath(new URL('../../..', import.meta.url))
    const program = `
        import { LmdbStorage } from './examples/custom-storage/lmdb-storage.ts'
        const storage = LmdbStorage.open(process.argv[1])
        for (let index = 1; index <= 5; index++) {
          const entry = { type: 'EntryNormal', term: 1, index, data: new Uint8Array(10) }
          storage.append({ hardState: null, entries: [entry], snapshot: null, mustSync: true })
          process.stdout.write('written')
        }
        process.exit()`
    const directory = temporaryDirectory()
    const straceArgs = [
      '-f',
      '-qq',
      '-e',
      'trace=fdatasync,fsync,msync,pwrite64,pwritev,writev,write',
      process.execPath,
    ]
    const command = [...straceArgs, '--import', 'tsx', '--input-type=module', '-e', program, directory]
    const { error, stderr, status } = spawnSync('strace', command, { cwd, encoding: 'utf8' })
    rmSync(directory, { recursive: true })
    if (error !== undefined) throw error
    expect(status).toBe(0)
    const calls = [...stderr.matchAll(/(sync|pwrite64|pwritev|writev)\(|write\(1, "written"/g)]
    const traces = calls
      .map(([, name]) => name ?? 'written')
      .join(' ')
      .split('written')
    expect(traces).toHaveLength(6)
    // Each append must write to a file and then sync it.
    for (const trace of traces.slice(0, 5)) expect(trace).toMatch(/(?:writev|pwritev|pwrite64)[^]* sync/)
  })
})
