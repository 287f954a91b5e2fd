/** Runs the contract suites, and other checks of the two adapters, in a page. */

import { storageSuite, type TestFunction, transportSuite } from 'quorate-raft/testing'
import { BroadcastTransport } from '../broadcast-transport.ts'
import { IndexedDbStorage } from '../indexed-db-storage.ts'

const names = new WeakMap<IndexedDbStorage, string>()

async function open(name: string = crypto.randomUUID()): Promise<IndexedDbStorage> {
  const storage = await IndexedDbStorage.open(name)
  names.set(storage, name)
  return storage
}

const suites = {
  storage: (test: TestFunction) =>
    storageSuite({
      test,
      create: () => open(),
      reopen: (storage) => storage.close().then(() => open(names.get(storage))),
      crash: (storage) => open(names.get(storage)),
      destroy: (storage) => storage.close(),
      skip: { crashDuring: 'a page cannot interrupt the commit of a transaction' },
    }),
  transport: (test: TestFunction) =>
    transportSuite({
      test,
      create() {
        const cluster = crypto.randomUUID()
        return { open: () => new BroadcastTransport(cluster) }
      },
      wait: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
      timeoutMs: 20_000,
      overloadBytes: 8 * 2 ** 20,
    }),
}

/** Stores one byte of a large buffer, and returns the size of the buffer that is read back. */
export async function storedSize(): Promise<number | undefined> {
  const storage = await open()
  const data = new Uint8Array(8192).subarray(0, 1)
  const entry = { type: 'EntryNormal', index: 1, term: 1, data } as const
  await storage.write({ entries: [entry], hardState: null, snapshot: null, mustSync: true })
  const [stored] = (await open(names.get(storage))).entries(1, 2, Infinity) as (typeof entry)[]
  return stored?.data.buffer.byteLength
}

/** Writes after a request to delete another database, and then its own. Returns the outcomes. */
export async function writesAfterDeletions(): Promise<string[]> {
  const [other, storage] = [await open(), await open()]
  const outcomes: string[] = []
  for (const deleted of [other, storage]) {
    const request = indexedDB.deleteDatabase(names.get(deleted)!)
    await new Promise((resolve) => {
      for (const event of ['success', 'blocked']) request.addEventListener(event, resolve)
    })
    const [{ status }] = await Promise.allSettled([storage.writeMetadata(Uint8Array.of(1))])
    outcomes.push(status)
  }
  return outcomes
}

/** Returns the synchronous write methods that the storage has. IndexedDB could not store what they get. */
export async function synchronousWrites(): Promise<string[]> {
  const storage = await open()
  return ['append', 'createSnapshot', 'saveConfState', 'saveMetadata'].filter((name) => name in storage)
}

/** Stops node 1 once node 2 has heard from it, and resolves with the peer that node 2 reports as exited. */
export function exitedPeer(): Promise<number> {
  const [first, second] = [new BroadcastTransport('hint'), new BroadcastTransport('hint')]
  return new Promise((exited, reject) => {
    const handler = {
      exited,
      receive: () => void first.stop(),
      unreachable: reject,
      snapshotSent() {},
      handleRequest: () => Promise.resolve(new Uint8Array()),
      describe: () => new Uint8Array(),
    }
    Promise.all([first.start(1, handler), second.start(2, handler)])
      .then(() => first.send([{ type: 'MsgTimeoutNow', from: 1, to: 2, term: 1 }]))
      .catch(reject)
  })
}

export async function run(suite: keyof typeof suites): Promise<{ count: number; failures: string[] }> {
  const tests = new Map<string, () => Promise<void>>()
  suites[suite]((name, body) => tests.set(name, body))
  const failures: string[] = []
  for (const [name, body] of tests)
    await body().catch((error: unknown) => failures.push(`${name}: ${String(error)}`))
  return { count: tests.size, failures }
}
