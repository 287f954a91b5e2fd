import type { NodeId } from 'quorate-raft'
import { type Outcome, RequestError } from './requests.ts'

export const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value))
export const decode = (data: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(data))

/** Sets a key or the address of a member. `null` deletes the key or removes the member. */
export type Command =
  | { type: 'set'; key: string; value: string | null }
  | { type: 'member'; member: NodeId; address: string | null }

/** WalStorage refuses a snapshot above 64 MiB, and without snapshots the log would fill the disk. */
const maxStateBytes = 32 * 2 ** 20

/** The replicated state. It depends only on the commands, so it is the same on every node. */
export class Machine {
  values = new Map<string, string>()
  /** RawNode knows only IDs. A removed member stays here as `null`, so that its ID is never used again. */
  addresses = new Map<NodeId, string | null>()
  #bytes = 0

  /** Returns the command's result, or an error if it is rejected. An exception would stop every node. */
  apply(command: Command): Outcome {
    switch (command.type) {
      case 'set':
        return this.#set(command.key, command.value)
      case 'member':
        this.addresses.set(command.member, command.address)
        return undefined
      default:
        // A node that skipped the command would differ from the others without an error.
        throw new Error('Cannot apply a command of an unknown type. Update this node')
    }
  }

  snapshot(): Uint8Array {
    return encode({ values: [...this.values], addresses: [...this.addresses], bytes: this.#bytes })
  }

  restore(data: Uint8Array): void {
    const saved = decode(data) as Saved
    this.values = new Map(saved.values)
    this.addresses = new Map(saved.addresses)
    this.#bytes = saved.bytes
  }

  /** Returns the previous value. */
  #set(key: string, value: string | null): Outcome {
    const previous = this.values.get(key)
    const bytes = this.#bytes - sizeOf(key, previous ?? null) + sizeOf(key, value)
    if (bytes > maxStateBytes) return new RequestError(507, 'The store is full')
    this.#bytes = bytes
    if (value === null) this.values.delete(key)
    else this.values.set(key, value)
    return previous
  }
}

type Saved = { values: [string, string][]; addresses: [NodeId, string | null][]; bytes: number }

/** Returns the bytes that a key takes in a snapshot. */
function sizeOf(key: string, value: string | null): number {
  return value === null ? 0 : encode([key, value]).length + 1
}
