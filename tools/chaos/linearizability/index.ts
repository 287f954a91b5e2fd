/** Checks histories of client operations for linearizability. See README.md. */

export { checkLinearizability, type Verdict } from './check.ts'
export { formatHistory, HistoryRecorder, type Operation, type Value } from './history.ts'
