/** A peer in JavaScript: does what it is told on its standard input, and answers on its standard output (answers.ts). */

import { performance } from 'node:perf_hooks'
import { createInterface } from 'node:readline'
import { bytesPer } from '../allocation.ts'
import type { Machine } from './machine.ts'

/** What a group is asked to do. */
export interface GroupLoad {
  readonly nodes: number
  readonly outstanding: number
  readonly payloadBytes: number
  readonly compactEvery: number
}

/** A group in one thread, led by its first node; messages go by reference. */
export interface Group {
  readonly committed: number
  readonly machines: readonly Machine[]
  /** Keeps the proposals under way until so many more are committed. */
  run(entries: number): void
  /** Goes on until nothing is under way. */
  drain(): void
}

/** An implementation to be measured. */
export interface Peer {
  readonly peer: string
  readonly version: string
  group(load: GroupLoad): Group
  newPayload(size: number, sequence: number): unknown
}

/** Entries between two looks at the clock. */
const chunk = 500

/** Answers until the input ends. */
export async function serve(peer: Peer): Promise<void> {
  say({ peer: peer.peer, version: peer.version, runtime: `Node ${process.version}` })
  let group: Group | null = null
  let size = 0
  for await (const line of createInterface({ input: process.stdin })) {
    const [word, ...numbers] = line.split(' ')
    const [first = 0, outstanding = 0, payloadBytes = 0, compactEvery = 0] = numbers.map(Number)
    if (word === 'load') {
      group = peer.group({ nodes: first, outstanding, payloadBytes, compactEvery })
      size = payloadBytes
      say({ nodes: first })
    } else if (group === null) throw new Error(`a load comes first, not "${line}"`)
    else if (word === 'run') say(runFor(group, first * 1000))
    else if (word === 'allocation')
      say(allocation(group, first, (sequence) => peer.newPayload(size, sequence)))
    else throw new Error(`there is no such word: "${line}"`)
  }
}

/** Goes on for some time of the processor. */
function runFor(group: Group, micros: number): object {
  const before = group.committed
  const [cpu, wall] = [cpuMicros(), performance.now()]
  while (cpuMicros() - cpu < micros) group.run(chunk)
  group.drain()
  const wallMicros = Math.round((performance.now() - wall) * 1000)
  return {
    entries: group.committed - before,
    wallMicros,
    cpuMicros: cpuMicros() - cpu,
    ...stateOf(group),
  }
}

/** What is allocated for an entry over all nodes, its payload aside. */
function allocation(group: Group, entries: number, payload: (sequence: number) => unknown): object {
  const kept: unknown[] = Array.from({ length: entries }, () => null)
  const make = (count: number): void => {
    for (let i = 0; i < count; i++) kept[i] = payload(i)
  }
  // What is compiled meanwhile would count.
  for (let i = 0; i < 50; i++) make(entries)
  const ofPayload = bytesPer(make, entries)
  const all = bytesPer((count) => {
    group.run(count)
  }, entries)
  group.drain()
  return { bytesPerEntry: all - ofPayload, ...stateOf(group) }
}

function stateOf({ machines }: Group): { readonly applied: number[]; readonly payloadBytes: number[] } {
  return {
    applied: machines.map((one) => one.applied),
    payloadBytes: machines.map((one) => one.payloadBytes),
  }
}

/** Of all threads: compilation and collection of garbage are in it. */
function cpuMicros(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}

function say(answer: object): void {
  process.stdout.write(`${JSON.stringify(answer)}\n`)
}
