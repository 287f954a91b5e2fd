/**
 * The protocol between the runner and a worker process. Each request is a line of text; each response is a
 * line of JSON.
 *
 *     Request                                            Response fields
 *     (on startup)                                       version, runtime
 *     load NODES IN_FLIGHT PAYLOAD_BYTES COMPACT_EVERY   nodes
 *     run CPU_MILLISECONDS                               entries, cpuMicros, applied, payloadBytes
 *
 * `load` creates a new cluster. Responses are validated so that a worker that loses entries cannot report a
 * result.
 */

import { isDeepStrictEqual } from 'node:util'
import { parseObject, positiveNumber, WorkerError } from '../worker.ts'

/** The arguments of a `load` request. */
export interface Workload {
  readonly nodes: number
  /** Uncommitted proposals to maintain. Each round replaces the proposals that committed. */
  readonly inFlight: number
  readonly payloadBytes: number
  /** Number of applied entries between log compactions. */
  readonly compactEvery: number
}

export function validateLoaded(line: string, nodes: number): void {
  if (parseObject(line)['nodes'] !== nodes) throw new WorkerError(`expected ${nodes} nodes: ${line}`)
}

/** The response to `run`. */
export interface Turn {
  readonly entries: number
  readonly cpuMicros: number
}

/**
 * Validates that every node has completely applied the `appliedBefore` entries of earlier turns and those of
 * this one.
 */
export function parseTurn(line: string, appliedBefore: number, { nodes, payloadBytes }: Workload): Turn {
  const response = parseObject(line)
  const entries = positiveNumber(response, 'entries', line)
  const applied = appliedBefore + entries
  for (const [name, expected] of Object.entries({ applied, payloadBytes: applied * payloadBytes }))
    if (
      !isDeepStrictEqual(
        response[name],
        Array.from({ length: nodes }, () => expected),
      )
    )
      throw new WorkerError(`${name} must be ${expected} on each of ${nodes} nodes: ${line}`)
  return { entries, cpuMicros: positiveNumber(response, 'cpuMicros', line) }
}
