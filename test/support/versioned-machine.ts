import type { ApplyContext, VersionContext } from 'quorate-raft/cluster'
import { ListMachine } from './node-cluster.ts'

/**
 * A list whose snapshot format changes with each version. The command `vN` needs version N, and stops earlier
 * code.
 */
export class VersionedMachine extends ListMachine {
  readonly version: number
  readonly initialVersion: number

  constructor(version: number, initialVersion = 1) {
    super()
    this.initialVersion = initialVersion
    this.version = version
  }

  commandVersion(command: unknown): number {
    return Number(/^v(\d)$/.exec(String(command))?.[1] ?? 1)
  }

  migrate({ version }: ApplyContext): void {
    this.items.push(`migrated to ${version}`)
  }

  override apply(command: unknown, context?: ApplyContext): unknown {
    if (this.commandVersion(command) > this.version) throw new Error(`unknown command ${String(command)}`)
    this.items.push(command)
    return context?.version
  }

  checksum(): string {
    return `${this.version}:${this.items.length}`
  }

  override snapshot(context?: VersionContext): Uint8Array {
    return Buffer.from(JSON.stringify({ format: context?.version, items: this.items }))
  }

  override restore(bytes: Uint8Array, context?: VersionContext): void {
    const { format, items } = JSON.parse(Buffer.from(bytes).toString()) as {
      format: number
      items: unknown[]
    }
    if (format !== context?.version || format > this.version) throw new Error(`unexpected format ${format}`)
    this.items = items
  }
}
