/**
 * The protocol between the runner and a worker process. Each request is a line of text; each response is a line of JSON.
 *
 *     Request                                            Response fields
 *     (on startup)                                       version, runtime
 *     load NODES IN_FLIGHT PAYLOAD_BYTES COMPACT_EVERY   nodes
 *     run CPU_MILLISECONDS                               entries, wallMicros, cpuMicros, applied, payloadBytes
 *
 * `load` creates a new cluster. Responses are validated so that a worker that loses entries cannot report a result.
 */

import { type Fields, parseObject, positiveNumber, WorkerError } from '../worker.ts'

/** The arguments of a `load` request. */
export interface Workload {
  readonly nodes: number
  /** Uncommitted proposals to maintain. Each round replaces the proposals that committed. */
  readonly inFlight: number
  readonly payloadBytes: number
  /** Number of applied entries between log compactions. */
  readonly compactEvery: number
}

/** Entries and bytes applied by each node since the last `load`. */
interface Applied {
  readonly applied: readonly number[]
  readonly payloadBytes: readonly number[]
}

/** The response to `run`. */
export interface Turn extends Applied {
  readonly entries: number
  readonly wallMicros: number
  readonly cpuMicros: number
}

export function validateLoaded(line: string, nodes: number): void {
  if (parseObject(line)['nodes'] !== nodes) throw new WorkerError(`expected ${nodes} nodes: ${line}`)
}

/** @param appliedBefore - entries applied before this turn */
export function parseTurn(line: string, appliedBefore: number, workload: Workload): Turn {
  const response = parseObject(line)
  const turn = {
    entries: positiveNumber(response, 'entries', line),
    wallMicros: positiveNumber(response, 'wallMicros', line),
    cpuMicros: positiveNumber(response, 'cpuMicros', line),
    ...parseApplied(response, line, workload),
  }
  if (turn.applied[0] !== appliedBefore + turn.entries)
    throw new WorkerError(
      `expected ${appliedBefore + turn.entries} applied entries, got ${turn.applied[0]}: ${line}`,
    )
  return turn
}

/** Validates that all nodes applied the same number of complete entries. */
function parseApplied(response: Fields, line: string, { nodes, payloadBytes: size }: Workload): Applied {
  const [applied, payloadBytes] = [
    integerArray(response, 'applied', line),
    integerArray(response, 'payloadBytes', line),
  ]
  if (applied.length !== nodes || payloadBytes.length !== nodes)
    throw new WorkerError(`expected counts for ${nodes} nodes: ${line}`)
  for (const [node, count] of applied.entries()) {
    if (count !== applied[0])
      throw new WorkerError(`nodes 1 and ${node + 1} have different applied counts: ${line}`)
    if (payloadBytes[node] !== count * size)
      throw new WorkerError(`expected ${count * size} payload bytes, got ${payloadBytes[node]}: ${line}`)
  }
  return { applied, payloadBytes }
}

function integerArray(response: Fields, name: string, line: string): readonly number[] {
  const list = response[name]
  if (!Array.isArray(list) || !list.every((value) => Number.isSafeInteger(value)))
    throw new WorkerError(`${name} must be an array of integers: ${line}`)
  return list as readonly number[]
}
