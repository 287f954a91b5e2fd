/** Runs the contract suites in a page. */

import { storageSuite, type TestFunction, transportSuite } from 'quorate/testing'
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

export async function run(suite: keyof typeof suites): Promise<{ count: number; failures: string[] }> {
  const tests = new Map<string, () => Promise<void>>()
  suites[suite]((name, body) => tests.set(name, body))
  const failures: string[] = []
  for (const [name, body] of tests)
    await body().catch((error: unknown) => failures.push(`${name}: ${String(error)}`))
  return { count: tests.size, failures }
}
