import type { Replica } from '../replica.ts'
import { KeyClient } from './key-client.ts'

/** There are few keys, so that requests often conflict. */
export const keys = ['a', 'b', 'c'] as const
export type Key = (typeof keys)[number]

/** What the clients know during one scenario. Add the checks of your own commands here. */
export class Clients {
  readonly keys = { a: new KeyClient('a'), b: new KeyClient('b'), c: new KeyClient('c') }

  /** Reads and checks the whole state. Every scenario ends with this call on each node. */
  async readAll(replica: Replica): Promise<void> {
    for (const key of keys) await this.keys[key].read(replica)
  }
}
