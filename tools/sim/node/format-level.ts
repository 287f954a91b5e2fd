/**
 * Checks what a cluster writes at each format level. With the fault kind `activation`, it starts at level 1.
 */

import { Buffer } from 'node:buffer'
import type { StateObserver } from '../../../src/cluster/api/internals.ts'
import type { Envelope } from '../../../src/cluster/state/envelope.ts'
import type { SystemState } from '../../../src/cluster/state/system-state.ts'
import { collidingBits } from '../../support/crc-collision.ts'
import type { Rng } from '../common/env/rng.ts'
import type { TaggedCommand } from './command-log.ts'
import { taggedCodec } from './observed-machine.ts'
import type { World } from './world.ts'

/** Situations that a large batch of runs must reach. */
export const formatLevelCoverage: readonly string[] = [
  'command with the CRC-32 of another refused',
  'format level activated during faults',
  'key without a digest found at level 2',
]

/**
 * Returns the highest level at which a process creates a cluster. Some processes have no limit, so that
 * initial members that restart during the formation can record different levels.
 */
export function initialFormatLevelOf({ config }: World, rng: Rng): number {
  return config.faults.activation > 0 && rng.below(4) > 0 ? 1 : Infinity
}

/** Returns a command with the CRC-32 of `command`. Its id is `id` plus a fraction. */
export function withSameCrc(command: TaggedCommand, id: number): TaggedCommand {
  const withFraction = (bits: bigint): TaggedCommand => {
    const double = Buffer.alloc(8)
    double.writeDoubleBE(id)
    double.writeUInt32BE(Number(bits), 4)
    return { ...command, id: double.readDoubleBE() }
  }
  const encode = (one: TaggedCommand): Uint8Array => taggedCodec.encode(one)
  return withFraction(collidingBits(encode(command), 32, (bits) => encode(withFraction(bits))))
}

/** Adds the checks of the format level to the observer of a node that is starting. */
export function observeFormatLevel(
  world: World,
  observer: StateObserver<SystemState, Envelope>,
): StateObserver<SystemState, Envelope> {
  let before = summaryOf({ formatLevel: 1, version: 1, timestamp: 0 })
  return {
    ...observer,
    executed(envelope, state) {
      checkActivation(world, envelope, before, state)
      checkDigests(world, envelope, state)
      before = summaryOf(state)
      observer.executed(envelope, state)
    },
    loaded(state) {
      before = summaryOf(state)
      observer.loaded(state)
    },
  }
}

type Summary = Pick<SystemState, 'formatLevel' | 'version' | 'timestamp'>

function summaryOf({ formatLevel, version, timestamp }: Summary): Summary {
  return { formatLevel, version, timestamp }
}

function checkActivation(world: World, { operation }: Envelope, before: Summary, state: SystemState): void {
  if (operation.type !== 'activateVersion' || state.formatLevel === before.formatLevel) return
  if (operation.confIndex !== null) return world.cover('format level activated during faults')
  if (state.version === before.version && state.timestamp !== before.timestamp)
    world.violated('FormatLevel', `the first activation, at index ${state.index}, has set the time`)
}

function checkDigests(world: World, { operation }: Envelope, state: SystemState): void {
  if (operation.type !== 'command' || operation.idempotencyKey === null) return
  const { index, formatLevel, keys } = state
  const { evaluation, idempotencyKey } = operation
  const at = `at index ${index}, with format level ${formatLevel},`
  if (evaluation !== undefined && (evaluation.digest === undefined) !== (formatLevel === 1))
    world.violated('FormatLevel', `the effect ${at} ${formatLevel === 1 ? 'has a' : 'has no'} digest`)
  if (formatLevel === 1 && Iterator.from(keys.records()).some(([name]) => name.startsWith('digests/')))
    world.violated('FormatLevel', `the state ${at} has a record of digests`)
  const stored = keys.known.get(idempotencyKey)
  if (formatLevel === 2 && stored !== undefined && stored.digest === undefined)
    world.cover('key without a digest found at level 2')
}
