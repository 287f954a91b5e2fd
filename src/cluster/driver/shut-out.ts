/**
 * Replaces the timer of a node that has been shut out. Such a node only applies its log and gives local
 * backups.
 */

import type { Formation } from '../formation/formation.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Loop } from '../runtime/loop.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Snapshots } from '../snapshots/snapshots.ts'

interface Parts {
  readonly lifecycle: Lifecycle
  readonly loop: Loop
  readonly tasks: Tasks
  readonly snapshots: Pick<Snapshots, 'expire'>
  readonly formation: Pick<Formation, 'explainDelay'>
}

export function idleWhenShutOut({ lifecycle, loop, tasks, snapshots, formation }: Parts): void {
  lifecycle.onShutOut(() => {
    loop.replaceTimer(() => {
      tasks.expire(formation.explainDelay)
      snapshots.expire()
      loop.wake()
      loop.setRate(tasks.hasDeadlines ? 'every-tick' : 'off')
    })
    loop.wake()
  })
}
