import { expect, it } from 'vitest'
import { WorkerError } from '../worker.ts'
import { parseAllocation, parseHello, parseTurn, validateLoaded } from './protocol.ts'

const workload = { nodes: 3, inFlight: 64, payloadBytes: 100, compactEvery: 10_000 }
const valid = {
  entries: 500,
  wallMicros: 2000,
  cpuMicros: 1000,
  applied: [700, 700, 700],
  payloadBytes: [70_000, 70_000, 70_000],
}

it('parses a valid run response', () => {
  expect(parseTurn(JSON.stringify(valid), 200, workload)).toEqual(valid)
})

it.each([
  ['invalid JSON', 'Segmentation fault'],
  ['a top-level array', '[1, 2]'],
  ['no fields', '{}'],
  ['zero entries', { ...valid, entries: 0 }],
  ['a negative time', { ...valid, cpuMicros: -1 }],
  ['a non-numeric time', { ...valid, wallMicros: '2000' }],
  ['a missing node', { ...valid, applied: [700, 700], payloadBytes: [70_000, 70_000] }],
  ['a lagging node', { ...valid, applied: [700, 700, 699] }],
  ['the wrong payload size', { ...valid, payloadBytes: [70_000, 70_000, 69_999] }],
  ['a fractional count', { ...valid, applied: [700.5, 700.5, 700.5] }],
  ['more entries than were applied', { ...valid, entries: 501 }],
])('rejects a run response with %s', (_, response) => {
  const line = typeof response === 'string' ? response : JSON.stringify(response)
  expect(() => parseTurn(line, 200, workload)).toThrow(WorkerError)
})

it('rejects invalid startup, load and allocation responses', () => {
  expect(() => parseHello('{"version":"","runtime":"Rust"}')).toThrow(WorkerError)
  expect(() => validateLoaded('{"nodes":5}', 3)).toThrow(WorkerError)
  const line = JSON.stringify({ ...valid, bytesPerEntry: null })
  expect(() => parseAllocation(line, workload)).toThrow('bytesPerEntry must be a positive number')
})
