/** The liveness checks that follow the fault phase. */

import type { Member } from '../../../src/cluster/api/members.ts'
import type { MembershipChange } from '../../../src/cluster/state/membership-change.ts'
import { isJoint } from '../../../src/core/conf-state.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { Clients } from './clients.ts'
import type { Computer, RunningProcess } from './computer.ts'
import { Copies } from './copies.ts'
import type { Deployment } from './deployment.ts'
import { haveSameIdentity, type History } from './history.ts'
import { endFaults } from './nemesis.ts'
import type { Operator } from './operator.ts'
import type { Orchestrator } from './orchestrator.ts'
import type { Placement } from './process.ts'
import { awaitRepairs, missVolume, replaceOldData } from './repair.ts'
import { firstPort } from './transport.ts'
import { limitMs, type World } from './world.ts'

const timeoutMs = 2_000

export class Healing {
  readonly #deployment: Deployment
  readonly #world: World
  readonly #operator: Operator
  readonly #orchestrator: Orchestrator
  readonly #clients: Clients

  constructor(deployment: Deployment, operator: Operator, orchestrator: Orchestrator, clients: Clients) {
    this.#deployment = deployment
    this.#world = deployment.world
    this.#operator = operator
    this.#orchestrator = orchestrator
    this.#clients = clients
  }

  async run(): Promise<void> {
    const world = this.#world
    this.#stopFaults()
    await this.#orchestrator.finish()
    await world.waitFor(() => this.#operator.pendingCalls === 0)
    await awaitRepairs(this.#deployment)
    const history = await this.#findWorkingCluster()
    // The clients keep running briefly, so that successful calls observe the state after the faults.
    await world.sleep(300)
    await this.#clients.stop()
    if (history === null) return world.exempt('mistake: no cluster left')
    this.#operator.voters.working = history
    if (this.#deployment.all.some((computer) => this.#isRevoked(computer)))
      world.exempt('membership: revoked node not checked')
    await this.#checkOtherClusters(history)
    world.spawn(this.#endSplits(history))
    replaceOldData(this.#deployment)
    if (world.config.isNamed) await this.#awaitJoins(history)
    await this.#awaitAutopilot(history)
    await this.#replaceLostMembers(history)
    await this.#converge(history)
    // Any restart deletes the files that the faults have left behind, so this check precedes the later steps.
    await this.#checkSnapshotFiles(history)
    await this.#membersOf(history)[0]?.running?.machine.checkRecovery()
    await this.#orchestrate(history)
    await this.#cutOffMember(history)
    await this.#checkLeaderTask(history)
    await this.#checkRemovedNodes(history)
    if (world.config.faults.corruptSnapshot > 0) await this.#addNodeDespiteCorruption(history)
    if (world.config.isNamed) await this.#checkNameInUse(history)
    await this.#checkSnapshotFiles(history)
    await new Copies(this.#deployment).check()
    world.note('all nodes lose power')
    for (const computer of this.#deployment.all) computer.kill('powerLoss')
    await this.#converge(history)
    if (world.config.isNamed) await this.#checkAddresses(history)
    // These calls reveal state that the snapshots have lost, even if it is in private fields.
    this.#clients.burst(4, world.rng.fork('after the power loss'))
    await this.#clients.stop()
    await this.#checkSnapshotFiles(history)
    await this.#converge(history)
    if (world.config.faults.missingVolume > 0) await missVolume(this.#deployment, history)
    await this.#stopAll()
    await this.#compactAlone(world.rng.fork('alone').pick(this.#membersOf(history)))
  }

  async #stopAll(): Promise<void> {
    const { all, running } = this.#deployment
    for (const computer of all) computer.isOff = true
    await Promise.all(running.map((process) => process.stop(false)))
    await this.#world.sleep(5)
  }

  /**
   * Checks that the term and vote survive the deletion of old segments. With peers, a later write could hide
   * their loss.
   */
  async #compactAlone(computer: Computer): Promise<void> {
    this.#world.note(`node ${computer.number} starts alone, takes a snapshot and stops`)
    computer.isOff = false
    computer.start()
    if (!(await this.#world.waitFor(() => computer.running !== null)))
      this.#deployment.failLiveness(`node ${computer.number} does not start`)
    await this.#world.sleep(20)
    await this.#checkSnapshotFilesOf(computer)
    await this.#stopAll()
    // Each open copies the last record to a new segment, so it takes several rounds to delete every earlier
    // write.
    for (let round = 0; round < 3; round++) {
      const storage = await computer.disk.open()
      const index = computer.disk.image?.snapshot?.index ?? 0
      storage.compact(index)
      await storage.writeMetadata(storage.metadata() as Uint8Array)
      await storage.close()
    }
  }

  #stopFaults(): void {
    endFaults(this.#deployment)
    const hasMoved = this.#deployment.all.some(({ port }) => port !== firstPort)
    for (const computer of this.#deployment.all) {
      if (
        computer.history === null &&
        computer.initialMembers !== null &&
        (computer.initialMembers !== this.#operator.initialMembers || hasMoved)
      ) {
        this.#world.exempt('mistake: initial members or contacts corrected')
        this.#world.note(`the operator corrects the initial members of node ${computer.number}`)
        computer.initialMembers = this.#operator.initialMembers
        computer.kill('crash')
      }
      computer.start()
    }
  }

  /**
   * Returns a cluster that commits entries. If operator mistakes have left no cluster with a quorum, recovers
   * one.
   */
  async #findWorkingCluster(): Promise<History | null> {
    const { all, histories } = this.#deployment
    let working: History | null = null
    const commits = async (): Promise<boolean> => {
      for (const leader of this.#deployment.leaders.toReversed())
        if (await this.#probe(leader, 'write')) working ??= leader.history
      return working !== null
    }
    const expectsQuorum = (): boolean =>
      !this.#deployment.hasOperatorMistake || histories.some((one) => this.#hasQuorum(one))
    if (await this.#world.retry(commits, 3_000)) return working
    if (await this.#world.retry(async () => !expectsQuorum() || commits())) {
      if (await commits()) return working
    } else this.#deployment.failLiveness('no leader commits entries')
    this.#world.exempt('mistake: no progress without a recovery')
    const lastIndex = ({ disk }: Computer): number => disk.image?.last.index ?? 0
    for (const computer of all.toSorted((a, b) => lastIndex(b) - lastIndex(a))) {
      if (!(await this.#operator.recover(computer))) continue
      computer.start()
      if (await this.#world.retry(commits)) return working
      this.#deployment.failLiveness('the recovered cluster commits no entries')
    }
    return null
  }

  /**
   * Returns whether the operator's mistakes have left a majority available in every configuration of a
   * cluster.
   */
  #hasQuorum(history: History): boolean {
    const voterSets = [...history.configurations.values()].flatMap((conf) => [
      conf.voters,
      conf.votersOutgoing,
    ])
    return [history.cluster.initialMembers.map(({ id }) => id), ...voterSets].every(
      (ids) => ids.length === 0 || 2 * ids.filter((id) => this.#isLost(id, history)).length < ids.length,
    )
  }

  /** Returns whether a mistake may keep a node from taking part in a cluster. */
  #isLost(id: NodeId, history: History): boolean {
    const computer = this.#deployment.find(id, history)
    if (computer === undefined) return true
    const { cluster } = computer.disk
    if (computer.isOff || (computer.wasWiped && cluster === null)) return true
    if (cluster === null)
      return (
        this.#deployment.histories.length > 1 ||
        history.cluster.initialMembers.length !== this.#operator.initialMembers.length
      )
    return (
      computer.history !== history ||
      this.#deployment.all.some(
        ({ history: other, disk }) =>
          other === history && !haveSameIdentity(cluster, disk.cluster ?? cluster),
      )
    )
  }

  /** A node of another cluster must have another id, and must report the conflict if it contacts this one. */
  async #checkOtherClusters(history: History): Promise<void> {
    const isOurs = ({ id, address }: Member): boolean => {
      const running = this.#deployment.find(id, history)?.running
      return running?.history === history && (running.name === undefined || running.address === address)
    }
    const isSilent = ({ id, node, history: own, hasReportedMismatch, computer }: RunningProcess): boolean => {
      if (this.#isRevoked(computer) || own === null || own === history || hasReportedMismatch) return false
      const { state, leaderId } = node.status()
      return state === 'running' && (leaderId ?? id) === id && node.members().some(isOurs)
    }
    if (!(await this.#world.waitFor(() => !this.#deployment.running.some(isSilent))))
      this.#deployment.failLiveness('a node of another cluster does not report the mismatch')
    const owners = new Map<string | null, History>()
    for (const { node, history: own } of this.#deployment.running) {
      if (own === null) continue
      const { clusterId } = node.status()
      if ((owners.get(clusterId) ?? own) !== own)
        this.#world.violated('ClusterIsolation', `two separate clusters have the id ${clusterId}`)
      owners.set(clusterId, own)
    }
  }

  /**
   * Stops each old cluster that has a leader while the working one is split. The later checks then need the
   * working one to resume by itself, also beside unrelated clusters and old members without a leader.
   */
  async #endSplits(history: History): Promise<void> {
    const deployment = this.#deployment
    const isSplit = (one: RunningProcess): boolean => one.history === history && one.node.health() === 'split'
    while (deployment.hasOperatorMistake) {
      await this.#world.sleep(100)
      if (!deployment.running.some(isSplit)) continue
      const others = new Set(
        deployment.leaders
          .map((leader) => leader.history)
          .filter((one) => one !== null && history.mayBeSplitBy(one)),
      )
      for (const computer of deployment.all.filter((one) => others.has(one.history))) {
        this.#world.exempt('mistake: split ended by the operator')
        this.#world.note(`the operator stops node ${computer.number} to end a split`)
        computer.isOff = true
        computer.kill('crash')
      }
    }
  }

  async #awaitAutopilot(history: History, cutOff: NodeId | null = null): Promise<void> {
    const isLost = (id: NodeId): boolean =>
      id === cutOff || (this.#isLost(id, history) && !this.#isFollowing(id, history))
    const pendingWork = (): string | null => this.#operator.voters.pendingWork(history, isLost)
    for (const process of this.#deployment.running) {
      if (!history.evicted.includes(process.id) || this.#canFindMember(process, history)) continue
      this.#world.exempt('membership: former member knows no current one')
      this.#world.note(`the operator restarts node ${process.number} with the current addresses`)
      Object.assign(process.computer, { contacts: null }).kill('crash')
    }
    if (!(await this.#world.waitFor(() => pendingWork() === null)))
      this.#deployment.failLiveness(pendingWork() as string)
  }

  /** Lets the orchestrator act while the clients call. Every member must serve afterwards. */
  async #orchestrate(history: History): Promise<void> {
    const { node, orchestrator } = this.#world.config
    const rng = this.#world.rng.fork('orchestrated calls')
    if (node.autopilot !== false && orchestrator.rounds > 0) {
      await this.#orchestrator.exercise(this.#membersOf(history), orchestrator.rounds, async () => {
        await this.#awaitAutopilot(history)
        this.#clients.burst(4, rng.fork('burst', rng.next()))
      })
      await this.#clients.stop()
      await this.#replaceLostMembers(history)
      await this.#converge(history)
    }
    this.#orchestrator.release()
  }

  /** Cuts off one member until the autopilot has done what it can. That member must then return. */
  async #cutOffMember(history: History): Promise<void> {
    const rng = this.#world.rng.fork('cut off')
    const { network } = this.#deployment.wire
    if (this.#world.config.node.autopilot === false || rng.below(3) > 0) return
    const members = this.#membersOf(history)
    if (history.confState.voters.length < 3) return
    const { id, number } = rng.pick(members)
    this.#world.note(`node ${number} is cut off`)
    // The end of a fault from before the healing would otherwise reconnect the node.
    const isolate = (): void => network.isolate(number, true)
    this.#world.observers.add(isolate)
    await this.#awaitAutopilot(history, id)
    this.#world.observers.delete(isolate)
    network.isolate(number, false)
    await this.#awaitAutopilot(history)
  }

  /** Removes the members that were lost through operator mistakes, and adds one empty node. */
  async #replaceLostMembers(history: History): Promise<void> {
    const lost = history.members.filter((id) => this.#isLost(id, history) && !this.#isFollowing(id, history))
    if (lost.length === 0) return
    this.#world.exempt('membership: lost member removed by the operator')
    for (const id of lost) await this.#change(history, { remove: id })
    await this.#addNode(history)
    this.#world.cover('lost member replaced')
  }

  /**
   * The leader must replace a corrupt snapshot for a new node, even though no writes trigger a new snapshot.
   */
  async #addNodeDespiteCorruption(history: History): Promise<void> {
    const rng = this.#world.rng.fork('corruption')
    if (rng.below(2) === 0) return
    this.#world.note('a bit flips in the snapshot of the leader')
    for (const { computer } of this.#deployment.leaders) computer.disk.corruptSnapshots(rng)
    await this.#addNode(history)
  }

  async #addNode(history: History): Promise<void> {
    const computer = this.#deployment.add(null)
    computer.contacts = this.#membersOf(history)
    computer.start()
    if (computer.name === undefined) await this.#change(history, { add: computer.number })
    else await this.#awaitJoins(history)
  }

  /**
   * Every named node without a cluster must join on its own, in place of a member with its name if it was
   * wiped.
   */
  async #awaitJoins(history: History): Promise<void> {
    const { all, histories } = this.#deployment
    const hasJoined = ({ disk, running }: Computer): boolean =>
      disk.cluster !== null || running?.node.health() === 'removed'
    const joining = all.filter(
      (computer) => !computer.isOff && !hasJoined(computer) && !this.#isRevoked(computer),
    )
    for (const computer of joining.filter(({ contacts }) => histories.length > 1 && contacts === null)) {
      this.#world.exempt('mistake: initial members or contacts corrected')
      this.#world.note(`the operator points node ${computer.number} at the working cluster`)
      Object.assign(computer, { initialMembers: null, contacts: this.#membersOf(history) })
      computer.kill('crash')
      // A repair joins only the cluster that it started in.
      if ((computer.repairing ?? history) === history) continue
      computer.leaveHistory()
      computer.disk.wipe()
    }
    for (const computer of joining) this.#correctJoin(computer, history)
    if (!(await this.#world.waitFor(() => joining.every(hasJoined))))
      this.#deployment.failLiveness(
        `node ${joining.find((computer) => !hasJoined(computer))?.number} does not join`,
      )
  }

  /** Restarts a joining node with the new addresses, if all members in its `join` option have moved. */
  #correctJoin(computer: Computer, history: History): void {
    const members = this.#membersOf(history)
    const listsMember = (join: Placement['join']): boolean =>
      members.some(({ address }) => join?.includes(address) === true)
    const { process, placement } = computer
    if (process === null || listsMember(process.join) || !listsMember(placement.join)) return
    this.#world.exempt('mistake: initial members or contacts corrected')
    this.#world.note(`the operator gives node ${computer.number} the new addresses of the members`)
    computer.kill('crash')
  }

  /** A named node must record its address. */
  async #checkAddresses(history: History): Promise<void> {
    const isPending = ({ id, running, address }: Computer): boolean =>
      running?.node.members().find((member) => member.id === id)?.address !== address
    const members = this.#membersOf(history)
    if (!(await this.#world.waitFor(() => !members.some(isPending))))
      this.#deployment.failLiveness(`node ${members.find(isPending)?.number} does not record its address`)
    if (members.some(({ wasWiped }) => wasWiped)) this.#world.cover('wiped node is a member under its name')
  }

  /** A node with the name of a running member must be refused, and must not displace that member. */
  async #checkNameInUse(history: History): Promise<void> {
    const rng = this.#world.rng.fork('namesake')
    if (rng.below(3) > 0) return
    const contacts = this.#membersOf(history)
    const { name, id } = rng.pick(contacts)
    const computer = Object.assign(this.#deployment.add(null), { name, contacts })
    this.#world.note(`node ${computer.number} starts with the name ${name}`)
    computer.start()
    const isRefused = (): boolean => computer.joinError?.reason === 'name-in-use'
    const hasJoined = (): boolean => history.removedAt.has(id as NodeId) || computer.disk.cluster !== null
    if (!(await this.#world.waitFor(() => isRefused() || hasJoined())))
      this.#deployment.failLiveness('a node with the name of a running member is not refused')
    if (hasJoined())
      this.#world.violated(
        'ConfigAgreement',
        `node ${computer.number} has displaced the running member ${name}`,
      )
    this.#world.cover('name in use')
    computer.isOff = true
    computer.kill('crash')
  }

  #membersOf(history: History): readonly Computer[] {
    return this.#deployment.all.filter(
      (computer) => computer.history === history && history.members.includes(computer.id ?? 0),
    )
  }

  /** The members do not talk to such a node, so it learns nothing from them. */
  #isRevoked({ name = '' }: Computer): boolean {
    return this.#deployment.wire.revoked.has(name)
  }

  #isFollowing(id: NodeId, history: History): boolean {
    const running = this.#deployment.find(id, history)?.running
    return running?.history === history && running.node.leader !== null
  }

  async #change(history: History, change: MembershipChange): Promise<void> {
    this.#world.note(`the operator repairs the cluster with ${JSON.stringify(change)}`)
    const attempt = async (): Promise<boolean> => {
      const leader = this.#deployment.leaders.find((process) => process.history === history)
      return (
        leader !== undefined &&
        this.#try(leader, 'changeMembership()', () => leader.node.changeMembership(change, { timeoutMs }))
      )
    }
    if (!(await this.#world.retry(attempt)))
      this.#deployment.failLiveness(`the change ${JSON.stringify(change)} does not succeed`)
  }

  /** Returns whether a member that is between the two steps of a rejoin blocks an activation. */
  #waitsForRejoin(): boolean {
    return this.#deployment.leaders.some(({ node }) => {
      const names = new Set(node.members().map(({ name }) => name))
      return node.clusterStatus().blockedBy.some((name) => !names.has(name))
    })
  }

  /** If that member never returns, the leader gives up after 60 election timeouts. */
  async #awaitRejoinDeadline(): Promise<void> {
    this.#world.exempt('releases: activation waited for an abandoned rejoin')
    await this.#world.retry(() => !this.#waitsForRejoin(), 60 * this.#world.config.node.electionTimeoutMs)
  }

  /** Waits until every member serves a write and a read. */
  async #converge(history: History): Promise<void> {
    const serves = async (id: NodeId): Promise<boolean> => {
      const running = this.#deployment.find(id, history)?.running
      if (running?.history !== history) return false
      if (running.node.status().version < (running.machine.stateMachine.version ?? 1)) return false
      if (!(await this.#probe(running, 'write'))) return false
      return (await this.#probe(running, 'barrier')) && !isJoint(running.node.status().confState)
    }
    if (this.#waitsForRejoin()) await this.#awaitRejoinDeadline()
    for (const id of history.members) {
      const isDone = async (): Promise<boolean> => !history.members.includes(id) || serves(id)
      if (!(await this.#world.retry(isDone)))
        this.#deployment.failLiveness(`node ${id} does not serve writes and reads`)
    }
  }

  async #checkLeaderTask(history: History): Promise<void> {
    const runsTask = (leader: RunningProcess): boolean =>
      leader.history === history && leader.task?.isRunning === true
    if (!(await this.#world.waitFor(() => this.#deployment.leaders.some(runsTask))))
      this.#deployment.failLiveness('the leader does not start its whileLeader task')
  }

  /** A removed node must learn of its removal, provided that it knows a current member. */
  async #checkRemovedNodes(history: History): Promise<void> {
    const isUnaware = ({ id, node, computer, history: own }: RunningProcess): boolean => {
      if (
        this.#isRevoked(computer) ||
        own !== history ||
        !history.removedAt.has(id) ||
        this.#isLost(id, history)
      )
        return false
      return node.status().state !== 'removed'
    }
    const mustLearn = (process: RunningProcess): boolean =>
      isUnaware(process) && this.#canFindMember(process, history)
    if (!(await this.#world.waitFor(() => !this.#deployment.running.some(mustLearn))))
      this.#deployment.failLiveness('a removed node does not learn of its removal')
    if (this.#deployment.running.some(isUnaware))
      this.#world.exempt('membership: former member knows no current one')
  }

  /** Returns whether a node knows a live member at its current address. */
  #canFindMember({ node, name }: RunningProcess, history: History): boolean {
    const members = this.#membersOf(history).filter(({ isOff }) => !isOff)
    return node
      .members()
      .some(({ id, address }) =>
        members.some((live) => live.id === id && (name === undefined || live.address === address)),
      )
  }

  async #checkSnapshotFiles(history: History): Promise<void> {
    await Promise.all(this.#membersOf(history).map((computer) => this.#checkSnapshotFilesOf(computer)))
  }

  /**
   * Before and after a new snapshot, only the file to which the log refers may remain. A database needs none.
   */
  async #checkSnapshotFilesOf({ number, running, disk }: Computer): Promise<void> {
    if (running === null) return
    const check = async (): Promise<void> => {
      if (!(await this.#world.waitFor(() => !disk.hasObsoleteSnapshots)))
        this.#world.violated('BoundedResources', `node ${number} keeps obsolete snapshot files`)
    }
    await check()
    await running.call('snapshot()', limitMs, () => running.node.snapshot())
    await check()
  }

  #probe(process: RunningProcess, kind: 'write' | 'barrier'): Promise<boolean> {
    const { node } = process
    if (kind === 'barrier') return this.#try(process, 'barrier()', () => node.barrier({ timeoutMs }))
    // Opening a session is a write that does not depend on the application.
    return this.#try(process, 'sessions.open()', () => node.sessions.open({ timeoutMs }))
  }

  /** Makes a call, and returns whether it succeeded. */
  #try(process: RunningProcess, method: string, start: () => Promise<unknown>): Promise<boolean> {
    return this.#operator.attempt(process.call(method, timeoutMs, start))
  }
}
