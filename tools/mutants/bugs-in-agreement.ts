/** Seeded bugs in how entries are agreed on, leaders are elected and reads are answered. */

import type { Mutant } from './table.ts'

const raft = 'src/core/raft/'

export const bugsInAgreement: readonly Mutant[] = [
  {
    id: 'M01',
    what: 'replicas of entries of an earlier term are counted (figure 8)',
    file: `${raft}commit.ts`,
    find: 'raft.log.term(held) === raft.term && commitTo(raft, held)',
    replace: 'raft.log.term(held) <= raft.term && commitTo(raft, held)',
  },
  {
    id: 'M02',
    what: 'a vote is sent before it is durable',
    file: `${raft}election.ts`,
    find: 'raft.outbox.sendAfterPersist({ type, from: raft.id, to: m.from, term, reject, committed })',
    replace: 'raft.outbox.send({ type, from: raft.id, to: m.from, term, reject, committed })',
  },
  {
    id: 'M03',
    what: 'term and vote are written one after the other',
    file: 'src/sim/disk.ts',
    find: '    this.#memory.apply(record)\n    this.#pending.push(record)\n',
    replace: `    const before = this.#memory.hardState
    this.#memory.apply(record)
    if (record.kind === 'write' && record.hardState !== null && before !== null)
      this.#pending.push({ kind: 'write', hardState: { ...record.hardState, term: before.term }, entries: [], snapshot: null })
    this.#pending.push(record)
`,
  },
  {
    id: 'M04',
    what: 'a node that steps down forgets its vote of the term',
    file: `${raft}transitions.ts`,
    find: "  assume(raft, { name: 'follower', leader })",
    replace: "  raft.vote = null\n  assume(raft, { name: 'follower', leader })",
  },
  {
    id: 'M05',
    what: 'logs are compared by their length alone',
    file: `${raft}election.ts`,
    find: 'return candidate.term > own.term || (candidate.term === own.term && candidate.index >= own.index)',
    replace: 'return candidate.index >= own.index',
  },
  {
    id: 'M06',
    what: 'a follower keeps a tail that conflicts',
    file: `${raft}append-entries.ts`,
    find: '  if (conflict === null) return\n',
    replace: '  if (conflict === null || conflict <= log.lastIndex) return\n',
  },
  {
    id: 'M07',
    what: 'a late append cuts off what follows it although it matches',
    file: `${raft}append-entries.ts`,
    find: 'const conflict = log.findConflict(entries)',
    replace: 'const conflict = entries.find(({ index }) => index > log.committed)?.index ?? null',
  },
  {
    id: 'M08',
    what: 'a follower commits as far as the leader, whatever it was sent',
    file: `${raft}append-entries.ts`,
    find: 'commitTo(raft, Math.min(m.commit, lastNew))',
    replace: 'commitTo(raft, Math.min(m.commit, log.lastIndex))',
  },
  {
    id: 'M09',
    what: 'a heartbeat tells of a commit beyond what the follower holds',
    file: `${raft}heartbeat.ts`,
    find: 'const commit = Math.min(progress.match, raft.log.committed)',
    replace: 'const commit = raft.log.committed',
  },
  {
    id: 'M10',
    what: 'entries are acknowledged before they are durable',
    file: `${raft}append-entries.ts`,
    find: '  acknowledge(raft, m, lastNew)\n',
    replace:
      "  raft.outbox.send({ type: 'MsgAppResp', from: raft.id, to: m.from, term: raft.term, session: m.session, reject: false, match: lastNew })\n",
  },
  {
    id: 'M11',
    what: 'a leader counts itself before its entries are durable',
    file: `${raft}replication.ts`,
    find: '  // Without asynchronous writes a node is told of its own by `advance`',
    replace:
      '  if (leader.selfAckDue && leader.progress.get(raft.id)?.maybeUpdate(raft.log.lastIndex)) maybeCommit(raft, leader)\n  // ',
  },
  {
    id: 'M12',
    what: 'entries of a leader of an earlier term are taken',
    file: `${raft}step.ts`,
    find: 'function admitEarlier(raft: Raft, m: TermMessage): boolean {\n',
    replace:
      "function admitEarlier(raft: Raft, m: TermMessage): boolean {\n  if (m.type === 'MsgApp') return true\n",
  },
  {
    id: 'M13',
    what: 'a candidate does not yield to the leader of its term',
    file: `${raft}step.ts`,
    find: "  if (name === 'follower' || name === 'leader') return\n",
    replace: "  if (name !== 'pre-candidate') return\n",
  },
  {
    id: 'M14',
    what: 'election timeouts are not random',
    file: `${raft}transitions.ts`,
    find: 'Math.floor(fraction * electionTick)',
    replace: 'Math.floor(0 * fraction * electionTick)',
  },
  {
    id: 'M15',
    what: 'to be asked for a pre-vote raises the term',
    file: `${raft}step.ts`,
    find: "  if (m.type === 'MsgPreVote') return true\n",
    replace: '',
  },
  {
    id: 'M16',
    what: 'votes are given although a live leader is heard',
    file: `${raft}step.ts`,
    find: 'return leaderOf(raft) !== null && raft.electionElapsed < raft.options.electionTick',
    replace: 'return false',
  },
  {
    id: 'M16b',
    what: 'nobody keeps what was promised for a lease',
    file: `${raft}heartbeat.ts`,
    find: '  raft.promisedUntil = raft.ticks + raft.options.electionTick\n',
    replace: '',
  },
  {
    id: 'M17',
    what: 'a leader without a quorum never steps down',
    file: `${raft}tick.ts`,
    find: 'if (raft.options.checkQuorum && !checkQuorum(raft, leader)) return',
    replace: 'if (raft.options.checkQuorum && raft.term < 0 && !checkQuorum(raft, leader)) return',
  },
  {
    id: 'M18',
    what: 'a read is answered before the leader has committed in its term',
    file: `${raft}read-index.ts`,
    find: '  if (!hasCommittedInTerm(raft)) leader.reads.parked.push(request)\n  else confirmLeadership',
    replace: '  confirmLeadership',
  },
  {
    id: 'M19',
    what: 'a read is confirmed by the answer to an earlier round',
    file: `${raft}read-only.ts`,
    find: 'round: this.#round + 1 })',
    replace: 'round: this.#round })',
  },
  {
    id: 'M20',
    what: 'a read is served before its index is applied',
    file: 'src/sim/applier.ts',
    find: 'const ready = this.#confirmed.filter((read) => read.index <= index)',
    replace: 'const ready = this.#confirmed.filter((read) => read.index >= 0)',
  },
  {
    id: 'M21',
    what: 'the time that a paused process has missed does not count for its lease',
    file: 'src/sim/node.ts',
    find: "readOnly === 'lease-based' ? Math.min(this.#missed, electionTick) : 0",
    replace: "readOnly === 'lease-based' ? Math.min(this.#missed, 0 * electionTick) : 0",
  },
  {
    id: 'M21b',
    what: 'a lease lasts as long as its leader leads',
    file: `${raft}read-index.ts`,
    find: 'return start !== null && raft.ticks - start < raft.options.electionTick - 1',
    replace: 'return start !== -1 && leader.reads.round > 1',
  },
  {
    id: 'M21c',
    what: 'a lease lasts two ticks too long',
    file: `${raft}read-index.ts`,
    find: 'raft.options.electionTick - 1',
    replace: 'raft.options.electionTick + 1',
  },
  {
    id: 'M21d',
    what: 'a lease lasts on when somebody has been told to take over',
    file: `${raft}read-index.ts`,
    find: ' || leader.timeoutNowSent) return false',
    replace: ') return false',
  },
  {
    id: 'M21e',
    what: 'a transfer that is given up brings the lease back, though who was told to take over may yet do so',
    file: `${raft}transfer.ts`,
    find: '  leader.transferee = null\n',
    replace: '  leader.transferee = null\n  leader.timeoutNowSent = false\n',
  },
  {
    id: 'M21f',
    what: 'a restart forgets what was promised for a lease',
    file: `${raft}start.ts`,
    find: '        ? options.electionTick\n',
    replace: '        ? 0\n',
  },
  {
    id: 'M22c',
    what: 'in a joint configuration the half that comes in confirms reads alone',
    file: `${raft}read-index.ts`,
    find: '(id === raft.id ? reads.round : reads.reached(id))',
    replace:
      '(id === raft.id ? reads.round : raft.config.voters.includes(id) ? reads.reached(id) : Infinity)',
  },
]
