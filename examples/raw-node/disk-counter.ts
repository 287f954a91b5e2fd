/** A counter in SQLite, which stores the index of each entry together with its effect. */

import { existsSync, writeFileSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import type { Entry, Snapshot } from 'quorate-raft'
import { decode, encode } from './raw-counter.ts'

export class DiskCounter {
  readonly #database: DatabaseSync

  constructor(path: string) {
    // SQLite would let every user read a new file.
    if (!existsSync(path)) writeFileSync(path, '', { flag: 'a', mode: 0o600 })
    this.#database = new DatabaseSync(path)
    this.#database.exec(`
      CREATE TABLE IF NOT EXISTS counter (id INTEGER PRIMARY KEY, total, applied);
      INSERT OR IGNORE INTO counter VALUES (1, 0, 0)`)
  }

  get state(): { total: number; applied: number } {
    const row = this.#database.prepare('SELECT total, applied FROM counter').get()
    return { total: Number(row?.['total']), applied: Number(row?.['applied']) }
  }

  apply(entry: Entry): void {
    const amount = entry.type === 'EntryNormal' && entry.data !== null ? decode(entry.data) : 0
    this.#commit(this.state.total + amount, entry.index)
  }

  snapshot(): Uint8Array {
    return encode(this.state.total)
  }

  restore(snapshot: Snapshot): void {
    this.#commit(decode(snapshot.data), snapshot.index)
  }

  close(): void {
    this.#database.close()
  }

  /** With two transactions, a crash between them would repeat or skip a command. */
  #commit(total: number, applied: number): void {
    this.#database.prepare('UPDATE counter SET total = ?, applied = ?').run(total, applied)
  }
}
