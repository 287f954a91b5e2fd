/** Checks the fence of a command against the leader's draft. */

import { RefusedError } from '../../common/errors.ts'
import { decodeFence } from '../api/fence.ts'
import type { Store } from '../data/store.ts'
import type { Instance } from '../replica/instance.ts'

/**
 * Returns whether the machine that has granted a fence still has its token.
 * @param storeOf - returns the rows of a machine in the draft, including its initial values
 * @throws RefusedError if this leader cannot tell
 */
export function isFenceHeld(
  fence: string,
  instances: ReadonlyMap<string, Instance>,
  storeOf: (instance: Instance) => Store,
): boolean {
  const condition = decodeFence(fence)
  if (condition === null)
    throw new RefusedError('undecodable-command', 'The fence of the command is malformed')

  const [name, key, token] = condition
  const instance = instances.get(name)
  if (instance?.machine.tokenOf === undefined)
    throw new RefusedError('unknown-command', `The leader's release has no locks or jobs named ${name}`)

  const transaction = instance.begin(storeOf(instance))
  try {
    return instance.machine.tokenOf(transaction.state as never, key) === token
  } finally {
    transaction.close()
  }
}
