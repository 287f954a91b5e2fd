/**
 * The part of the machines that needs a running node. `MachineSet` creates it at the end of the node's start.
 * It has the clients, the leader's own work and the waits of queries, and logs the warnings.
 */

import type { AttachedNode, NodeEnvironment } from '../cluster/raft-node.ts'
import type { TimeSlice } from '../common/time/time-slice.ts'
import { MachineAccess } from './access.ts'
import type { MachineCall, MachineHandle } from './api/call.ts'
import type { LoggedTime, TimeInTerm } from './data/expiry.ts'
import { describeUsage, fullAdvice, warningShare } from './data/quota.ts'
import { LeaderWork } from './leader/leader-work.ts'
import { createClients } from './member.ts'
import type { Host } from './replica/host.ts'
import { InitialValuesWait } from './replica/initial-values-wait.ts'
import type { Instance } from './replica/instance.ts'
import { LogTime } from './replica/log-time.ts'
import type { Replica } from './replica/replica.ts'
import { warningsOf } from './replica/status.ts'
import type { Present } from './watch/present.ts'

interface Parts {
  readonly replica: Replica
  /** The time slice that snapshots and watchers share. */
  readonly slice: TimeSlice
  /** Returns the machines whose timers this member would fire now as the leader. */
  readonly timers: () => readonly Instance[]
}

export class AttachedMachines implements Host {
  /** The object `node.machines`. */
  readonly clients: object
  readonly access: MachineAccess
  readonly initialValues: InitialValuesWait
  readonly limits: Host['limits']
  readonly log: Host['log']
  readonly #replica: Replica
  readonly #node: MachineHandle
  readonly #environment: NodeEnvironment
  readonly #present: Present
  readonly #leaderWork: LeaderWork
  readonly #logTime: LogTime
  /** The node passes no options to `query`, but does pass the same call object, because of `copyQueries`. */
  readonly #localQueries = new WeakSet<MachineCall>()
  /** The warnings that have been logged. */
  readonly #warnings = new Set<string>()

  constructor(attached: AttachedNode, environment: NodeEnvironment, { replica, slice, timers }: Parts) {
    const { calls, config, events, lifecycle } = environment
    const { instances } = replica
    const node: MachineHandle = {
      propose: calls.propose,
      read: (call, options, details) => {
        if (options?.consistency === 'local') this.#localQueries.add(call)
        if (details?.waitedMs !== undefined) this.#logTime.backdate(call, details.waitedMs)
        return calls.read(call, options, details)
      },
      barrier: (options) => attached.barrier(options),
      time: () => attached.time(),
      status: () => attached.status(),
    }
    this.#replica = replica
    this.#node = node
    this.#environment = environment
    this.limits = config
    this.log = config.log

    const { clients, present } = createClients(instances.values(), node, environment, slice)
    this.clients = clients
    this.#present = present
    this.access = new MachineAccess(node, replica, slice, clients)

    const { leader, term } = node.status()
    if (leader !== null) instances.forEach(({ clock }) => clock.leaderKnown(term))
    events.listen('on', 'leaderElected', (event) =>
      instances.forEach(({ clock }) => clock.leaderKnown(event.term)),
    )
    lifecycle.onStopped(() => instances.forEach(({ failures }) => failures.cancelMigrationRetry()))

    this.#leaderWork = new LeaderWork(node, environment, replica, timers)
    this.initialValues = new InitialValuesWait(node, environment)
    this.#logTime = new LogTime(node, environment)

    // The node has restored its data by now, without a host that could have logged these warnings.
    replica.host = this
    for (const instance of replica.allInstances.values()) this.#warnOf(instance)
    this.warnOfQuota()
  }

  now(): TimeInTerm {
    return { ...this.#node.time(), term: this.#environment.applier.term }
  }

  isCurrent(): boolean {
    return this.#environment.health.isCurrent
  }

  blockers(): readonly string[] {
    return this.#environment.activation.blockedBy()
  }

  dueChanged(): void {
    this.#leaderWork.changed()
  }

  metaChanged(name: string): void {
    this.#environment.reads.retryWaiting()
    this.#warnOf(this.#replica.findOrCreate(name))
  }

  /** Reports that the version in effect has changed. */
  versionChanged(): void {
    this.#environment.reads.retryWaiting()
    this.dueChanged()
  }

  /** Reports that a query is about to run. Returns the time in the log, if the query omits keys by it. */
  beginQuery(call: MachineCall, { clock, store }: Instance): LoggedTime | undefined {
    this.#present.recordQuery(call, this.#environment.applier.revision)
    const needsLog = clock.needsDowntime(store) && !this.#localQueries.has(call)
    return needsLog ? this.#logTime.read(call) : undefined
  }

  warnOfQuota(): void {
    const { log, maxDataBytes } = this.#environment.config
    let dataBytes = 0
    for (const { store } of this.#replica.allInstances.values()) dataBytes += store.bytes
    if (dataBytes < warningShare * maxDataBytes) return

    // The text omits the current share, so that the logger recognizes a repeated warning.
    const usage = describeUsage('this member', `at least ${100 * warningShare}%`, maxDataBytes)
    log('warn', `${usage} ${fullAdvice}`, { dataBytes })
  }

  /** Logs the warnings about a machine, each only once. */
  #warnOf(instance: Instance): void {
    for (const message of warningsOf(instance)) {
      if (!this.#warnings.has(message)) this.log('warn', message, { machine: instance.name })
      this.#warnings.add(message)
    }
  }
}
