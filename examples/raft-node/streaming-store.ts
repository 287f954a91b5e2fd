/** The snapshot methods of a state machine that neither pauses for a snapshot nor holds one in memory. */

import type { SnapshotView } from 'quorate-raft/cluster'

export class Store {
  values = new Map<string, string>()
  snapshot(): SnapshotView {
    // A shallow copy is enough, because strings cannot change. If `apply` changes objects in place, copy
    // those objects too.
    const entries = [...this.values]
    return {
      *serialize() {
        for (const entry of entries) yield new TextEncoder().encode(`${JSON.stringify(entry)}\n`)
      },
    }
  }
  async restoreFrom(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.values = new Map()
    // A chunk can end at any byte, even inside a character.
    const decoder = new TextDecoder()
    let partialLine = ''
    for await (const chunk of chunks) {
      const lines = decoder.decode(chunk, { stream: true }).split('\n')
      lines[0] = partialLine + (lines[0] ?? '')
      partialLine = lines.pop() ?? ''
      for (const line of lines) {
        const [key, value] = JSON.parse(line) as [string, string]
        this.values.set(key, value)
      }
    }
  }
}
