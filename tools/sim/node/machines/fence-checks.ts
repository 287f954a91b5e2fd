/** Checks each fenced write against the serial model. */

import { RefusedError } from '../../../../src/common/api/errors.ts'
import type { MachineCall } from '../../../../src/machines/api/call.ts'
import type { World } from '../world.ts'
import type { MachineData } from './serial-model.ts'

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
