/** The log message with which taking, sending or installing a snapshot ends. */

import type { Config } from '../runtime/config.ts'

/** Logs that an operation on a snapshot has completed, with its duration. */
export function logCompletion(
  { clock, log }: Config<'clock' | 'log'>,
  message: string,
  fields: object,
  startedAt: number,
): void {
  log('info', message, { ...fields, durationMs: Math.round(clock.now() - startedAt) })
}
