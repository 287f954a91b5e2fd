/** Checks the output of `quorate-raft status` for states that are too brief to catch in a running cluster. */

import { expect, test } from 'vitest'
import type { Reached } from '../../src/cli/client.ts'
import { diagnose } from '../../src/cli/diagnosis.ts'
import { fromFailure, toCommandError } from '../../src/cli/errors.ts'
import { formatStatus } from '../../src/cli/status.ts'
import type { Survey } from '../../src/cli/survey.ts'
import type { MemberStatus } from '../../src/cluster/operations/cluster-status.ts'
import type { Health } from '../../src/common/api/health.ts'
import { otherReleaseError } from '../../src/transport/tcp/handshake.ts'

const voter: MemberStatus = {
  id: 1,
  name: 'a',
  address: 'a:7100',
  role: 'voter',
  zone: null,
  isLeaving: false,
  isAlive: true,
  silenceMs: 0,
  health: 'ready',
  isOverloaded: false,
  lagEntries: 0,
  diskLatencyMs: 1,
  version: 1,
  formatLevel: 1,
  packageVersion: '1.0.0',
  clockOffsetMs: 0,
}
const silent: MemberStatus = {
  ...voter,
  id: 2,
  name: 'b',
  address: 'b:7100',
  role: 'learner',
  isAlive: false,
  silenceMs: 48_000,
  health: null,
}
const leader: Reached = {
  endpoint: 'a:7100',
  name: 'a',
  health: 'ready',
  clusterId: 'x',
  createdAt: 0,
  term: 1,
  leader: 'a',
  failureTolerance: 0,
  voterCount: 3,
  confIndex: 1,
  mostVoters: 0,
  maxDataBytes: null,
  maxCommandBytes: 2 ** 20,
  lastIndex: 1,
  lastTerm: 1,
  lastWriteAt: 0,
  rolledBack: [],
  withoutDirectory: [],
  refusesCommands: false,
  failingLinks: [],
  warnings: [],
  clients: 0,
  toleratesZoneLoss: null,
  version: 1,
  formatLevel: 1,
  blockedBy: [],
  revoked: [],
  members: [voter, silent],
  stateMismatches: 0,
  failingJobs: [],
  snapshotFailures: 0,
  machines: [],
}

const format = (survey: Survey): string =>
  formatStatus(survey, diagnose(survey, [])).join(' ').replaceAll(/\s+/g, ' ')

test('a member with an unknown health is not ready', () => {
  const members = [voter, { ...silent, isAlive: true, health: 'disk-full' as never }]
  const text = format({ views: [{ ...leader, members }], failures: [] })
  expect(text).toMatch(/DEGRADED.*b has the health disk-full/)
})

test('reports a failing link that only a less reliable view has', () => {
  const healthy = { ...leader, members: [voter, { ...voter, id: 2, name: 'b' }] }
  expect(format({ views: [healthy], failures: [] })).toMatch(/HEALTHY/)

  const follower = { ...healthy, name: 'b', failingLinks: [{ from: 'b', to: 'a' }] }
  expect(format({ views: [healthy, follower], failures: [] })).toContain('keeps failing from b to a')
})

test('a member with an unknown role has no vote', () => {
  const members = [
    { ...voter, isLeaving: true },
    { ...voter, id: 2, name: 'b', role: 'witness' as never },
  ]
  expect(format({ views: [{ ...leader, members }], failures: [] })).toContain(
    'no member that stays has a vote',
  )
})

test.each(['x', null])('a joiner with the cluster id %s that responds is not down', (clusterId) => {
  const joiner: Reached = {
    ...leader,
    endpoint: 'b:7100',
    name: 'b',
    health: 'starting',
    clusterId,
    leader: null,
    members: [],
  }
  const out = format({ views: [leader, joiner], failures: [] })
  expect(out).toContain('b is starting or catching up')
  expect(out).not.toContain('down')
})

test.each(['b:7100', 'c:7100'])('%s is not taken for a removed member while it joins', (endpoint) => {
  const error = fromFailure({ code: 'ERR_REFUSED', reason: 'starting', message: 'It is still joining' })
  const out = format({ views: [leader], failures: [{ endpoint, error }] })
  expect(out).toContain('It is still joining')
  expect(out).not.toContain('No member has this address')
})

test('an overloaded member degrades the cluster', () => {
  const statusOf = (isOverloaded: boolean): string =>
    format({ views: [{ ...leader, voterCount: 1, members: [{ ...voter, isOverloaded }] }], failures: [] })
  expect(statusOf(false)).toContain('HEALTHY')
  expect(statusOf(true)).toMatch(/DEGRADED.* a leader 1 \S*overloaded/)
})

const verdicts: Record<Health, string> = {
  ready: 'healthy',
  split: 'split',
  starting: 'degraded',
  electing: 'degraded',
  'no-quorum': 'degraded',
  'disk-stalled': 'degraded',
  'apply-stalled': 'degraded',
  'network-stalled': 'degraded',
  lagging: 'degraded',
  diverged: 'degraded',
  removed: 'degraded',
  'shut-out': 'degraded',
  stopped: 'degraded',
}

test.each(Object.entries(verdicts) as [Health, string][])(
  'the health %s gives the verdict %s',
  (health, verdict) => {
    const verdictOf = (...views: [Reached, ...Reached[]]) => diagnose({ views, failures: [] }, []).verdict
    const b = { ...voter, id: 2, name: 'b', address: 'b:7100' }
    const members = [voter, { ...b, health }]
    const own = { ...leader, name: 'b', endpoint: b.address, health, members }

    expect(verdictOf({ ...leader, members }), 'only the leader responds').toBe(verdict)
    expect(verdictOf(own), 'only the member responds').toBe(verdict)
    expect(verdictOf({ ...leader, members: [voter, b] }, own), 'the leader has an old report').toBe(verdict)
    expect(verdictOf({ ...own, leader: null })).toBe(health === 'split' ? 'split' : 'unavailable')
  },
)

test.each([[[]], [[voter]]])('a joiner that alone responds refers to another member (%#)', (members) => {
  const out = format({ views: [{ ...leader, name: 'b', health: 'starting', members }], failures: [] })
  expect(out).toMatch(/DEGRADED.*b is still joining.*Ask another member/)
  expect(out).not.toContain('tolerates')
})

test('an upgrade of the package is shown, and leaves the cluster healthy', () => {
  const upgraded = { ...voter, formatLevel: 2, packageVersion: '1.1.0' }
  const statusWith = (other: MemberStatus, blockedBy: string[]): string =>
    format({
      views: [{ ...leader, blockedBy, members: [upgraded, { ...other, id: 2, name: 'b' }] }],
      failures: [],
    })

  expect(statusWith(voter, ['b'])).toMatch(/HEALTHY.*Package versions: a 1.1.0, b 1.0.0$/)
  expect(statusWith(upgraded, [])).toMatch(/HEALTHY.*support format level 2. Run `quorate-raft activate`/)
  expect(statusWith(upgraded, [])).not.toContain('Package versions')
})

// Each letter is a member. The member a was not rolled back, and does not know the members in `later`.
test.each([
  { voters: 'abc', learners: '', later: '', rolledBack: 'bc', down: '' },
  { voters: 'abc', learners: 'd', later: '', rolledBack: 'bc', down: '' },
  { voters: 'abc', learners: 'd', later: 'e', rolledBack: 'bcd', down: '' },
  { voters: 'abc', learners: '', later: 'd', rolledBack: 'bc', down: '' },
  { voters: 'abcd', learners: 'e', later: '', rolledBack: 'bcd', down: 'e' },
  { voters: 'abcde', learners: '', later: '', rolledBack: 'bcd', down: '' },
  { voters: 'abc', learners: '', later: '', rolledBack: 'b', down: 'c' },
  { voters: 'abcde', learners: '', later: '', rolledBack: 'bc', down: 'd' },
])('after a rollback, the operator chooses the copy: %j', ({ voters, learners, later, rolledBack, down }) => {
  const members = Array.from(voters + learners, (name, i): MemberStatus => ({
    ...((rolledBack + down).includes(name) ? silent : voter),
    id: i + 1,
    name,
    role: voters.includes(name) ? 'voter' : 'learner',
  }))
  const running = Array.from(voters + learners + later).filter((name) => !down.includes(name))

  for (const ahead of running) {
    const views = Array.from(running, (name): Reached => ({
      ...leader,
      ...(name === ahead ? { lastTerm: 5, lastIndex: 50, lastWriteAt: 5000 } : {}),
      name,
      health: rolledBack.includes(name) ? 'shut-out' : 'no-quorum',
      leader: null,
      members,
    }))
    const out = format({ views: views as [Reached], failures: [] })
    expect(out).toContain('may have writes that the other lacks')
    expect(out).toContain('copy their directories')
    expect(out).not.toMatch(/newest|latest log|nothing is lost/)
  }
})

/** Returns the view of a leader. Each letter in `voters` and `learners` is the name of a member. */
function leading(name: string, { voters = name, learners = '', term = 2, confIndex = 1 }): Reached {
  const members = Array.from(voters + learners, (member): MemberStatus => ({
    ...voter,
    id: member.charCodeAt(0),
    name: member,
    role: voters.includes(member) ? 'voter' : 'learner',
  }))
  return { ...leader, name, leader: name, members, term, confIndex }
}

test.each([
  ['was reverted, and has an earlier term', true, leading('a', { term: 2 })],
  ['was reverted, and has a later term', true, leading('a', { term: 9 })],
  ['was reverted, and has added a learner', true, leading('a', { learners: 'd', confIndex: 90 })],
  ['was deposed', false, leading('a', { voters: 'abc', confIndex: 50 })],
  ['was deposed before its successor joined', false, leading('a', { voters: 'acd' })],
  ['responded just before it handed over the only vote', false, leading('a', { learners: 'bc' })],
  ['has removed all other members', false, leading('a', { term: 6, confIndex: 60 })],
])('a second leader that %s (split: %s)', (_, isSplit, a) => {
  const b = leading('b', { voters: 'abc', term: 5, confIndex: 50 })
  expect(diagnose({ views: [a, b], failures: [] }, []).verdict === 'split').toBe(isSplit)
  expect(diagnose({ views: [b, a], failures: [] }, []).verdict === 'split').toBe(isSplit)
})

test('a member of another release is not blamed on the credentials', () => {
  const { message } = toCommandError(otherReleaseError('It rejected the handshake'))
  expect(message).toBe(
    'It rejected the handshake. Run the same release of quorate-raft on all members, clients and commands',
  )
})

test('mentions members whose permissions differ, and keeps the verdict', () => {
  const members = Array.from('abcd', (name, i) => ({ ...voter, id: i + 1, name }))
  // The view of an earlier member lacks the field.
  const viewOf = (permissions: object | undefined, i: number): Reached => ({
    ...leader,
    ...(permissions && { permissions }),
    members,
    name: members[i]!.name,
  })
  const statusOf = (...tables: (object | undefined)[]): string =>
    format({ views: tables.map(viewOf) as [Reached], failures: [] })
  const table = { gateway: { flags: 'read' } }
  expect(statusOf(undefined, undefined)).not.toContain('permissions')
  expect(statusOf(table, structuredClone(table))).not.toContain('permissions')
  expect(statusOf(table, undefined, {}, table)).toMatch(
    /HEALTHY.*different `permissions`: table 1 on a, d; none on b; table 2 on c\./,
  )
})
