/** The log that the tests of this folder begin with. */

import { MemStorage } from 'quorate'
import { RaftLog } from '../../../src/core/log/raft-log.ts'
import { entriesOf, snapshotAt } from '../../support/entries.ts'

/** A storage with a snapshot at 3 of term 1, and entries 4 to 6 of terms 1, 2, 2. */
export function storage(): MemStorage {
  const stored = new MemStorage()
  stored.append({ hardState: null, entries: [], snapshot: snapshotAt(3, 1), mustSync: true })
  stored.append({ hardState: null, entries: entriesOf([1, 2, 2], 4), snapshot: null, mustSync: true })
  return stored
}

/** The same, with entries 7 and 8 of term 3 that are not durable. */
export function log(maxApplyingSize = Infinity): RaftLog {
  const raftLog = new RaftLog(storage(), maxApplyingSize)
  raftLog.append(entriesOf([3, 3], 7))
  return raftLog
}
