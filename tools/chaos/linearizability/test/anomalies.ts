/**
 * Anomalies to inject into a linearizable history with unique values. Each changes one output in a way that
 * no pending operation can explain.
 */

import type { Random } from 'quorate-raft'
import type { Value } from '../index.ts'
import { type MutableOperation, pick } from './generate.ts'

export interface Anomaly {
  readonly name: string
  /** Returns the outputs that would give `op` this anomaly. */
  readonly outputs: (op: MutableOperation, keyHistory: readonly MutableOperation[]) => readonly unknown[]
}

/** Injects the anomaly. Returns the changed operation, or `null` if no operation is suitable. */
export function inject(
  history: MutableOperation[],
  { outputs }: Anomaly,
  random: Random,
): MutableOperation | null {
  const candidates = history.filter(succeeded)
  while (candidates.length > 0) {
    const [op] = candidates.splice(Math.floor(random() * candidates.length), 1) as [MutableOperation]
    const keyHistory = history.filter(({ key }) => key === op.key)
    const all = outputs(op, keyHistory)
    if (all.length === 0) continue
    op.output = pick(random, all)
    return op
  }
  return null
}

const precedes = (op: MutableOperation, other: MutableOperation): boolean =>
  op.returned !== null && op.returned < other.invoked
const succeeded = (op: MutableOperation): boolean => op.returned !== null && op.failed !== true
const successfulOps = (keyHistory: readonly MutableOperation[], kind: string): MutableOperation[] =>
  keyHistory.filter((op) => op.kind === kind && succeeded(op))
const before = (ops: readonly MutableOperation[], other: MutableOperation): MutableOperation[] =>
  ops.filter((op) => precedes(op, other))
const after = (ops: readonly MutableOperation[], other: MutableOperation): MutableOperation[] =>
  ops.filter((op) => precedes(other, op))
const failedOps = (keyHistory: readonly MutableOperation[], kind: string): MutableOperation[] =>
  keyHistory.filter((op) => op.kind === kind && op.failed === true)
const inputs = (ops: readonly MutableOperation[]): unknown[] => ops.map(({ input }) => input)
const expectedValue = (op: MutableOperation): Value => (op.input as { from: Value }).from
const writtenValue = ({ input, kind }: MutableOperation): unknown =>
  kind === 'cas' ? (input as { to: Value }).to : input

const readAnomaly = (
  name: string,
  outputs: (read: MutableOperation, keyHistory: readonly MutableOperation[]) => readonly unknown[],
): Anomaly => ({
  name,
  outputs: (op, keyHistory) => (op.kind === 'read' ? outputs(op, keyHistory) : []),
})

/** Turns a cas mismatch into a success. */
const casAnomaly = (
  name: string,
  isImpossible: (cas: MutableOperation, keyHistory: readonly MutableOperation[]) => boolean,
): Anomaly => ({
  name,
  outputs: (op, keyHistory) => (op.kind === 'cas' && isImpossible(op, keyHistory) ? [true] : []),
})

export const anomalies: readonly Anomaly[] = [
  readAnomaly('a stale read', (read, keyHistory) => {
    const writes = successfulOps(keyHistory, 'write')
    const overwriting = before(writes, read)
    return inputs(writes.filter((old) => overwriting.some((later) => precedes(old, later))))
  }),
  readAnomaly('a lost write', (read, keyHistory) =>
    before(successfulOps(keyHistory, 'write'), read).length > 0 ? [null] : [],
  ),
  readAnomaly('a phantom value', () => ['never written']),
  readAnomaly('a read from the future', (read, keyHistory) =>
    inputs(after(successfulOps(keyHistory, 'write'), read)),
  ),
  readAnomaly('a failed write that took effect', (read, keyHistory) =>
    inputs(before(failedOps(keyHistory, 'write'), read)),
  ),
  readAnomaly('a non-monotonic read: the older value after the newer one', (read, keyHistory) => {
    const writes = successfulOps(keyHistory, 'write')
    const seen = new Set(before(successfulOps(keyHistory, 'read'), read).map(({ output }) => output))
    const newer = writes.filter(({ input }) => seen.has(input))
    return inputs(writes.filter((old) => newer.some((later) => precedes(old, later))))
  }),
  readAnomaly('a value that comes back after it was overwritten', (read, keyHistory) => {
    const overwriting = before(successfulOps(keyHistory, 'write'), read)
    return successfulOps(keyHistory, 'read')
      .filter((first) => overwriting.some((write) => precedes(first, write) && first.output !== write.input))
      .map(({ output }) => output)
  }),
  casAnomaly(
    'a cas that succeeded twice',
    (cas, keyHistory) =>
      cas.output === false &&
      successfulOps(keyHistory, 'cas').some(
        (op) => op.output === true && expectedValue(op) === expectedValue(cas),
      ),
  ),
  casAnomaly(
    'a cas that succeeded on a value that was never written',
    (cas, keyHistory) =>
      expectedValue(cas) !== null &&
      !keyHistory.some((op) => op.kind !== 'read' && writtenValue(op) === expectedValue(cas)),
  ),
]
