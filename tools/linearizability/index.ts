/** Checks histories of client operations for linearizability. See README.md. */

export { checkLinearizability, type Verdict } from './check.ts'
export {
  formatHistory,
  HistoryError,
  HistoryRecorder,
  type Operation,
  parseHistory,
  type Value,
} from './history.ts'
