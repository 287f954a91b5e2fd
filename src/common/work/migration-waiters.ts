/**
 * Holds the commands that were refused with `migrating`, until the leader has converted their state machine's
 * data to a new version. If they were retried meanwhile, thousands of them would overload the leader, and the
 * commands of other machines would be refused.
 */

import type { Clock } from '../time/clock.ts'

const pollMs = 100

export class MigrationWaiters<Command> {
  readonly #clock: Clock
  readonly #migration: () => string | null
  readonly #release: (commands: Command[]) => void
  readonly #commands = new Set<Command>()
  #cancelTimer = (): void => {}

  /**
   * @param migration - returns the name of the machine that is being migrated, or `null`. This information
   * may lag behind the leader, so even with `null`, the commands wait for `pollMs`
   * @param release - receives the commands once they may be retried
   */
  constructor(clock: Clock, migration: () => string | null, release: (commands: Command[]) => void) {
    this.#clock = clock
    this.#migration = migration
    this.#release = release
  }

  add(command: Command): void {
    if (this.#commands.size === 0) this.#wait(this.#migration())
    this.#commands.add(command)
  }

  delete(command: Command): void {
    if (!this.#commands.has(command)) return
    this.#commands.delete(command)
    if (this.#commands.size === 0) this.#cancelTimer()
  }

  #wait(machine: string | null): void {
    this.#cancelTimer = this.#clock.setTimer(pollMs, () => {
      if (machine !== null && this.#migration() === machine) return this.#wait(machine)
      const commands = [...this.#commands]
      this.#commands.clear()
      this.#release(commands)
    })
  }
}
