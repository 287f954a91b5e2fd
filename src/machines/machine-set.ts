/** The state machine that runs several machines under their names. */

import { encodeText } from '../codec/bytes.ts'
import { crc32 } from '../codec/crc32.ts'
import { argumentError, describeValue, OptionsError } from '../core/errors.ts'
import { isObject } from '../core/validate.ts'
import { RefusedError } from '../node/api/errors.ts'
import type { ApplyContext, SnapshotView, StateMachine, VersionContext } from '../node/api/state-machine.ts'
import type { Attachable, NodeEnvironment } from '../node/raft-node.ts'
import { exposeInstances } from './admin.ts'
import type { MachineCall, MachineHandle } from './call.ts'
import { createClient } from './client.ts'
import type { Machines } from './definition.ts'
import { Instance, type InstanceOwner } from './instance.ts'
import { createMember } from './member.ts'
import { readSnapshot, type StoredMachine, writeSnapshot } from './snapshot.ts'
import { TimeSlice } from './time-slice.ts'
import { TimerTask } from './timer-task.ts'
import { Watcher } from './watchers.ts'

export class MachineSet implements StateMachine<MachineCall, unknown, MachineCall, unknown>, Attachable {
  readonly version: number
  /** In the order of their names, so that the order of the `machines` option affects neither timers nor checksums. */
  protected readonly instances: Map<string, Instance> = new Map()
  readonly #slice = new TimeSlice()
  /** False only before the first snapshot, while the initial members compare their states. */
  #isRestored = false
  #attached: {
    readonly environment: NodeEnvironment
    readonly timerTask: TimerTask
    readonly clients: object
  } | null = null

  constructor(machines: Machines) {
    this.version = versionOf(machines)
    const owner: InstanceOwner = {
      timersChanged: () => this.#attached?.timerTask.changed(),
      log: (...message) => this.#attached?.environment.config.log(...message) ?? false,
    }
    for (const [name, { resolved }] of Object.entries(machines).sort(([a], [b]) => (a < b ? -1 : 1)))
      this.instances.set(name, new Instance(name, resolved, owner))
  }

  get machines(): object {
    if (this.#attached !== null) return this.#attached.clients
    throw argumentError('Cannot use the machines before their node has started', 'Await its start', undefined)
  }

  'quorate:attach'(node: MachineHandle, environment: NodeEnvironment): void {
    const { clock } = environment.config
    const instances = [...this.instances.values()]
    // Clients are created at their first use, because a host may have thousands of idle groups.
    const member = once(() => createMember(node, environment, this.#slice))
    const clients = {}
    for (const instance of instances) {
      const { name, machine } = instance
      const get = once(() => {
        const client = createClient(
          name,
          machine,
          member().caller,
          (options) => new Watcher(instance, member().source, options),
        )
        return machine.client === undefined ? client : machine.client(client as never, member().context)
      })
      Object.defineProperty(clients, name, { get, enumerable: true })
    }
    const timerTask = new TimerTask(node, environment, () => instances.map(({ store }) => store))
    this.#slice.clock = clock
    this.#attached = { environment, timerTask, clients }
    Object.assign(node, { machines: clients })
    exposeInstances(
      node,
      this.instances,
      (instance, options) => new Watcher(instance, member().source, options),
    )
  }

  commandVersion(call: MachineCall): number {
    if (isFireTimers(call)) return 1
    const { machine } = this.#find(call, 'commands')
    return Math.max(machine.firstVersion, machine.commandVersions.get(call[1]) ?? 1)
  }

  /**
   * An unknown command stops the node. Its proposer knew it, so the members that run the same code apply it, and a member that
   * skipped it would diverge from them.
   */
  apply(call: MachineCall, context: ApplyContext): unknown {
    if (!isFireTimers(call)) return this.#find(call, 'commands').apply(call[1], call.slice(2), context)
    for (const instance of this.instances.values()) instance.fireTimers(context)
    return undefined
  }

  query(call: MachineCall, { version }: VersionContext): unknown {
    const instance = this.#find(call, 'queries')
    const { name, machine } = instance
    if (machine.firstVersion <= version) return instance.query(call[1] as string, call.slice(2), version)
    const problem = `The machine ${name} needs version ${machine.firstVersion} of the application, but version ${version} is in effect`
    throw new RefusedError('version-not-active', problem)
  }

  migrate(context: ApplyContext): void {
    for (const instance of this.#activeAt(context.version)) instance.migrate(context)
  }

  snapshot({ version }: VersionContext): SnapshotView {
    const stored = new Map<string, StoredMachine>()
    for (const instance of this.#activeAt(version))
      if (instance.isUsed || instance.isInitial) stored.set(instance.name, instance.capture())
    return { serialize: () => writeSnapshot(stored, this.#slice) }
  }

  async restoreFrom(chunks: AsyncIterable<Uint8Array>, { version }: VersionContext): Promise<void> {
    const stored = await readSnapshot(chunks, this.#slice)
    // A host that has been upgraded may create a group with a machine that the other hosts lack. They can do without it until
    // a command uses it.
    for (const [name, { isUsed }] of stored)
      if (isUsed && !this.instances.has(name))
        throw new Error(`the snapshot has the machine ${name}, which the \`machines\` option lacks`)
    // A member that replays the log from an earlier snapshot would run the migrations that this one would skip.
    for (const { name, machine } of this.#activeAt(version))
      if (!stored.has(name) && [...machine.migrations.keys()].some((target) => target <= version))
        throw new Error(`the snapshot lacks the machine ${name}; add it with since(${version + 1})`)
    for (const [name, instance] of this.instances) instance.restore(stored.get(name))
    this.#isRestored = true
  }

  /** In a running cluster it omits the unused machines, which some members lack during an upgrade that adds them. */
  checksum({ version }: VersionContext): string {
    const compared = this.#activeAt(version).filter(({ isUsed }) => isUsed || !this.#isRestored)
    // The members may retain different numbers of events.
    const summary = compared.map(({ name, store, history }) => [name, store.checksum, history.last])
    return crc32(encodeText(JSON.stringify(summary))).toString(16)
  }

  #activeAt(version: number): Instance[] {
    return [...this.instances.values()].filter(({ machine }) => machine.firstVersion <= version)
  }

  /** @throws UsageError if there is no such machine, command or query */
  #find(call: MachineCall, kind: 'commands' | 'queries'): Instance {
    const [name, method] = Array.isArray(call) ? (call as unknown[]) : []
    const instance = this.instances.get(name as string)
    if (instance?.machine[kind].has(method as string) === true) return instance
    const known = instance === undefined ? this.instances.keys() : instance.machine[kind].keys()
    const summary =
      instance === undefined
        ? `Unknown machine ${describeValue(name)}; the machines of this member are`
        : `Unknown method ${describeValue(method)}; the ${kind} of ${instance.name} on this member are`
    const fix = 'Declare additions with `since`, and never remove a machine or a command'
    throw argumentError(`${summary} ${[...known].join(', ')}`, fix, call)
  }
}

/**
 * Returns the latest version of the application that any of the machines names.
 * @throws OptionsError unless `machines` is an object of machines
 */
export function versionOf(machines: Machines): number {
  if (!isObject(machines) || Object.keys(machines).length === 0)
    throw new OptionsError('machines', 'an object with at least one machine', machines)
  let version = 1
  for (const [name, machine] of Object.entries(machines)) {
    if (!isObject(machine) || !isObject(machine.resolved))
      throw new OptionsError(
        `machines.${name}`,
        'a machine, such as the result of defineMachine() or map()',
        machine,
      )
    const { firstVersion, commandVersions, migrations } = machine.resolved
    version = Math.max(version, firstVersion, ...commandVersions.values(), ...migrations.keys())
  }
  return version
}

function isFireTimers(call: MachineCall): call is readonly [] {
  return Array.isArray(call) && call.length === 0
}

function once<T>(create: () => T): () => T {
  let value: T | undefined
  return () => (value ??= create())
}
