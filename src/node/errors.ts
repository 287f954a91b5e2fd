/** The errors that the users of a node catch, for `quorate/cluster` and `quorate/node`. */

export {
  ConfChangeError,
  InvariantError,
  LogLostError,
  OptionsError,
  RaftError,
  type RaftErrorCode,
  StorageError,
  UsageError,
} from '../core/errors.ts'
export {
  BackupError,
  CommandRejectedError,
  HandlerError,
  IncompleteChangeError,
  JoinError,
  OutcomeUnknownError,
  RefusedError,
  type RefusalReason,
  ResultCodecError,
  ResultOutdatedError,
  StateMachineError,
  StateMismatchError,
  VersionError,
  ShutdownTimeoutError,
  ShutOutError,
} from '../common/errors.ts'
