/**
 * Observes refusals at `maxDataBytes`. The serial model and `RefusedNeverApplied` check that they change
 * nothing.
 */

import type { Draft } from '../../../../src/cluster/api/effects.ts'
import { RefusedError } from '../../../../src/common/api/errors.ts'
import type { MachineCall } from '../../../../src/machines/api/call.ts'
import type { World } from '../world.ts'

/** Situations that a large batch of runs must reach. */
export const quotaCoverage: readonly string[] = ['command refused at the quota']

/**
 * Returns whether a text reports a migration that has failed at the quota. The serial model checks that it
 * was allowed to.
 */
export function isQuotaFailure(text: string): boolean {
  return text.includes('has failed: it would grow the data')
}

export function observeQuota(world: World, draft: Draft): Draft {
  return {
    evaluate(call, ...rest) {
      try {
        return draft.evaluate(call, ...rest)
      } catch (error) {
        if (error instanceof RefusedError && error.reason === 'quota-exceeded') {
          const [machine, method] = call as MachineCall
          if (machine === 'locks' || machine === 'jobs' || [undefined, 'renew', 'revoke'].includes(method))
            world.violated('UnexpectedError', `an exempt command was refused: ${error.message}`, error)
          world.cover('command refused at the quota')
        }
        throw error
      }
    },
  }
}
