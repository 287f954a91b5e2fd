/**
 * What a peer says, a line of JSON for each thing that it was told:
 *
 *     (at first)          {"peer","version","runtime"}
 *     load N O P C        {"nodes"}                            a new group of N nodes, O outstanding, P bytes, compacting every C
 *     run MILLISECONDS    {"entries","wallMicros","cpuMicros",  at work for so long, by the processor's time
 *                          "applied":[...],"payloadBytes":[...]}  by each node since the load
 *     allocation ENTRIES  {"bytesPerEntry","applied","payloadBytes"}
 *
 * Whatever else it says is an error: a peer that lost or invented something was not measured.
 */

/** Who it is. */
export interface Hello {
  readonly peer: string
  readonly version: string
  readonly runtime: string
}

/** What each node has applied since the load. */
interface Applied {
  readonly applied: readonly number[]
  readonly payloadBytes: readonly number[]
}

/** A turn. */
export interface Ran extends Applied {
  readonly entries: number
  readonly wallMicros: number
  readonly cpuMicros: number
}

/** What was allocated for each entry, over all nodes. */
export interface Allocation extends Applied {
  readonly bytesPerEntry: number
}

/** It said something that cannot be, or nothing. */
export class PeerError extends Error {
  override readonly name = 'PeerError'
}

export function readHello(line: string): Hello {
  const { peer, version, runtime } = fields(line)
  for (const text of [peer, version, runtime])
    if (typeof text !== 'string' || text === '') throw new PeerError(`it does not say who it is: ${line}`)
  return { peer, version, runtime } as Hello
}

/** @param nodes - how many it was asked for */
export function checkLoaded(line: string, nodes: number): void {
  if (fields(line)['nodes'] !== nodes)
    throw new PeerError(`it was asked for a group of ${nodes} nodes: ${line}`)
}

/**
 * @param before - what was applied before this turn
 * @param load - what it was asked to do
 */
export function readRan(line: string, before: number, load: { nodes: number; payloadBytes: number }): Ran {
  const all = fields(line)
  const ran = {
    entries: positive(all, 'entries', line),
    wallMicros: positive(all, 'wallMicros', line),
    cpuMicros: positive(all, 'cpuMicros', line),
    ...readApplied(all, line, load),
  }
  if (ran.applied[0] !== before + ran.entries)
    throw new PeerError(`${ran.entries} entries after ${before} are not ${ran.applied[0]} applied: ${line}`)
  return ran
}

export function readAllocation(line: string, load: { nodes: number; payloadBytes: number }): Allocation {
  const all = fields(line)
  return { bytesPerEntry: positive(all, 'bytesPerEntry', line), ...readApplied(all, line, load) }
}

/** Every node has applied the same, and all of it. */
function readApplied(
  all: Fields,
  line: string,
  { nodes, payloadBytes: size }: { nodes: number; payloadBytes: number },
): Applied {
  const [applied, payloadBytes] = [numbers(all, 'applied', line), numbers(all, 'payloadBytes', line)]
  if (applied.length !== nodes || payloadBytes.length !== nodes)
    throw new PeerError(`there are ${nodes} nodes: ${line}`)
  for (const [node, count] of applied.entries()) {
    if (count !== applied[0]) throw new PeerError(`node ${node + 1} has not applied what node 1 has: ${line}`)
    if (payloadBytes[node] !== count * size)
      throw new PeerError(`${count} entries of ${size} bytes are not ${payloadBytes[node]} bytes: ${line}`)
  }
  return { applied, payloadBytes }
}

type Fields = Readonly<Record<string, unknown>>

function fields(line: string): Fields {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch (error) {
    throw new PeerError(`it said what is no JSON: ${line}`, { cause: error })
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new PeerError(`it said what is no object: ${line}`)
  return value as Fields
}

function positive(all: Fields, name: string, line: string): number {
  const value = all[name]
  if (typeof value !== 'number' || !Number.isFinite(value) || value <= 0)
    throw new PeerError(`${name} is not a number above 0: ${line}`)
  return value
}

function numbers(all: Fields, name: string, line: string): readonly number[] {
  const list = all[name]
  if (!Array.isArray(list) || !list.every((value) => Number.isSafeInteger(value)))
    throw new PeerError(`${name} is not a list of whole numbers: ${line}`)
  return list as readonly number[]
}
