/** Makes fenced writes under locks and leaderships. */

import { isTemporary } from '../../../../src/common/api/errors.ts'
import type { MachineClient } from '../../../../src/machines/api/client.ts'
import { defineMachine, type Machine } from '../../../../src/machines/api/definition.ts'
import type { Fence } from '../../../../src/machines/api/fence.ts'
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
