import type { ConfChangeEntry, ConfChangeType, NodeId } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { bytes, confChange, text } from '../../support/entries.ts'

test('a follower reports the leader and forwards proposals to it (§8)', () => {
  const c = new Cluster()
  c.elect(2)

  expect(c.status(1).leader).toBe(2)
  expect(c.propose(1, 'x')).toEqual({ forwarded: 2 })
  c.stabilize()

  expect(c.applied(1)).toEqual(['x'])
})

test('a proposal is dropped while there is no leader, and can be retried (§8)', () => {
  const c = new Cluster()
  expect(c.propose(1, 'x')).toEqual({ dropped: 'no-leader' })
  c.node(1).campaign()
  expect(c.propose(1, 'x')).toEqual({ dropped: 'no-leader' })

  c.stabilize()
  expect(c.propose(1, 'x')).toEqual({ index: 3, term: 1 })
})

test('a follower forwards proposals to the new leader after a failover (§8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.crash(1)

  c.elect(3)

  expect(c.status(2).leader).toBe(3)
  expect(c.propose(2, 'x')).toEqual({ forwarded: 3 })
  c.stabilize()
  expect(c.applied(2)).toEqual(['x'])
})

test('a new leader commits a no-op to learn which entries are committed (§8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  const stopDropping = c.drop((m) => m.type === 'MsgAppResp')
  c.stabilize()
  stopDropping()
  c.crash(1)
  expect([c.applied(2), c.applied(3)]).toEqual([[], []])

  c.elect(2)

  expect(c.entries(2).at(-1)).toMatchObject({ term: 2, data: null })
  expect(c.applied(2)).toEqual(['x'])
})

test('a read waits until the leader has committed an entry in its term (§8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize()
  const held = c.hold((m) => m.type === 'MsgAppResp')
  c.elect(2)

  c.read(2, 'r')
  c.tick(2)
  c.stabilize()
  expect(c.reads(2)).toEqual([])

  held.release()
  c.stabilize()
  expect(c.reads(2)).toEqual(['r@4'])
})

test('a deposed leader drops a read instead of serving stale data (§8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1], [2, 3])
  c.elect(2)
  c.propose(2, 'new')
  c.stabilize()

  expect(c.role(1)).toBe('leader')
  c.read(1, 'stale')
  for (let i = 0; i < 20; i++) c.tick(1)
  c.stabilize()
  expect(c.reads(1)).toEqual([])

  c.heal()
  c.tick(1)
  c.stabilize()
  expect(c.reads(1)).toEqual(['stale dropped'])
})

test('a read reflects every entry committed before it was requested (§8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'a')
  c.stabilize()

  c.read(1, 'r')
  c.read(2, 's')
  c.stabilize()

  expect(c.reads(1)).toEqual(['r@3'])
  expect(c.reads(2)).toEqual(['s@3'])
  expect(c.applied(2)).toEqual(['a'])
})

const changeWithAddress = (type: ConfChangeType, nodeId: NodeId, address: string) =>
  ({ version: 1, type, nodeId, context: bytes(address) }) as const

/**
 * Grows a cluster to three servers. Each builds an address directory from the contexts of the changes that it
 * applies.
 */
function clusterWithDirectories(): { c: Cluster; directories: Map<NodeId, Map<NodeId, string>> } {
  const c = new Cluster({ voters: 1 })
  const directories = new Map<NodeId, Map<NodeId, string>>()
  c.onConfChange = (node, entry: ConfChangeEntry) => {
    const directory = directories.get(node.id) ?? new Map<NodeId, string>()
    directories.set(node.id, directory)
    if (entry.change?.version === 1) {
      const { type, nodeId, context } = entry.change
      if (type === 'RemoveNode') directory.delete(nodeId)
      else if (context !== null) directory.set(nodeId, text(context))
    }
    return node.applyConfChange(entry)
  }
  c.elect(1)
  c.proposeChange(1, changeWithAddress('UpdateNode', 1, 'one:1'))
  c.stabilize()
  for (const [id, address] of [
    [2, 'two:1'],
    [3, 'three:1'],
  ] as const) {
    c.add(id)
    c.proposeChange(1, changeWithAddress('AddNode', id, address))
    c.stabilize()
  }
  return { c, directories }
}

/** Proposes `command` to each server in turn until one accepts it. Returns the servers tried. */
function tryServers(c: Cluster, directory: readonly NodeId[], command: string): NodeId[] {
  const tried: NodeId[] = []
  for (const id of directory) {
    tried.push(id)
    if (c.propose(id, command).dropped === undefined) break
  }
  c.stabilize()
  return tried
}

test('every server learns all addresses from the contexts of configuration changes (thesis §6.1)', () => {
  const { directories } = clusterWithDirectories()

  for (const id of [1, 2, 3])
    expect([id, [...directories.get(id)!]]).toEqual([
      id,
      [
        [1, 'one:1'],
        [2, 'two:1'],
        [3, 'three:1'],
      ],
    ])
})

test('a restarted server recovers the addresses from its log (thesis §6.1)', () => {
  const { c, directories } = clusterWithDirectories()
  for (const id of [1, 2, 3]) c.crash(id)
  const before = [...directories.get(2)!]
  directories.clear()

  for (const id of [1, 2, 3]) c.restart(id)
  c.stabilize()

  expect([...directories.get(2)!]).toEqual(before)
  expect([...directories.get(3)!]).toEqual(before)
})

test('UpdateNode changes an address without changing the configuration (thesis §6.1)', () => {
  const { c, directories } = clusterWithDirectories()
  const before = c.status(1).confState

  c.proposeChange(1, changeWithAddress('UpdateNode', 3, 'elsewhere:9'))
  c.stabilize()

  for (const id of [1, 2, 3]) {
    expect(directories.get(id)?.get(3)).toBe('elsewhere:9')
    expect(c.status(id).confState).toEqual(before)
  }
})

test('nonmembers in a directory drop proposals without disrupting the cluster (thesis §6.1)', () => {
  const c = new Cluster()
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.stabilize()
  c.tick(3, 100)
  c.add(4)
  c.node(3).forgetLeader()

  expect(tryServers(c, [4, 3, 2, 1], 'x')).toEqual([4, 3, 2])
  expect([1, 2].map(c.applied)).toEqual([['x'], ['x']])
  expect([c.term(1), c.role(1)]).toEqual([1, 'leader'])
})

test('a client reaches the cluster if its directory lists every member, but not if it lists only removed servers (thesis §6.1)', () => {
  const c = new Cluster()
  c.elect(1)
  const old = [1, 2, 3]
  const directory = new Set(old)
  let requestCount = 0
  const requestSucceeds = () => {
    const request = `${++requestCount}`
    tryServers(c, [...directory], request)
    return c.applied(1).includes(request)
  }
  for (const id of [4, 5, 6]) {
    directory.add(id)
    c.add(id)
    expect(requestSucceeds()).toBe(true)
    c.proposeChange(1, confChange('AddNode', id))
    c.stabilize()
    expect(requestSucceeds()).toBe(true)
  }
  for (const id of [2, 3]) {
    c.proposeChange(1, confChange('RemoveNode', id))
    c.stabilize()
    expect(requestSucceeds()).toBe(true)
    directory.delete(id)
  }
  c.node(1).transferLeadership(4)
  c.stabilize()
  expect(requestSucceeds()).toBe(true)
  c.proposeChange(4, confChange('RemoveNode', 1))
  c.stabilize()
  directory.delete(1)

  // Isolate the removed servers.
  c.partition([4, 5, 6], [1], [2], [3])
  for (const id of old) c.node(id).forgetLeader()
  expect(tryServers(c, old, 'lost')).toEqual(old)
  expect(tryServers(c, [...directory], 'found')).toEqual([4])
  expect(c.applied(6).slice(-2)).toEqual([`${requestCount}`, 'found'])
})

test('with forwarding disabled, a follower drops proposals and reports the leader (thesis §6.2)', () => {
  const c = new Cluster({ disableProposalForwarding: true })
  expect(c.propose(2, 'x')).toEqual({ dropped: 'no-leader' })
  c.elect(1)

  expect(c.propose(2, 'x')).toEqual({ dropped: 'not-leader' })
  expect(c.status(2).leader).toBe(1)
})

test('a leader steps down after an election timeout without responses from a majority (thesis §6.2)', () => {
  const c = new Cluster({ voters: 5, checkQuorum: true, electionTick: 10 })
  c.elect(1)
  c.partition([1, 2], [3, 4, 5])

  const roles = []
  for (let i = 0; i < 20; i++) {
    c.tick(1)
    c.stabilize()
    roles.push(c.role(1))
  }

  expect(roles.lastIndexOf('leader')).toBeLessThan(19)
  expect(c.status(1)).toMatchObject({ role: 'follower', term: 1, leader: null })
  expect(c.propose(1, 'x')).toEqual({ dropped: 'no-leader' })
  expect(c.trace(1)).toContainEqual({ node: 1, term: 1, type: 'steppedDown', reason: 'no-quorum' })
})

test('a leader does not step down while a majority responds (thesis §6.2)', () => {
  const c = new Cluster({ voters: 5, checkQuorum: true, electionTick: 10 })
  c.elect(1)
  c.partition([1, 2, 3], [4, 5])

  c.run(50, [1])

  expect(c.role(1)).toBe('leader')
})

test('without checkQuorum, an isolated leader accepts proposals indefinitely (thesis §6.2)', () => {
  const c = new Cluster({ checkQuorum: false })
  c.elect(1)
  c.partition([1], [2, 3])
  c.elect(2)

  c.tick(1, 500)
  c.stabilize()

  expect(c.role(1)).toBe('leader')
  expect(c.propose(1, 'never')).toEqual({ index: 3, term: 1 })
})

test('a follower forgets its leader when it campaigns (thesis §6.2)', () => {
  const c = new Cluster()
  c.elect(1)
  expect(c.status(2).leader).toBe(1)
  c.partition([2])

  c.node(2).campaign()

  expect(c.status(2).leader).toBe(null)
  expect(c.propose(2, 'x')).toEqual({ dropped: 'no-leader' })
})

const servers = [1, 2, 3]

/**
 * A counter with client sessions. The core commits duplicates, so the state machine must filter them.
 * A command is "register" or "<client> <serial> <amount> [<lowest unacknowledged serial>]".
 */
class Counter {
  value = 0
  /** Cached responses by client and serial number, least recently used client first. */
  readonly sessions = new Map<number, Map<number, string>>()
  readonly responses: string[] = []
  readonly #maxSessions: number
  #lastClientId = 0

  constructor(commands: readonly string[], maxSessions = Infinity) {
    this.#maxSessions = maxSessions
    for (const command of commands) this.responses.push(this.#apply(command))
  }

  #apply(command: string): string {
    if (command === 'register') return this.#register()
    const [client = 0, serial = 0, amount = 0, firstUnacked = 0] = command.split(' ').map(Number)
    const session = this.sessions.get(client)
    if (session === undefined) return 'session expired'
    this.sessions.delete(client)
    this.sessions.set(client, session)
    for (const old of session.keys()) if (old < firstUnacked) session.delete(old)
    const cached = session.get(serial)
    if (cached !== undefined) return cached
    this.value += amount
    session.set(serial, `now ${this.value}`)
    return `now ${this.value}`
  }

  #register(): string {
    const id = ++this.#lastClientId
    this.sessions.set(id, new Map())
    for (const oldest of this.sessions.keys())
      if (this.sessions.size > this.#maxSessions) this.sessions.delete(oldest)
    return `client ${id}`
  }
}

const replayCounters = (c: Cluster, maxSessions?: number) =>
  servers.map((id) => new Counter(c.applied(id), maxSessions))

function clusterWithLeader(): Cluster {
  const c = new Cluster()
  c.elect(1)
  return c
}

function commit(c: Cluster, leader: number, ...commands: readonly string[]): void {
  for (const command of commands) c.propose(leader, command)
  c.stabilize()
}

describe('a client retries a committed command after the leader crashes (thesis §6.3)', () => {
  function clusterAfterRetry(): Cluster {
    const c = clusterWithLeader()
    commit(c, 1, 'register', '1 1 5')
    c.crash(1)
    c.elect(2)
    commit(c, 2, '1 1 5')
    c.restart(1)
    c.tick(2)
    c.stabilize()
    return c
  }

  test('the log contains the command twice', () => {
    const c = clusterAfterRetry()
    for (const id of servers) expect(c.applied(id)).toEqual(['register', '1 1 5', '1 1 5'])
  })

  test('the state machine returns the cached response instead of executing the duplicate', () => {
    for (const counter of replayCounters(clusterAfterRetry())) {
      expect(counter.value).toBe(5)
      expect(counter.responses).toEqual(['client 1', 'now 5', 'now 5'])
    }
  })
})

test('a retried command takes effect once if the first attempt never committed (thesis §6.3)', () => {
  const c = clusterWithLeader()
  commit(c, 1, 'register')
  c.partition([1], [2, 3])
  commit(c, 1, '1 1 5')
  c.elect(2)
  commit(c, 2, '1 1 5')
  c.heal()
  c.tick(2)
  c.stabilize()

  for (const { value, responses } of replayCounters(c))
    expect([value, responses]).toEqual([5, ['client 1', 'now 5']])
})

test('a command sent to several servers commits several times but executes once (thesis §6.3)', () => {
  const c = clusterWithLeader()
  commit(c, 1, 'register')

  for (const id of servers) c.propose(id, '1 1 5')
  c.stabilize()

  for (const id of servers) expect(c.applied(id)).toEqual(['register', '1 1 5', '1 1 5', '1 1 5'])
  for (const { value } of replayCounters(c)) expect(value).toBe(5)
})

test('a session caches the responses to concurrent requests until the client acknowledges them (thesis §6.3)', () => {
  const c = clusterWithLeader()
  commit(c, 1, 'register', '1 2 20', '1 1 1', '1 2 20', '1 1 1', '1 3 300 3')

  for (const { value, responses, sessions } of replayCounters(c)) {
    expect(value).toBe(321)
    expect(responses.slice(1)).toEqual(['now 20', 'now 21', 'now 20', 'now 21', 'now 321'])
    expect([...sessions.get(1)!.keys()]).toEqual([3])
  }
})

test('all servers expire the same session and reject its later commands (thesis §6.3)', () => {
  const c = clusterWithLeader()
  commit(c, 1, 'register', 'register', '1 1 5', '2 1 10', '1 2 5')
  c.crash(1)
  c.elect(3)
  // The limit is two sessions, so the third evicts client 2, the least recently used.
  commit(c, 3, 'register', '2 1 10', '1 2 5')
  c.restart(1)
  c.tick(3)
  c.stabilize()

  for (const { value, responses, sessions } of replayCounters(c, 2)) {
    expect([...sessions.keys()]).toEqual([3, 1])
    expect(responses.slice(-2)).toEqual(['session expired', 'now 20'])
    expect(value).toBe(20)
  }
})

test('a server restored from a snapshot detects duplicate commands (thesis §6.3)', () => {
  const c = clusterWithLeader()
  c.crash(3)
  commit(c, 1, 'register', '1 1 5')
  c.snapshot(1)
  c.snapshot(2)

  c.restart(3)
  c.tick(1)
  c.stabilize()
  expect(c.trace(3)).toContainEqual(expect.objectContaining({ type: 'snapshotRestored' }))
  c.elect(3)
  commit(c, 3, '1 1 5')

  for (const { value, responses } of replayCounters(c))
    expect([value, responses.slice(1)]).toEqual([5, ['now 5', 'now 5']])
})
