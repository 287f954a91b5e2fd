/**
 * The applied state of all machines on one member: an `Instance` for each machine, and their versions. A
 * release is the application code that a member runs.
 */

import { argumentError, describeValue } from '../../base/errors.ts'
import { encodeText } from '../../codec/bytes.ts'
import { crc32 } from '../../codec/crc32.ts'
import { defineMachine, type Machines, type ResolvedMachine } from '../api/definition.ts'
import { fieldsInUse } from '../releases/edits.ts'
import { hasData } from '../releases/migrations.ts'
import { examineRelease } from '../releases/release.ts'
import { MachineUpgrade } from '../releases/upgrade.ts'
import { type Host, noHost } from './host.ts'
import { Instance } from './instance.ts'
import type { StoredMachines } from './snapshot.ts'

/** Stands for a machine that this release lacks. */
const unknownMachine = /* @__PURE__ */ (() => defineMachine({ state: () => ({}), commands: {} }).resolved)()

export class Replica {
  /** The machines of this release, in the order of their names. */
  readonly instances: Map<string, Instance> = new Map()
  /**
   * `instances`, plus the machines that only another release defines. This member keeps their data too.
   * Otherwise a snapshot that it sends as the leader would delete that data on other members.
   */
  readonly allInstances: Map<string, Instance> = new Map()
  readonly upgrade: MachineUpgrade
  /** Replaced once, when the node has started. */
  host: Host = noHost
  /** The machines and fields that the application has dropped on purpose. */
  readonly #droppedNames: readonly string[]

  constructor(machines: Machines, supportedVersion: number, droppedNames: readonly string[]) {
    this.#droppedNames = droppedNames
    this.upgrade = new MachineUpgrade(this.instances, supportedVersion)
    for (const [name, { resolved }] of Object.entries(machines).sort(byName))
      this.instances.set(name, this.findOrCreate(name, resolved))
  }

  /** @throws UsageError if this release has no such machine */
  find(name: unknown): Instance {
    const instance = this.instances.get(name as string)
    if (instance !== undefined) return instance
    const summary = `No machine is named ${JSON.stringify(name)}; the machines are ${namesIn(this.instances)}`
    throw argumentError(summary, '', name)
  }

  /**
   * Returns the machine of a call.
   * @throws UsageError if this release has no such machine, or the machine has no such method of this type
   */
  findMethod(type: 'commands' | 'queries', call: unknown): Instance {
    const [name, method] = Array.isArray(call) ? (call as unknown[]) : []
    const instance = this.find(name)
    const methods = instance.machine[type]
    if (methods.has(method as string)) return instance
    const summary = `Cannot call ${describeValue(method)}; the ${type} of ${instance.name} are ${namesIn(methods)}`
    throw argumentError(summary, '', method)
  }

  /** Without `machine`, creates an instance that only holds the data of a machine that this release lacks. */
  findOrCreate(name: string, machine: ResolvedMachine = unknownMachine): Instance {
    const create = (): Instance =>
      new Instance(examineRelease(name, machine, this.upgrade.supportedVersion, this.#droppedNames), this)
    return this.allInstances.getOrInsertComputed(name, create)
  }

  /**
   * Returns the name of a stored machine that this release lacks, and does not list in `droppedNames`. It may
   * have been renamed, so new machines are then refused instead of starting empty.
   */
  droppedMachine(): string | undefined {
    return [...this.allInstances.values()]
      .filter(({ name }) => !this.instances.has(name) && !this.#droppedNames.includes(name))
      .find(({ store }) => fieldsInUse(store).length > 0)?.name
  }

  /** Returns the state for a snapshot. Later changes do not affect the result. */
  capture(): StoredMachines {
    const machines = new Map(this.#withData().map(([name, instance]) => [name, instance.capture()]))
    const { activeVersion, requiredVersion } = this.upgrade
    return { machines, requiredVersion: requiredVersion < activeVersion ? requiredVersion : null }
  }

  /**
   * @param activeVersion - the version in effect in the snapshot, which permits the migrations up to it.
   * `requiredVersion` rises only as they complete, and is `null` if the two are equal.
   */
  restore({ machines, requiredVersion }: StoredMachines, activeVersion: number): void {
    this.upgrade.require(requiredVersion ?? activeVersion)
    for (const name of machines.keys()) this.findOrCreate(name)
    for (const [name, instance] of this.allInstances) instance.restore(machines.get(name))
  }

  checksum(): string {
    // `staged` is the copy of the rows that a running migration converts. Of the events, only the last
    // sequence number counts, because members may retain more or fewer events.
    const summary = this.#withData().map(([name, { rows, history }]) => [
      name,
      rows.store.checksum,
      rows.staged?.checksum,
      history.last,
    ])
    return crc32(encodeText(JSON.stringify(summary))).toString(16)
  }

  /** Returns the machines that have data, which are the same on all replicas, whichever release each runs. */
  #withData(): [string, Instance][] {
    return [...this.allInstances].filter(([, { store }]) => hasData(store)).sort(byName)
  }
}

function namesIn(map: ReadonlyMap<string, unknown>): string {
  return [...map.keys()].join(', ') || 'none'
}

function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : 1
}
