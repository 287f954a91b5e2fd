/** Makes fenced writes under locks and leaderships, and checks each against the serial model. */

import { RefusedError } from '../../../../src/common/errors.ts'
import type { MachineCall } from '../../../../src/machines/api/call.ts'
import type { MachineClient } from '../../../../src/machines/api/client.ts'
import { defineMachine, type Machine } from '../../../../src/machines/api/definition.ts'
import type { Fence } from '../../../../src/machines/api/fence.ts'
import { isTemporary } from '../../../../src/machines/built-in/waiting.ts'
import type { World } from '../world.ts'
import type { MachineData } from './serial-model.ts'
import type { SimulatedMember } from './simulated-machines.ts'

export const fenceCoverage: readonly string[] = ['fenced write applied', 'fenced write refused']

export type GuardedMachine = Machine<MachineClient<{ write(context: never, token: number): void }>>

/** A write names the token of its fence, so the check does not rely on how the fence reaches the leader. */
export function guarded(): GuardedMachine {
  return defineMachine({
    state: () => ({ token: 0 }),
    commands: { write: ({ state }, token: number) => void (state.token = token) },
  })
}

/** Writes without looking at the fence's signal, as a process does that was paused after it had looked. */
export async function writeFenced(
  { machines, signal }: SimulatedMember<{ guarded: GuardedMachine }>,
  fence: Fence,
): Promise<void> {
  try {
    if (!signal.aborted) await machines.guarded.with({ fence, signal }).write(fence.token)
  } catch (error) {
    if (!isTemporary(error)) throw error
  }
}

export function isLockLost(error: unknown): boolean {
  return error instanceof RefusedError && error.reason === 'lock-lost'
}

/**
 * Checks that a fenced write was refused exactly if nobody held its token.
 * @param before - returns the model's data before the command
 */
export function checkFence(
  world: World,
  [machine, method, token]: MachineCall,
  isRefused: boolean,
  before: () => ReadonlyMap<string, MachineData>,
): void {
  if (machine !== 'guarded' || method === undefined) {
    if (isRefused) world.violated('Fencing', `${machine}.${method} was refused, although it had no fence`)
    return
  }

  const requests = before().get('locks')?.state['requests'] as Map<string, { token: number | null }>
  const isHeld = [...requests.values()].some((request) => request.token === token)
  if (isHeld === isRefused) {
    const problem = isHeld ? 'refused while its lock was held' : 'applied after its lock was lost'
    world.violated('Fencing', `a write with the token ${token as number} was ${problem}`)
  }
  world.cover(isRefused ? 'fenced write refused' : 'fenced write applied')
}
