/** The operator's actions and mistakes during the fault phase. */

import { describeCause, isRaftError } from '../../../src/base/errors.ts'
import { skipTarget } from '../../../src/cluster/formation/complete-recovery.ts'
import { recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { encodeRequest } from '../../../src/cluster/peers/rpc/request-envelope.ts'
import type { RpcRequest } from '../../../src/cluster/peers/rpc/rpc.ts'
import { encodeEnvelope } from '../../../src/cluster/state/envelope.ts'
import type { MembershipChange } from '../../../src/cluster/state/membership-change.ts'
import { decodeText } from '../../../src/codec/bytes.ts'
import { IncompleteChangeError, RefusedError } from '../../../src/common/api/errors.ts'
import { isMember, memberIds } from '../../../src/core/conf-state.ts'
import type { PeerMessage } from '../../../src/core/messages.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { LogImage } from '../common/checkers/context.ts'
import type { Rng } from '../common/env/rng.ts'
import { checkBackup } from './backups.ts'
import { isCallFailure } from './clients.ts'
import { offlineClock } from './clocks.ts'
import type { Computer, RunningProcess } from './computer.ts'
import type { Deployment } from './deployment.ts'
import { describe } from './describe.ts'
import type { History } from './history.ts'
import { injectRepeatedly } from './nemesis.ts'
import { formatAddress } from './transport.ts'
import { VoterChecks } from './voters.ts'
import { toRandom, type World } from './world.ts'

/** The operator adds no further computers during the fault phase. */
const maxComputers = 8
const timeoutMs = 3_000
const unusedId = 999

export class Operator {
  readonly #deployment: Deployment
  readonly #world: World
  /** The ids whose addition was refused, which must therefore never become members. */
  readonly #refusedIds = new Map<NodeId, History>()
  /** The initial members as the operator intends them. */
  readonly initialMembers: readonly number[]
  readonly voters: VoterChecks
  /** The number of calls that have not settled. */
  pendingCalls = 0

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    this.#world = deployment.world
    this.voters = new VoterChecks(deployment)
    this.initialMembers = Array.from({ length: deployment.world.config.voters }, (_, i) => i + 1)
  }

  start(): void {
    this.#startInitialMembers()
    injectRepeatedly(this.#world, {
      membership: (rng, target) =>
        this.#onAnyNode(rng, (process) => this.#changeMembership(process, rng), target),
      transfer: (rng) => this.#onAnyNode(rng, (process) => this.#transfer(process, rng)),
      activation: (rng) => this.#onAnyNode(rng, (process) => this.#activate(process)),
      snapshot: (rng, target) => this.#onAnyNode(rng, (process) => this.#snapshot(process), target),
      backup: (rng, target) =>
        this.#onAnyNode(rng, (process) => checkBackup(this.#deployment, process, rng), target),
      newAddress: (rng) => this.#changeAddresses(rng),
      failedMachine: (rng) =>
        this.#onAnyNode(rng, ({ number, machine }) => {
          this.#world.note(`the state machine of node ${number} fails`)
          return Promise.resolve(machine.fail())
        }),
      leave: (rng) => this.#onAnyNode(rng, (process) => this.#leave(process, rng)),
      wipe: (rng) => this.#wipe(rng),
      recovery: (rng) => this.#world.spawn(this.recover(rng.pick(this.#deployment.all))),
      forgery: (rng) => this.#forge(rng),
      revocation: (rng) => this.#onAnyNode(rng, (process) => this.#revoke(process, rng)),
    })
  }

  /**
   * Returns whether an action succeeded. It may fail only in the ways that faults and concurrent actions
   * explain.
   */
  async attempt(action: Promise<unknown>): Promise<boolean> {
    this.pendingCalls++
    try {
      await action
      return true
    } catch (error) {
      if (!isCallFailure(error) && !(error instanceof IncompleteChangeError)) throw error
      this.#world.log(() => `the operator's call failed: ${describeCause(error)}`)
      return false
    } finally {
      this.pendingCalls--
    }
  }

  /** Checks that no refused membership change took effect. */
  checkRefusals(): void {
    for (const [id, { configurations }] of this.#refusedIds)
      if ([...configurations.values()].some((confState) => isMember(confState, id)))
        this.#world.violated(
          'RefusedNeverApplied',
          `node ${id} became a member, although adding it was refused`,
        )
  }

  /**
   * Makes a computer the only voter of a new cluster, and leaves the old members running. Returns false if it
   * is not eligible.
   */
  async recover(computer: Computer): Promise<boolean> {
    const { number, disk, history: parent } = computer
    if (parent === null || computer.isOff) return false
    computer.kill('crash')
    disk.heal()
    const storage = await disk.open()
    const image = disk.image as LogImage
    const lastIndex = image.last.index
    const clock = offlineClock(this.#world)
    const random = toRandom(this.#world.rng.fork('recovery', number, this.#deployment.histories.length))
    const used = this.#world.identifiers.highest
    let target: number
    try {
      await recoverCluster(storage, { acceptDataLoss: true, random, clock })
      target = skipTarget(storage) as number
    } catch (error) {
      // The node is not a member according to its own log.
      if (isRaftError(error) && error.code === 'ERR_INVALID_ARGUMENT') return false
      throw error
    } finally {
      await storage.close()
    }
    this.#world.note(`the operator recovers a cluster from node ${number}`)
    this.#deployment.hasOperatorMistake = true
    computer.leaveHistory()
    if (computer.history === parent)
      this.#world.violated('ClusterIsolation', `recovery kept the identity of node ${number}`)
    this.#world.identifiers.skipped({ index: target, term: image.last.term }, used)
    computer.disk.database.recoveredAt = target
    computer.history?.inherit(parent, image, lastIndex, target)
    return true
  }

  #startInitialMembers(): void {
    const world = this.#world
    const { initialMembers } = this
    for (let number = 1; number <= initialMembers.length; number++) {
      const rng = world.rng.fork('initial member', number)
      const computer = this.#deployment.add(initialMembers)
      if (initialMembers.length > 1 && world.faults.shouldInject('wrongBootstrap', rng, number)) {
        const omitted = rng.pick(initialMembers.filter((other) => other !== number))
        computer.initialMembers = initialMembers.filter((other) => other !== omitted)
        world.note(
          `node ${number} is configured with the initial members ${computer.initialMembers.join(', ')}`,
        )
        this.#deployment.hasOperatorMistake = true
      }
      const meanMs = world.faults.rate('lateInitialMember')
      const delay = meanMs > 0 && rng.below(3) === 0 ? rng.exponential(meanMs) : 0
      if (delay > 0) world.note(`node ${number} starts ${delay} ms late`)
      world.after(delay, () => computer.start())
    }
  }

  /** Restarts one named node or all of them at new addresses. */
  #changeAddresses(rng: Rng): void {
    const { all } = this.#deployment
    if (!this.#world.config.isNamed) return
    // The addresses are part of the `members` option, on which the initial members must agree until they have
    // a cluster.
    if (all.some(({ initialMembers, history }) => initialMembers !== null && history === null))
      this.#deployment.hasOperatorMistake = true
    for (const computer of rng.below(8) === 0 ? all : [rng.pick(all)]) {
      computer.port++
      this.#world.note(`node ${computer.number} restarts at ${computer.address}`)
      this.#world.cover('address changed')
      computer.kill('crash')
    }
  }

  #onAnyNode(rng: Rng, action: (process: RunningProcess) => Promise<void>, target?: number): void {
    const candidates = this.#deployment.running.filter(
      ({ history, number }) => history !== null && number === (target ?? number),
    )
    if (candidates.length > 0) this.#world.spawn(this.attempt(action(rng.pick(candidates))))
  }

  async #changeMembership(process: RunningProcess, rng: Rng): Promise<void> {
    const { number, node } = process
    const history = process.history as History
    const { confState } = node.status()
    const members = memberIds(confState)
    if (members.length === 0) return
    const choice = rng.below(8)
    const isAddition = (choice < 3 || members.length < 3) && this.#deployment.all.length < maxComputers
    const added = isAddition ? this.#deployment.add(null) : null
    if (added?.name !== undefined) {
      added.role = choice === 1 ? 'learner' : 'voter'
      this.#world.note(`node ${added.number} starts and joins as a ${added.role}`)
      return added.start()
    }
    added?.start()
    const member = rng.pick(node.members())
    let change: MembershipChange = { remove: member[process.name === undefined ? 'id' : 'name'] }
    if (added !== null && choice === 0)
      change = { replace: { voters: [...rng.subset(members), added.number] } }
    else if (added !== null) change = { add: added.number, as: choice === 1 ? 'learner' : 'voter' }
    else if ((choice === 3 || choice === 6) && confState.learners.length > 0)
      change = { promote: rng.pick(confState.learners) }
    else if (choice === 4 && history.removedAt.size > 0)
      change = { add: rng.pick([...history.removedAt.keys()]) }
    else if (choice === 7 && this.#world.config.node.autopilot !== false)
      change = { voterCount: rng.between(1, 5) }
    else if (choice === 5) {
      const voters = rng.subset(members)
      if (voters.length > 0)
        change = { replace: { voters, learners: members.filter((m) => !voters.includes(m)) } }
    }
    this.#world.note(`the operator asks node ${number} for the change ${describe(change)}`)
    try {
      await this.voters.change(process, change, timeoutMs)
      this.#world.cover(`membership changed: ${Object.keys(change)[0]}`)
      if ('remove' in change && history.removedAt.has(member.id)) {
        this.voters.checkRemoval(member.id, history)
        this.#switchOff(member.id, history, rng)
      }
    } catch (error) {
      if (added !== null && error instanceof RefusedError) this.#refusedIds.set(added.number, history)
      throw error
    }
  }

  /** Makes a node leave. Unless it is then switched off, its supervisor restarts it. */
  async #leave(process: RunningProcess, rng: Rng): Promise<void> {
    this.#world.note(`node ${process.number} leaves`)
    await this.voters.leave(process, timeoutMs)
    this.#switchOff(process.id, process.history as History, rng)
    if (process.computer.process === process) process.computer.kill('crash')
  }

  /** May cut the power of all nodes just after a removal, and never restore that of the removed one. */
  #switchOff(id: NodeId, history: History, rng: Rng): void {
    const { all } = this.#deployment
    const computer = all.find((candidate) => candidate.id === id && candidate.history === history)
    if (computer === undefined || history.members.includes(id) || rng.below(2) === 0) return
    this.#world.note(`node ${computer.number} is switched off, and the others lose power`)
    this.#world.cover('switched off after its removal')
    computer.isOff = true
    for (const other of all) other.kill('powerLoss')
  }

  /** Revokes the name of a member, of a former one, or of one that is joining. Its node keeps running. */
  async #revoke({ number, node, computer }: RunningProcess, rng: Rng): Promise<void> {
    const { name } = rng.pick(this.#deployment.all)
    if (name === undefined) return
    this.#world.note(`the operator asks node ${number} to revoke ${name}`)
    await computer.process?.call('revoke()', timeoutMs, () => node.revoke(name, { timeoutMs }))
    this.#world.cover('name revoked')
  }

  async #transfer(process: RunningProcess, rng: Rng): Promise<void> {
    const { name, number } = rng.pick(this.#deployment.all)
    const target = rng.below(3) === 0 ? undefined : (name ?? number)
    this.#world.note(
      `the operator asks node ${process.number} to transfer leadership to ${target ?? 'any node'}`,
    )
    await process.call('transferLeadership()', timeoutMs, () =>
      process.node.transferLeadership(target, { timeoutMs }),
    )
    this.#world.cover('leadership transferred')
  }

  async #activate(process: RunningProcess): Promise<void> {
    this.#world.note(`the operator asks node ${process.number} for an activation`)
    await process.call('activateVersion()', timeoutMs, () => process.node.activateVersion({ timeoutMs }))
  }

  async #snapshot(process: RunningProcess): Promise<void> {
    this.#world.note(`the operator asks node ${process.number} for a snapshot`)
    try {
      await process.call('snapshot()', timeoutMs, () => process.node.snapshot({ timeoutMs }))
    } catch (error) {
      if (!process.computer.disk.explainsFailedSnapshot(error)) throw error
      this.#world.exempt('fault: snapshot or backup failed')
    }
  }

  /** Wipes one disk or a majority, and restarts the nodes with the same configuration. */
  #wipe(rng: Rng): void {
    const { all } = this.#deployment
    const { history } = rng.pick(all)
    const peers = all.filter((computer) => computer.history === history)
    const count = rng.below(2) === 0 ? 1 : (peers.length >> 1) + 1
    const first = rng.below(peers.length)
    const victims = Array.from({ length: count }, (_, i) => peers[(first + i) % peers.length] as Computer)
    this.#deployment.hasOperatorMistake = true
    for (const computer of victims) computer.wipe()
    if (rng.below(3) === 0) return
    // Without the survivors, a wiped majority must not create a cluster.
    const { network } = this.#deployment.wire
    const survivors = peers.filter((computer) => computer.history !== null).map(({ number }) => number)
    const ms = rng.between(1_000, count > 1 ? 8_000 : 4_000)
    this.#world.note(`nodes [${survivors.join()}] are unreachable for ${ms} ms`)
    for (const number of survivors) network.isolate(number, true)
    this.#world.after(ms, () => survivors.forEach((number) => network.isolate(number, false)))
  }

  /**
   * Sends forged input to a node that must refuse it: from a node that it has removed or revoked, under an
   * unused id, or from another cluster.
   */
  #forge(rng: Rng): void {
    const { leaders, running } = this.#deployment
    const candidates = rng.below(2) === 0 ? leaders : running
    const target = candidates.length === 0 ? null : rng.pick(candidates)
    const handler = target?.transport.handler ?? null
    if (target === null || handler === null || target.history === null || target.clock.isBlocked) return
    const { id: to, term, applied, lastIndex, commit } = target.node.status()
    const removed = [...target.history.removedAt].filter(([id, index]) => id !== to && index <= applied)
    const { fingerprint } = target.transport
    const { revoked } = target.transport
    const isUpToDate =
      target.node.health() === 'ready' && target.node.metrics().followers.every(({ isActive }) => isActive)
    // Real clusters with common ids soon stop talking to each other, and their incarnations differ too. Only
    // forged input tests the fingerprint on its own.
    const peer = target.node.members().find(({ id }) => id !== to)
    const senders = [
      ...(peer === undefined ? [] : [['another cluster', peer.id, target.name && peer.name] as const]),
      ...removed.map(([id]) => ['a removed node', id, undefined] as const),
      ...(isUpToDate ? [['a stranger', unusedId, 'stranger'] as const] : []),
    ]
    if (fingerprint === undefined) return
    if (revoked.length > 0 && rng.below(3) === 0) {
      const name = rng.pick(revoked)
      const join = { type: 'join', cluster: fingerprint, name, address: formatAddress(0), timeoutMs } as const
      const request = rng.pick<RpcRequest>([join, { type: 'applied', index: 1 }])
      this.#world.cover('forged input from a revoked name')
      return this.#expectRefusal(target, { from: unusedId, name, fingerprint }, request, new Uint8Array())
    }
    if (senders.length === 0) return
    const [sender, from, name] = rng.pick(senders)
    const data = encodeEnvelope({ incarnation: 0, proposal: 0, operation: { type: 'openSession', nonce: 0 } })
    const header = { from, to, term: term + 1 }
    const forged = rng.pick<PeerMessage | RpcRequest>([
      { type: 'MsgProp', from, to, entries: [{ type: 'EntryNormal', data }] },
      { type: 'MsgHeartbeat', ...header, commit, context: null },
      { type: 'MsgTimeoutNow', ...header },
      {
        type: 'MsgApp',
        ...header,
        session: null,
        prevLogIndex: lastIndex,
        prevLogTerm: term,
        entries: [],
        commit,
      },
      { type: 'propose', term },
      { type: 'changeMembership', term, change: { remove: to }, expectedConfIndex: null, timeoutMs },
      { type: 'transferLeadership', term, target: null, timeoutMs },
      { type: 'snapshot', transfer: 1, term: term + 1, index: 9, offset: 0, last: null },
    ])
    this.#world.note(`${sender} with the id ${from} sends a forged ${forged.type} to node ${to}`)
    this.#world.cover(`forged input from ${sender}`)
    const isForeign = sender === 'another cluster'
    const claimed = isForeign ? (fingerprint ^ 1) >>> 0 : fingerprint
    if ('from' in forged) {
      const message = { ...forged, fingerprint: claimed }
      target.mustIgnore(message, isForeign ? 'ClusterIsolation' : 'RemovedNodeIsolation')
      return handler.receive(message)
    }
    this.#expectRefusal(target, { from, name, fingerprint: claimed }, forged, data)
  }

  #expectRefusal(
    target: RunningProcess,
    { from, name, fingerprint }: { from: NodeId; name: string | undefined; fingerprint: number },
    forged: RpcRequest,
    data: Uint8Array,
  ): void {
    const { handler, fingerprint: own } = target.transport
    const request = encodeRequest({ request: forged, fingerprint, payloads: [data] })
    const checkResponse = (response: Uint8Array): void => {
      if (!('error' in JSON.parse(decodeText(response))))
        this.#world.violated(
          fingerprint === own ? 'RemovedNodeIsolation' : 'ClusterIsolation',
          `node ${target.number} served a forged ${forged.type} request of node ${name ?? from}`,
        )
    }
    this.#world.spawn(Promise.resolve(handler?.handleRequest(from, request, name).then(checkResponse)))
  }
}
