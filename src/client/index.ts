/**
 * {@link connect} gives a Node.js process the machines of a cluster, without making it a member. This entry
 * point loads neither the Raft core, nor `RaftNode`, nor the write-ahead log.
 *
 * @example
 * ```ts
 * import { connect, OutcomeUnknownError } from 'quorate-raft/client'
 * import { map } from 'quorate-raft/machines'
 *
 * const client = await connect({
 *   endpoints: ['127.0.0.1:7100'],
 *   machines: { flags: map<boolean>() },
 * })
 * try {
 *   await client.machines.flags.set('dark-mode', true)
 * } catch (error) {
 *   if (error instanceof OutcomeUnknownError) console.error('The flag may have been set')
 *   throw error
 * } finally {
 *   await client.close()
 * }
 * ```
 *
 * @module quorate-raft/client
 */

export { connect, type ConnectOptions } from './connect.ts'
export type { Client } from './client.ts'
export type { TlsFiles } from '../transport/tcp/tls-files.ts'
export { OptionsError, RaftError, UsageError } from '../base/errors.ts'
export { LockLostError, PositionError } from '../machines/api/errors.ts'
export {
  CommandRejectedError,
  HandlerError,
  OutcomeUnknownError,
  RefusedError,
  ResultCodecError,
  ResultOutdatedError,
} from '../common/api/errors.ts'
export { TransportError } from '../transport/tcp/errors.ts'
