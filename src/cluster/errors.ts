/** The errors that the users of a node catch, for `quorate-raft/cluster` and `quorate-raft/node`. */

export { InvariantError, OptionsError, RaftError, type RaftErrorCode, UsageError } from '../base/errors.ts'
export { LogLostError, StorageError } from '../core/errors.ts'
export {
  BackupError,
  CommandRejectedError,
  DatabaseMismatchError,
  HandlerError,
  IncompleteChangeError,
  JoinError,
  OutcomeUnknownError,
  RefusedError,
  type RefusalReason,
  ResultCodecError,
  ResultOutdatedError,
  StateMachineError,
  VersionError,
  ShutdownTimeoutError,
  ShutOutError,
} from '../common/api/errors.ts'
