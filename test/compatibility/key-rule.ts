/** The application whose keys 1.0.0-rc.1 has evicted in `fixtures/1.0.0-rc.1/keys.json.gz`. */

import { join } from 'node:path'
import type { StateMachine } from 'quorate-raft/cluster'
import { commonOptions } from './application.ts'

export const mib = 2 ** 20

/** A command has a name, and the length of its result. */
export type Command = readonly [name: string, length: number]

/** Lists the names of the applied commands. A result starts with the length of that list. */
function names(): StateMachine<Command, string, void, string[]> {
  let applied: string[] = []
  return {
    apply: ([name, length]) => String(applied.push(name)).padEnd(length),
    query: () => applied,
    snapshot: () => Buffer.from(JSON.stringify(applied)),
    restore: (bytes) => void (applied = JSON.parse(Buffer.from(bytes).toString()) as string[]),
  }
}

/** Returns the options of a member, apart from its transport. */
export function memberOptions(root: string, name: string) {
  return {
    ...commonOptions,
    name,
    directory: join(root, name),
    members: { log: 'log', snapshot: 'snapshot' },
    stateMachine: names(),
  }
}
