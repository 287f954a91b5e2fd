import { setImmediate } from 'node:timers/promises'
import type { AsyncStorage, Entry, RawNode, Ready, Snapshot, Transport } from 'quorate-raft'

export interface Application {
  restore(snapshot: Snapshot): void
  apply(entry: Entry): void
  /** The next Ready waits for this, so a snapshot from the leader cannot overtake one that is taken here. */
  afterReady(ready: Ready): Promise<void>
}

export interface ReadyLoop {
  /** Call this after each input to the RawNode. */
  schedule(): void
  /** Resolves once the loop has no work left, or has stopped. */
  idle(): Promise<void>
  /** Resolves once the current Ready has been processed. */
  stop(): Promise<void>
}

/** After an error, the loop calls `onError` and stops. A node must not continue after a failed write. */
export function createReadyLoop(
  raw: RawNode,
  storage: AsyncStorage,
  transport: Pick<Transport, 'send'>,
  app: Application,
  onError: (error: unknown) => void,
): ReadyLoop {
  let running: Promise<void> | null = null
  let isStopped = false

  async function run(): Promise<void> {
    await setImmediate() // Inputs that arrive together share one write.
    while (raw.hasReady()) {
      if (isStopped) break
      const ready = raw.ready()
      transport.send(ready.messages) // 1. Safe to send before the write.
      await storage.write(ready) // 2. Atomic, and synced if necessary.
      transport.send(ready.persistedMessages) // 3. These depend on it.
      // 4. Apply the snapshot, then the entries.
      if (ready.snapshot !== null) app.restore(ready.snapshot)
      for (const entry of ready.committedEntries) {
        if (entry.type !== 'EntryNormal') raw.applyConfChange(entry)
        app.apply(entry)
      }
      raw.advance(ready) // 5. Report completion.
      await app.afterReady(ready)
    }
    running = null
  }

  return {
    schedule() {
      running ??= run().catch(onError)
    },
    async idle() {
      await running
    },
    async stop() {
      isStopped = true
      await running
    },
  }
}
