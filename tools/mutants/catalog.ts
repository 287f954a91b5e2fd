/**
 * The seeded bugs: realistic protocol mistakes, each written as a search-and-replace on one source file.
 *
 * Ids that start with W, T and N are in the WAL, the TCP transport and RaftNode. The others are in the core or its simulated
 * environment.
 */

export interface Mutant {
  readonly id: string
  readonly description: string
  /** Path relative to the repository root. */
  readonly file: string
  /** Source text to replace. Must occur exactly once in the file. */
  readonly find: string
  readonly replace: string
}

/** A mutant in code that no simulator reaches. */
export interface SuiteMutant extends Mutant {
  /** Test files and directories. At least one of their tests must fail. */
  readonly suites: readonly string[]
}

const raft = 'src/core/raft/'

const rawNodeMutants: readonly Mutant[] = [
  // Replication, elections and reads.
  {
    id: 'M01',
    description: 'the leader commits entries from an earlier term by counting replicas (figure 8)',
    file: `${raft}commit.ts`,
    find: 'raft.log.term(quorumIndex) === raft.term',
    replace: 'raft.log.term(quorumIndex) <= raft.term',
  },
  {
    id: 'M02',
    description: 'a vote is sent before it is durable',
    file: `${raft}election.ts`,
    find: 'raft.outbox.sendAfterPersist({ type, from: raft.id, to: m.from, term, reject, committed })',
    replace: 'raft.outbox.send({ type, from: raft.id, to: m.from, term, reject, committed })',
  },
  {
    id: 'M03',
    description: 'term and vote are not written atomically',
    file: 'src/sim/raw-node/env/disk.ts',
    find: '    this.#visible.apply(record)\n    this.#pending.push(record)\n',
    replace: `    const before = this.#visible.hardState
    this.#visible.apply(record)
    if (record.kind === 'write' && record.hardState !== null && before !== null)
      this.#pending.push({ kind: 'write', hardState: { ...record.hardState, term: before.term }, entries: [], snapshot: null })
    this.#pending.push(record)
`,
  },
  {
    id: 'M04',
    description: 'stepping down clears the vote of the current term',
    file: `${raft}transitions.ts`,
    find: "  setRole(raft, { name: 'follower', leader })",
    replace: "  raft.vote = null\n  setRole(raft, { name: 'follower', leader })",
  },
  {
    id: 'M05',
    description: 'the up-to-date check compares only log lengths',
    file: `${raft}election.ts`,
    find: 'return candidate.term > own.term || (candidate.term === own.term && candidate.index >= own.index)',
    replace: 'return candidate.index >= own.index',
  },
  {
    id: 'M06',
    description: 'a follower keeps conflicting entries',
    file: `${raft}append-entries.ts`,
    find: '  if (conflict === null) return\n',
    replace: '  if (conflict === null || conflict <= log.lastIndex) return\n',
  },
  {
    id: 'M07',
    description: 'a delayed append truncates matching entries',
    file: `${raft}append-entries.ts`,
    find: 'const conflict = log.findConflict(entries)',
    replace: 'const conflict = entries.find(({ index }) => index > log.committed)?.index ?? null',
  },
  {
    id: 'M08',
    description: 'a follower advances its commit index past the last entry of the append',
    file: `${raft}append-entries.ts`,
    find: 'commitTo(raft, Math.min(m.commit, lastNew))',
    replace: 'commitTo(raft, Math.min(m.commit, log.lastIndex))',
  },
  {
    id: 'M09',
    description: 'a heartbeat carries a commit index above the match index of the follower',
    file: `${raft}heartbeat.ts`,
    find: 'const commit = Math.min(progress.match, raft.log.committed)',
    replace: 'const commit = raft.log.committed',
  },
  {
    id: 'M10',
    description: 'entries are acknowledged before they are durable',
    file: `${raft}append-entries.ts`,
    find: '  acknowledge(raft, m, lastNew)\n',
    replace:
      "  raft.outbox.send({ type: 'MsgAppResp', from: raft.id, to: m.from, term: raft.term, session: m.session, reject: false, match: lastNew })\n",
  },
  {
    id: 'M11',
    description: 'the leader counts itself toward a quorum before its entries are durable',
    file: `${raft}replication.ts`,
    find: '  // With synchronous writes, `advance`',
    replace:
      '  if (leader.selfAckDue && leader.progress.get(raft.id)?.maybeUpdate(raft.log.lastIndex)) maybeCommit(raft, leader)\n  // ',
  },
  {
    id: 'M12',
    description: 'a follower accepts entries from the leader of an earlier term',
    file: `${raft}step.ts`,
    find: 'if (m.term < raft.term) {',
    replace: "if (m.term < raft.term && m.type !== 'MsgApp') {",
  },
  {
    id: 'M13',
    description: 'a candidate does not step down for the leader of its term',
    file: `${raft}step.ts`,
    find: "  if (name === 'follower' || name === 'leader') return\n",
    replace: "  if (name !== 'pre-candidate') return\n",
  },
  {
    id: 'M14',
    description: 'election timeouts are not randomized',
    file: `${raft}transitions.ts`,
    find: 'Math.floor(fraction * electionTick)',
    replace: 'Math.floor(0 * fraction * electionTick)',
  },
  {
    id: 'M15',
    description: 'a pre-vote request raises the term of the receiver',
    file: `${raft}step.ts`,
    find: "  if (m.type === 'MsgPreVote') return\n",
    replace: '',
  },
  {
    id: 'M16',
    description: 'a follower grants votes while it has an active leader',
    file: `${raft}step.ts`,
    find: 'return leaderOf(raft) !== null && raft.electionElapsed < raft.options.electionTick',
    replace: 'return false',
  },
  {
    id: 'M16b',
    description: 'followers do not honor the leader lease',
    file: `${raft}heartbeat.ts`,
    find: '  raft.leaseExpiresAt = raft.ticks + raft.options.electionTick\n',
    replace: '',
  },
  {
    id: 'M17',
    description: 'a leader without a quorum never steps down',
    file: `${raft}tick.ts`,
    find: 'if (raft.options.checkQuorum && !checkQuorum(raft, leader)) return',
    replace: 'if (raft.options.checkQuorum && raft.term < 0 && !checkQuorum(raft, leader)) return',
  },
  {
    id: 'M18',
    description: 'the leader serves a read before committing an entry in its term',
    file: `${raft}read-index.ts`,
    find: '  if (!hasCommittedInTerm(raft)) leader.reads.awaitingCommit.push(request)\n  else confirmLeadership',
    replace: '  confirmLeadership',
  },
  {
    id: 'M19',
    description: 'a response to an earlier heartbeat round confirms a read',
    file: `${raft}read-only.ts`,
    find: 'round: this.#round + 1 })',
    replace: 'round: this.#round })',
  },
  {
    id: 'M20',
    description: 'a read is served before its index is applied',
    file: 'src/sim/raw-node/env/applier.ts',
    find: 'const ready = this.#confirmed.filter((read) => read.index <= index)',
    replace: 'const ready = this.#confirmed.filter((read) => read.index >= 0)',
  },
  {
    id: 'M21',
    description: 'ticks missed during a process pause do not count against the lease',
    file: 'src/sim/raw-node/env/node.ts',
    find: "readOnly === 'lease-based' ? Math.min(this.#missedTicks, electionTick) : 0",
    replace: "readOnly === 'lease-based' ? Math.min(this.#missedTicks, 0 * electionTick) : 0",
  },
  {
    id: 'M21b',
    description: 'a lease never expires',
    file: `${raft}read-index.ts`,
    find: 'return start !== null && raft.ticks - start < raft.options.electionTick - 1',
    replace: 'return start !== -1 && leader.reads.round > 1',
  },
  {
    id: 'M21c',
    description: 'a lease lasts two ticks too long',
    file: `${raft}read-index.ts`,
    find: 'raft.options.electionTick - 1',
    replace: 'raft.options.electionTick + 1',
  },
  {
    id: 'M21d',
    description: 'a lease stays valid after MsgTimeoutNow is sent',
    file: `${raft}read-index.ts`,
    find: ' || leader.timeoutNowSent) return false',
    replace: ') return false',
  },
  {
    id: 'M21e',
    description:
      'aborting a leadership transfer restores the lease although the transferee may still campaign',
    file: `${raft}transfer.ts`,
    find: '  leader.transferee = null\n',
    replace: '  leader.transferee = null\n  leader.timeoutNowSent = false\n',
  },
  {
    id: 'M21f',
    description: 'a restarted follower does not honor the leader lease',
    file: `${raft}start.ts`,
    find: '? options.electionTick : 0',
    replace: '? 0 : 0',
  },
  {
    id: 'M22c',
    description: 'a joint configuration confirms reads with only the incoming voters',
    file: `${raft}read-index.ts`,
    find: '(id === raft.id ? reads.round : reads.acknowledgedRound(id))',
    replace:
      '(id === raft.id ? reads.round : raft.config.voters.includes(id) ? reads.acknowledgedRound(id) : Infinity)',
  },

  // Configuration changes, snapshots, durability and client requests.
  {
    id: 'M22',
    description: 'a joint configuration commits with only the incoming voters',
    file: 'src/core/tracker/progress-map.ts',
    find: 'return this.majorityOf(matchOf)',
    replace: 'return jointIndex({ ...this.#voters, outgoing: emptyArray }, matchOf)',
  },
  {
    id: 'M22b',
    description: 'a joint configuration elects a leader with only the incoming voters',
    file: `${raft}election.ts`,
    find: 'outgoing: raft.config.votersOutgoing }, self.votes)',
    replace: 'outgoing: [] }, self.votes)',
  },
  {
    id: 'M23',
    description: 'the leader accepts a configuration change while another is pending',
    file: `${raft}proposal.ts`,
    find: "  if (pendingConfIndex > raft.log.applied) return 'conf-change-in-progress'\n",
    replace: '',
  },
  {
    id: 'M24',
    description: 'the leader accepts a response sent before the follower was removed and added again',
    file: `${raft}replication.ts`,
    find: '  if (m.session !== null && m.session !== progress.session) return false\n',
    replace: '',
  },
  {
    id: 'M25',
    description: 'a new leader assumes that all follower logs match its own',
    file: 'src/core/tracker/progress.ts',
    find: '    this.#next = next\n    this.#limits = limits\n',
    replace: '    this.#next = next\n    this.#match = next - 1\n    this.#limits = limits\n',
  },
  {
    id: 'M26',
    description: 'a reordered acknowledgment decreases the match index',
    file: 'src/core/tracker/progress.ts',
    find: '    if (index <= this.#match) return false\n',
    replace: '    if (index === this.#match) return false\n',
  },
  {
    id: 'M27',
    description: 'a stale rejection decreases the match and next indexes',
    file: 'src/core/tracker/progress.ts',
    find: '      if (rejected <= this.#match) return false\n      this.#next = this.#match + 1\n',
    replace:
      '      this.#match = Math.min(this.#match, Math.max(0, rejected - 1))\n      this.#next = this.#match + 1\n',
  },
  {
    id: 'M28',
    description: 'a follower installs a snapshot older than its commit index',
    file: `${raft}install-snapshot.ts`,
    find: "  if (index <= raft.log.committed) return ignoreSnapshot(raft, snapshot, 'stale')\n",
    replace: '',
  },
  {
    id: 'M29',
    description: 'installing a snapshot discards acknowledged entries that follow it',
    file: `${raft}install-snapshot.ts`,
    find: 'if (raft.log.matches(index, term)) {',
    replace: 'if (raft.log.matches(index, term + 1)) {',
  },
  {
    id: 'M30',
    description: 'installing a snapshot does not restore the configuration',
    file: `${raft}install-snapshot.ts`,
    find: '  restoreConfig(raft, confState, index)\n',
    replace: '',
  },
  {
    id: 'M30b',
    description: 'snapshots omit client sessions',
    file: 'src/sim/raw-node/env/state-machine.ts',
    find: '      words.push(client, serial, result)\n',
    replace: '    words[4] = 0\n',
  },
  {
    id: 'M31',
    description: 'the log is compacted beyond its snapshot',
    file: 'src/sim/raw-node/env/applier.ts',
    find: "this.#disk.write({ kind: 'compact', index: index - trailingEntries })",
    replace: "this.#disk.write({ kind: 'compact', index: this.#disk.visible.lastIndex })",
  },
  {
    id: 'M32',
    description: 'a removed leader never steps down',
    file: `${raft}membership.ts`,
    find: 'if (stepDownIndex !== null && raft.log.committed >= stepDownIndex) stepDownOnRemoval(raft)',
    replace: 'if (stepDownIndex !== null && raft.log.committed < 0) stepDownOnRemoval(raft)',
  },
  {
    id: 'M33',
    description: 'learners count toward the commit quorum',
    file: 'src/core/tracker/progress-map.ts',
    find: '{ incoming: this.#list(config.voters),',
    replace: '{ incoming: this.#list([...config.voters, ...config.learners]),',
  },
  {
    id: 'M34',
    description: 'a restart loses the vote',
    file: 'src/sim/raw-node/env/disk.ts',
    find: '    this.#visible = this.#durable.clone()\n',
    replace:
      '    this.#visible = this.#durable.clone()\n    if (this.#visible.hardState !== null) this.#visible.hardState = { ...this.#visible.hardState, vote: null }\n',
  },
  {
    id: 'M35',
    description: 'entries that were overwritten stay in the unstable log',
    file: 'src/core/log/unstable.ts',
    find: 'this.#entries.truncateFrom(index)',
    replace: 'this.#entries.truncateFrom(index > this.offset ? index + 1 : index)',
  },
  {
    id: 'M36',
    description: 'a completed write marks the entries that overwrote it as stable',
    file: 'src/core/log/unstable.ts',
    find: 'if (this.#entries.at(id.index)?.term !== id.term) return',
    replace: 'if (this.#entries.at(id.index) === undefined) return',
  },
  {
    id: 'M37',
    description: 'a learner campaigns on MsgTimeoutNow',
    file: `${raft}election.ts`,
    find: 'if (!isPromotable(raft)) return',
    replace: "if (reason === 'transfer' ? raft.log.unstable.snapshot !== null : !isPromotable(raft)) return",
  },
  {
    id: 'M37b',
    description: 'a node campaigns with a committed but unapplied configuration change',
    file: `${raft}election.ts`,
    find: "  if (raft.log.hasUnappliedConfChange()) return 'unapplied-conf-change'\n",
    replace: '',
  },
  {
    id: 'M38',
    description: 'a duplicate command is applied again',
    file: 'src/sim/raw-node/env/state-machine.ts',
    find: 'if (session !== undefined && session.serial >= serial)',
    replace: 'if (session !== undefined && session.serial > serial)',
  },
  {
    id: 'M39',
    description: 'a command with an unknown outcome is reported as failed',
    file: 'src/sim/raw-node/env/applier.ts',
    find: "for (const reply of this.#commands.values()) reply({ status: 'unknown' })",
    replace: "for (const reply of this.#commands.values()) reply({ status: 'lost' })",
  },
  {
    id: 'M40',
    description: 'a corrupt log is truncated instead of rejected',
    file: 'src/sim/raw-node/env/disk.ts',
    find: "    if (this.#isCorrupt) return 'corrupt'\n",
    replace: `    if (this.#isCorrupt) {
      this.#isCorrupt = false
      for (const image of [this.#visible, this.#durable]) image.truncate(Math.max(image.firstIndex, image.lastIndex - 2))
    }
`,
  },
  {
    id: 'M42',
    description: 'a failed fsync is treated as successful',
    file: 'src/sim/raw-node/env/disk.ts',
    find: "      throw new DiskError('EIO: fsync')\n",
    replace: '',
  },
  {
    id: 'M47',
    description: 'the uncommitted size quota is never released',
    file: `${raft}membership.ts`,
    find: 'role.uncommittedSize = Math.max(0, role.uncommittedSize - payload)',
    replace: 'role.uncommittedSize = Math.max(0, role.uncommittedSize - 0 * payload)',
  },
  {
    id: 'M47b',
    description: 'the number of in-flight messages is unbounded',
    file: 'src/core/tracker/inflights.ts',
    find: 'return this.count >= this.#maxCount || this.#bytes >= this.#maxBytes',
    replace: 'return this.count >= 100_000 || this.#bytes >= Infinity',
  },
  {
    id: 'M48',
    description: 'only the leader that entered a joint configuration leaves it',
    file: `${raft}membership.ts`,
    find: 'if (raft.config.autoLeave && raft.log.applied >= leader.pendingConfIndex)',
    replace:
      'if (raft.config.autoLeave && raft.log.applied >= leader.pendingConfIndex && raft.log.term(raft.configIndex) === raft.term)',
  },
  {
    id: 'M49',
    description: 'the commit index is not recomputed when the quorum shrinks',
    file: `${raft}membership.ts`,
    find: '  if (maybeCommit(raft, leader)) {\n    resumeReadsAfterCommit',
    replace: '  if (raft.term < 0) {\n    resumeReadsAfterCommit',
  },
  {
    id: 'M50',
    description: 'a node ignores vote requests from candidates outside its configuration',
    file: `${raft}election.ts`,
    find: "  const preVote = m.type === 'MsgPreVote'\n  const refusal",
    replace:
      "  const preVote = m.type === 'MsgPreVote'\n  if (!isVoter(raft.config, m.from)) return\n  const refusal",
  },
  {
    id: 'C',
    description: 'a former voter ignores its uncommitted entries in the up-to-date check',
    file: `${raft}election.ts`,
    find: '    ownLast: { term: raft.log.lastTerm, index: raft.log.lastIndex },\n',
    replace:
      '    ownLast: isVoter(raft.config, raft.id) ? { term: raft.log.lastTerm, index: raft.log.lastIndex } : { term: raft.log.term(raft.log.committed) as number, index: raft.log.committed },\n',
  },
  {
    id: 'D',
    description: 'the commit index in a vote message from an earlier term is ignored',
    file: `${raft}step.ts`,
    find: 'if (isVote) learnCommitted(raft, m.committed)',
    replace: 'if (isVote && m.term >= raft.term) learnCommitted(raft, m.committed)',
  },
  {
    id: 'A',
    description: 'a snapshot is acknowledged before it is durable',
    file: `${raft}install-snapshot.ts`,
    find: '  acknowledge(raft, m, restore(raft, m) ? raft.log.lastIndex : raft.log.committed)\n',
    replace:
      "  raft.outbox.send({ type: 'MsgAppResp', from: raft.id, to: m.from, term: raft.term, session: m.session, reject: false, match: restore(raft, m) ? raft.log.lastIndex : raft.log.committed })\n",
  },
  {
    id: 'B',
    description: 'vote requests are sent before the term and the log are durable',
    file: `${raft}election.ts`,
    find: 'const sendBeforePersist = preVote || options.requestVotesBeforePersist || !options.asyncStorageWrites',
    replace: 'const sendBeforePersist = true',
  },
  {
    id: 'E',
    description: 'a configuration change is applied before its commit index is durable (synchronous writes)',
    file: 'src/core/ready.ts',
    find: ': hasConfChange)',
    replace: ': false)',
  },
  {
    id: 'F',
    description: 'a configuration change is applied before its commit index is durable (asynchronous writes)',
    file: 'src/core/log/raft-log.ts',
    find: 'return allowUnstable ? entries : this.#upToBarrier(entries)',
    replace: 'return entries',
  },
  {
    id: 'G',
    description: 'the commit index in vote messages is ignored',
    file: `${raft}commit-by-vote.ts`,
    find: "if (committed === null || role.name === 'leader') return",
    replace: 'if (committed === null || raft.term > 0) return',
  },
  {
    id: 'H',
    description: 'the commit index in a vote message is accepted without checking the term of the entry',
    file: `${raft}commit-by-vote.ts`,
    find: '!log.matches(committed.index, committed.term)',
    replace: 'committed.index > log.lastIndex',
  },
]

const wal = 'src/storage/wal/'
const tcp = 'src/transport/tcp/'
const walSuites = ['test/storage/crash/crash-states.test.ts', 'test/storage/wal']
const tcpSuites = [
  'test/transport/tcp/server.test.ts',
  'test/transport/tcp/authentication.test.ts',
  'test/transport/tcp/framing.test.ts',
  'test/transport/tcp/names.test.ts',
  'test/transport/tcp/discover.test.ts',
]

export const fullStackMutants: readonly Mutant[] = [
  // Reads.
  {
    id: 'N01',
    description: 'a read is served before its index is applied',
    file: 'src/node/reads.ts',
    find: '      if (index > applied) continue\n',
    replace: '      if (index > applied + 1) continue\n',
  },
  {
    id: 'N02',
    description: 'read contexts repeat after a restart',
    file: 'src/node/reads.ts',
    find: '.uvarint(randomId(this.#random))',
    replace: '.uvarint(0)',
  },
  {
    id: 'N03',
    description: 'a read joins a read index request that is already in flight',
    file: 'src/node/reads.ts',
    find: '      this.#queued[kind] = new Set()\n',
    replace:
      '      this.#queued[kind] = new Set()\n      const [open] = this.#rounds.values()\n      if (open !== undefined) {\n        for (const read of reads) move(read, open.reads)\n        continue\n      }\n',
  },
  {
    id: 'N04',
    description: 'a leader does not count the ticks that it missed during a pause, so its lease outlasts it',
    file: 'src/node/driver.ts',
    find: 'this.#leader === id ? 2 * raft.electionTick : Math.ceil(raft.electionTick / 2)',
    replace: '1',
  },
  {
    id: 'N05',
    description: 'a query runs while a snapshot is being restored',
    file: 'src/node/driver.ts',
    find: '    if (this.#applier.isRestoring) return\n',
    replace: '',
  },
  // Proposals and sessions.
  {
    id: 'N06',
    description: 'a leader appends a proposal that was forwarded in an earlier term',
    file: 'src/node/driver.ts',
    find: 'currentTerm !== term || ',
    replace: '',
  },
  {
    id: 'N07',
    description: 'a proposal is submitted again as soon as a new leader is known',
    file: 'src/node/proposals.ts',
    find: 'if (proposal.isIdempotent && (proposal.submission?.term ?? term) < term)',
    replace: 'if ((proposal.submission?.term ?? term) < term)',
  },
  {
    id: 'N08',
    description: 'a forwarded proposal without a response is submitted again',
    file: 'src/node/proposals.ts',
    find: 'if (proposal.isIdempotent) this.#resubmit(proposal)',
    replace: 'this.#resubmit(proposal)',
  },
  {
    id: 'N09',
    description: 'a proposal that a snapshot may include is submitted again',
    file: 'src/node/proposals.ts',
    find: 'if (proposal.isIdempotent) return this.#resubmit(proposal)',
    replace: 'if (proposal.data.length > 0) return this.#resubmit(proposal)',
  },
  {
    id: 'N10',
    description: 'a session command that timed out while queued for a retry is refused',
    file: 'src/node/proposals.ts',
    find: 'submission === null && !isInDoubt',
    replace: 'submission === null',
  },
  {
    id: 'N11',
    description: 'proposal tags repeat after a restart',
    file: 'src/node/driver.ts',
    find: 'const incarnation = randomId(random)',
    replace: 'const incarnation = id',
  },
  {
    id: 'N12',
    description: 'a duplicate session command is applied again',
    file: 'src/node/sessions.ts',
    find: '    if (cached !== undefined) return cached\n',
    replace: '',
  },
  {
    id: 'N13',
    description: 'a restored snapshot does not replace the sessions',
    file: 'src/node/applier.ts',
    find: '    this.#sessions = sessions\n',
    replace: '',
  },
  {
    id: 'N14',
    description: 'an acknowledged session command can be applied again',
    file: 'src/node/sessions.ts',
    find: '    if (sequence <= session.acknowledged) return null\n',
    replace: '',
  },
  // Snapshots.
  {
    id: 'N15',
    description: 'commands are applied while a snapshot generator is running',
    file: 'src/node/applier.ts',
    find: '      return await save(',
    replace: '      resume()\n      return await save(',
  },
  {
    id: 'N16',
    description: 'a snapshot is restored before the earlier entries are applied',
    file: 'src/node/driver.ts',
    find: 'this.#applier.isIdle',
    replace: '!this.#applier.isPaused',
  },
  {
    id: 'N17',
    description: 'a snapshot that the core rejects is never deleted',
    file: 'src/node/driver.ts',
    find: 'if (!isAccepted && !this.#isStopped())',
    replace: 'if (false)',
  },
  {
    id: 'N18',
    description: 'snapshot files that a crash left behind are never deleted',
    file: 'src/node/driver.ts',
    find: '    await this.#snapshotter.prune()\n',
    replace: '',
  },
  {
    id: 'N19',
    description: 'a failed snapshot transfer is not reported to the core',
    file: 'src/node/driver.ts',
    find: 'if (isNeeded()) this.#raw.reportSnapshot',
    replace: "if (isNeeded() && result.type === 'sent') this.#raw.reportSnapshot",
  },
  {
    id: 'N20',
    description: 'an unreadable snapshot is not replaced',
    file: 'src/node/driver.ts',
    find: "type === 'unreadable' && snapshot.index",
    replace: 'false && snapshot.index',
  },
  {
    id: 'N21',
    description: 'a lack of descriptors during a restore is fatal',
    file: 'src/node/driver.ts',
    find: 'if (isPermanent || !this.#isStarted()) throw error',
    replace: 'throw error',
  },
  // Identity and removal.
  {
    id: 'N22',
    description: 'messages are accepted without the cluster fingerprint',
    file: 'src/node/driver.ts',
    find: 'this.options.mixedCluster || fingerprint === this.#identity.fingerprint',
    replace: 'true',
  },
  {
    id: 'N23',
    description: 'clusters with the same founders merge although their storages differ',
    file: 'src/node/identity.ts',
    find: 'replaced === undefined && haveSameMembers',
    replace: 'haveSameMembers',
  },
  {
    id: 'N24',
    description: 'a wiped founder rejoins as if it had started late',
    file: 'src/node/identity.ts',
    find: "    if (storageId !== null && storageId !== this.#storageId) return { type: 'wiped' }\n",
    replace:
      '    if (storageId !== null && storageId !== this.#storageId)\n      return this.#receiveAsNewNode(peer, { ...hello, recipient: { storageId: this.#storageId, isRemoved } })\n',
  },
  {
    id: 'N25',
    description: 'recovery keeps the identity of the old cluster',
    file: 'src/recovery/recover.ts',
    find: 'await renewIdentity(writer, id, random)',
    replace: 'await Promise.resolve()',
  },
  {
    id: 'N26',
    description: 'a member accepts messages from a removed node',
    file: 'src/node/driver.ts',
    find: ' || this.membership.removed.has(peer)) return false',
    replace: ') return false',
  },
  {
    id: 'N27',
    description: 'snapshots omit the removed ids',
    file: 'src/node/applier.ts',
    find: 'encodeHeader({ membership,',
    replace: 'encodeHeader({ membership: { ...membership, removed: new Set() },',
  },
  {
    id: 'N28',
    description: 'a node that was removed while it was down never learns of it',
    file: 'src/node/identity.ts',
    find: "hello.recipient.isRemoved ? { type: 'removed' } : compatible",
    replace: 'compatible',
  },
  // Durability and scheduling.
  {
    id: 'N29',
    description: 'votes and acknowledgments are sent before the write is durable',
    file: 'src/node/driver.ts',
    find: '      const responses = await this.#writes.write(write)\n',
    replace:
      '      this.#send(write.responses.filter(({ to }) => to !== this.options.id))\n      const responses = await this.#writes.write(write)\n',
  },
  {
    id: 'N30',
    description: 'a backlog is applied without yielding to the event loop',
    file: 'src/node/applier.ts',
    find: ' && this.#clock.now() < deadline)',
    replace: ')',
  },
  {
    id: 'N31',
    description: 'stopping does not cancel pending requests',
    file: 'src/node/driver.ts',
    find: '    this.#waiters.close(cancellation)\n',
    replace: '',
  },
  {
    id: 'N32',
    description: 'a partly completed membership change is reported as refused',
    file: 'src/node/admin.ts',
    find: 'reached !== initial && error instanceof RefusedError',
    replace: 'false',
  },
  // The WAL and its snapshot store.
  {
    id: 'W40',
    description: 'a corrupt durable record is truncated as a torn write',
    file: `${wal}recovery.ts`,
    find: "    if (kind === 'corrupt') throw this.#corrupt('A durable record is damaged', file, offset)\n",
    replace: '',
  },
  {
    id: 'W41',
    description: 'the directory is not synced after the manifest is replaced',
    file: 'src/storage/fs/steps.ts',
    find: "    yield { op: 'syncDirectory', file: parent }\n",
    replace: '',
  },
  {
    id: 'W41b',
    description: 'the directory is not synced after a segment is created',
    file: `${wal}segment-writer.ts`,
    find: '      yield* syncDirectory(directory)\n',
    replace: '',
  },
  {
    id: 'W42',
    description: 'a failed sync is ignored',
    file: `${wal}segment-writer.ts`,
    find: '    yield* writeAll(active.file, record, active.offset)\n',
    replace: '    try {\n      yield* writeAll(active.file, record, active.offset)\n    } catch {}\n',
  },
  {
    id: 'W42b',
    description: 'the WAL accepts writes after a failed sync',
    file: `${wal}group-commit.ts`,
    find: 'reject(this.#failure)\n    return this.#failure\n',
    replace:
      'reject(this.#failure)\n    const failure = this.#failure\n    this.#failure = null\n    return failure\n',
  },
  {
    id: 'W43',
    description: 'a short write is treated as complete',
    file: 'src/storage/fs/steps.ts',
    find: '    written += count\n',
    replace: '    written = bytes.length\n',
  },
  {
    id: 'W45',
    description: 'a complete but corrupt last record is truncated, which rolls back term and vote',
    file: `${wal}recovery.ts`,
    find: "if (kind === 'ambiguous' && this.#options.tornTail === 'strict')",
    replace: 'if (false)',
  },
  {
    id: 'W50',
    description: 'a segment is opened without O_DSYNC',
    file: `${wal}segment-writer.ts`,
    find: "openFile(segment.path, 'dsync')",
    replace: "openFile(segment.path, 'write')",
  },
  {
    id: 'W52',
    description: 'a new segment omits the term and vote',
    file: `${wal}operations.ts`,
    find: "  if (state.hardState !== null) operations.push({ type: 'hardState', hardState: state.hardState })\n",
    replace: '',
  },
  {
    id: 'W53',
    description: 'a new segment omits the metadata',
    file: `${wal}operations.ts`,
    find: "  if (state.metadata !== null) operations.push({ type: 'metadata', data: state.metadata })\n",
    replace: '',
  },
  {
    id: 'W54',
    description: 'a metadata write is acknowledged before it is durable',
    file: `${wal}wal-storage.ts`,
    find: 'mustSync: true,\n      apply: () => {\n        this.#memory.saveMetadata',
    replace: 'mustSync: false,\n      apply: () => {\n        this.#memory.saveMetadata',
  },
  {
    id: 'W55',
    description: 'the first record of a segment is not synced',
    file: `${wal}segment-writer.ts`,
    find: "      yield { op: 'sync', file: segment.file }\n",
    replace: '',
  },
  {
    id: 'W56',
    description: 'compaction deletes the segment that holds the snapshot',
    file: `${wal}segment-writer.ts`,
    find: 'next.firstNumber <= this.#snapshotRecord',
    replace: 'true',
  },
  {
    id: 'W57',
    description: 'compaction deletes a segment that still holds one live entry',
    file: `${wal}segment-writer.ts`,
    find: 'next.baseIndex <= compacted.index',
    replace: 'next.baseIndex <= compacted.index + 1',
  },
  {
    id: 'W58',
    description: 'a failure to create a segment fails the log',
    file: `${wal}segment-writer.ts`,
    find: '!isTransient(error) || size > maxGrownSize',
    replace: 'true',
  },
  {
    id: 'W59',
    description: 'the log continues in the old segment after the manifest may have been replaced',
    file: 'src/storage/fs/steps.ts',
    find: 'throw outcomeUnknown(error)',
    replace: 'throw error',
  },
  {
    id: 'W60',
    description: 'the end of a snapshot file is not synced',
    file: 'src/storage/file-snapshot-store.ts',
    find: "    yield { op: 'sync', file }\n    yield* this.#closeFile(file)\n",
    replace: '    yield* this.#closeFile(file)\n',
  },
  {
    id: 'W61',
    description: 'the directory is not synced after a snapshot is saved',
    file: 'src/storage/file-snapshot-store.ts',
    find: '    yield* syncDirectory(directory)\n',
    replace: '',
  },
  {
    id: 'W62',
    description: 'the checksum of a snapshot is not verified',
    file: 'src/storage/file-snapshot-store.ts',
    find: 'actualChecksum !== checksum',
    replace: 'false',
  },
  {
    id: 'W63',
    description: 'a snapshot is deleted while it is being read',
    file: 'src/storage/file-snapshot-store.ts',
    find: 'this.#readers.has(name) || ',
    replace: '',
  },
  {
    id: 'W64',
    description: 'a failed snapshot leaves its temporary file behind',
    file: 'src/storage/file-snapshot-store.ts',
    find: 'this.#obsolete.add(tempName).add(name)',
    replace: 'this.#obsolete.add(name)',
  },
]

export const suiteMutants: readonly SuiteMutant[] = [
  {
    id: 'W44',
    description: 'the checksum chain between records is not verified',
    file: `${wal}recovery.ts`,
    find: 'if (header === null || header.number !== next.number || header.prevChecksum !== next.prevChecksum)',
    replace: 'if (header === null || header.number !== next.number)',
    suites: walSuites,
  },
  {
    id: 'W44b',
    description: 'the checksum chain between segments is not verified',
    file: `${wal}recovery.ts`,
    find: '(this.#next.number !== firstNumber || this.#next.prevChecksum !== prevChecksum)',
    replace: 'this.#next.number !== firstNumber',
    suites: walSuites,
  },
  {
    id: 'W51',
    description: 'the Node.js adapter omits O_DSYNC',
    file: 'src/storage/fs/node-fs.ts',
    find: 'O_RDWR | O_DSYNC',
    replace: 'O_RDWR',
    suites: ['test/storage/wal/real-files.test.ts'],
  },
  {
    id: 'W65',
    description: 'a lock is never taken over from another host name',
    file: 'src/storage/fs/lock.ts',
    find: '(env.bootId !== null || holder.host === env.host)',
    replace: 'holder.host === env.host',
    suites: ['test/storage/fs'],
  },
  {
    id: 'T46',
    description: 'the frame length limit is not enforced',
    file: `${tcp}framing.ts`,
    find: 'if (length > limit)',
    replace: 'if (false)',
    suites: tcpSuites,
  },
  {
    id: 'T46b',
    description: 'the handshake accepts a node from another cluster',
    file: `${tcp}handshake.ts`,
    find: 'if (hello.cluster !== options.cluster)',
    replace: 'if (false)',
    suites: tcpSuites,
  },
  {
    id: 'T46c',
    description: 'the handshake accepts the certificate of another node',
    file: `${tcp}handshake.ts`,
    find: "return error === null ? { status: 'accepted', hello, version } : { status: 'identity', error }",
    replace: "return { status: 'accepted', hello, version }",
    suites: tcpSuites,
  },
  {
    id: 'T46d',
    description: 'frame checksums are not verified',
    file: `${tcp}framing.ts`,
    find: 'if (actual !== expected)',
    replace: 'if (false)',
    suites: tcpSuites,
  },
  {
    id: 'T46e',
    description: 'the handshake accepts an untrusted or expired certificate',
    file: `${tcp}tls.ts`,
    find: 'if (socket.authorized && hasCertificate)',
    replace: 'if (hasCertificate)',
    suites: ['test/transport/tcp/authentication.test.ts'],
  },
  {
    id: 'T46f',
    description: 'the listener delivers a message with a forged sender',
    file: `${tcp}handshake.ts`,
    find: 'if (from === peer || forwardedTypes.has(type))',
    replace: 'if (true)',
    suites: tcpSuites,
  },
  {
    id: 'T46g',
    description: 'a request on a broken connection is reported as never delivered',
    file: `${tcp}stream.ts`,
    find: 'this.#rpc.failAll(error, wasOpen)',
    replace: 'this.#rpc.failAll(error, false)',
    suites: ['test/transport/tcp/rpc-client.test.ts'],
  },
  {
    id: 'T46h',
    description: 'the outcome of a superseded snapshot is reported',
    file: `${tcp}peer.ts`,
    find: 'if (message.term === this.#snapshotTerm)',
    replace: 'if (true)',
    suites: ['test/transport/tcp/snapshots.test.ts'],
  },
  {
    id: 'T47',
    description: 'a bound id is accepted under another name',
    file: `${tcp}handshake.ts`,
    find: 'if (name === expected)',
    replace: 'if (true)',
    suites: tcpSuites,
  },
  {
    id: 'T47b',
    description: 'the dialer does not verify the identity of the listener',
    file: `${tcp}dial.ts`,
    find: 'validateIdentity(context, id, reply.name, altNames)',
    replace: 'null',
    suites: tcpSuites,
  },
  {
    id: 'T47c',
    description: 'inbound connections stay open when their id is bound to another name',
    file: `${tcp}tcp-transport.ts`,
    find: '      this.#inbound.enforceName(id, expectedName)\n',
    replace: '',
    suites: tcpSuites,
  },
  {
    id: 'T47d',
    description: 'a dialer with a secret accepts a server certificate instead',
    file: `${tcp}tls.ts`,
    find: "new Error('The peer did not use the pre-shared key')",
    replace: 'undefined',
    suites: tcpSuites,
  },
  {
    id: 'T47e',
    description: 'the key does not depend on the secret',
    file: `${tcp}tls.ts`,
    find: 'scryptSync(secret,',
    replace: "scryptSync('',",
    suites: tcpSuites,
  },
  {
    id: 'T47f',
    description: 'a dial to the old id of a wiped member is reported as an error',
    file: `${tcp}handshake.ts`,
    find: 'hello.to !== self && hello.toName === name',
    replace: 'false',
    suites: tcpSuites,
  },
]

export const mutants: readonly (Mutant | SuiteMutant)[] = [
  ...rawNodeMutants,
  ...fullStackMutants,
  ...suiteMutants,
]
