/** The reasons for which a node refuses a request, in words. The console and the visualizer show them. */

import type { ConfChangeRefusal, DropReason, ElectionRefusal, TransferRefusal } from 'quorate-raft'

export const reasons: Readonly<
  Record<ElectionRefusal | TransferRefusal | DropReason | ConfChangeRefusal, string>
> = {
  // Elections
  'not-promotable': 'the node is not a voter, or is installing a snapshot',
  'in-lease': 'the lease of the leader has not expired (thesis §6.4.1)',
  'unapplied-conf-change': 'the node has to apply a membership change first',
  'uncommitted-conf-change': 'the node has to learn first that a membership change is committed',
  'term-overflow': 'the term has reached its maximum',

  // Leadership transfers
  'not-a-voter': 'only a voter can lead',
  'already-leader': 'the node is already the leader',
  'in-progress': 'the transfer is already in progress',

  // Proposals and reads
  'no-leader': 'no leader is known',
  'not-leader': 'the node is not the leader, and forwarding is disabled',
  transferring: 'a leadership transfer is in progress',
  overloaded: 'too many entries are uncommitted',
  removed: 'the leader is no longer a member',
  'index-overflow': 'the log has reached its maximum index',
  'leadership-lost': 'the node is no longer the leader',

  // Membership changes
  'conf-change-in-progress': 'another change is in progress, or the leader has just been elected',
  'already-joint': 'the cluster must leave the joint configuration first (§6)',
  'not-joint': 'the configuration is not joint',
  // The core has other causes for this code, but the changes that these programs propose cannot meet them.
  'invalid-conf-change': 'the cluster would have no voter left',
}
