/** Starts, stops and compares the nodes of a test cluster. */

import { argumentError, describeValue, OptionsError, RaftError } from '../base/errors.ts'
import { isObject } from '../base/validate.ts'
import { withInternals } from '../cluster/api/internals.ts'
import type { RaftNodeOptions } from '../cluster/api/options.ts'
import type { EmbeddedNode } from '../cluster/operations/embedding.ts'
import { RaftNode } from '../cluster/raft-node.ts'
import type { AnyStateMachine } from '../common/api/state-machine.ts'
import type { Clock } from '../common/time/clock.ts'
import type { NodeId } from '../core/types.ts'
import { accessMachines, machineNamesOf } from '../machines/machine-set.ts'
import { type ClientPermissions, PermissionTable } from '../node/clients/permission-table.ts'
import { Permissions } from '../node/clients/permissions.ts'
import { MemStorage } from '../storage/mem-storage.ts'
import { type MemNetwork, MemTransport } from '../transport/mem-transport.ts'
import type { TestMember } from './client-transport.ts'
import { NodeFailures } from './node-failures.ts'

type NodeOptions = RaftNodeOptions<unknown, unknown, unknown, unknown>
export type TestNode = RaftNode<unknown, unknown, unknown, unknown>
type CreateMachine = (name: string) => NodeOptions['stateMachine']
type Discovery = Pick<NodeOptions, 'members' | 'join' | 'role'>
type SharedOptions = Omit<
  NodeOptions,
  'id' | 'bootstrap' | 'name' | 'storage' | 'transport' | 'stateMachine' | keyof Discovery
> & { readonly clock: Clock }

interface Application {
  createMachine: CreateMachine
  permissions: ClientPermissions | undefined
}

/** One node across its restarts. The optional fields belong to its latest start. */
interface Slot extends Application {
  readonly storage: MemStorage
  readonly discovery: Discovery
  node?: TestNode
  machine?: AnyStateMachine
  lifecycle?: EmbeddedNode['lifecycle']
  serving?: TestMember
}

export class TestNodes {
  readonly failures: NodeFailures = new NodeFailures()
  readonly #options: SharedOptions
  readonly #network: MemNetwork
  readonly #forNewNodes: Application
  readonly #slots = new Map<string, Slot>()
  readonly #machineOwners = new WeakMap<object, string>()

  constructor(options: SharedOptions, network: MemNetwork, application: Application) {
    this.#options = options
    this.#network = network
    this.#forNewNodes = application
  }

  get names(): string[] {
    return [...this.#slots.keys()]
  }

  get running(): TestNode[] {
    return [...this.#slots.values()].flatMap(({ node }) =>
      node === undefined || node.health() === 'stopped' ? [] : [node],
    )
  }

  findMember(name: string): TestMember | undefined {
    return this.#slots.get(name)?.serving
  }

  hasChecksum(name: string): boolean {
    return this.#slotOf(name).machine?.checksum !== undefined
  }

  assertKnown(idOrName: NodeId | string): void {
    const isId = [...this.#slots.values()].some(({ node }) => node?.id === idOrName)
    if (!isId) this.#slotOf(idOrName as string)
  }

  /** Applies to the node's next start, and to nodes added later. */
  setMachine(name: string, createMachine: CreateMachine): void {
    this.#forNewNodes.createMachine = createMachine
    this.#slotOf(name).createMachine = createMachine
  }

  /** Applies to the node's next start, and to nodes added later. */
  setPermissions(name: string, permissions: ClientPermissions): void {
    this.#slotOf(name).permissions = permissions
    this.#forNewNodes.permissions = permissions
  }

  add(discovery: Discovery): Promise<TestNode> {
    const name = nameAt(this.#slots.size)
    this.#slots.set(name, { storage: new MemStorage(), discovery, ...this.#forNewNodes })
    return this.start(name)
  }

  async start(name: string): Promise<TestNode> {
    const slot = this.#slotOf(name)
    const machine = slot.createMachine(name)
    this.#claimMachine(name, machine)
    const table =
      slot.permissions === undefined ? null : new PermissionTable(slot.permissions, machineNamesOf(machine))

    slot.machine = machine
    const nodeOptions = {
      // A command may run for half an election timeout, which is 500 ms by default. Keep that limit despite
      // the shorter timeout of tests, so that a command that works in production does not fail here.
      ...withInternals({ limits: { minCommandTimeoutMs: 500 } }),
      ...this.#options,
      ...slot.discovery,
      name,
      stateMachine: machine,
      storage: slot.storage,
      transport: new MemTransport(this.#network, { address: name }),
    }

    let started!: EmbeddedNode
    const node = await RaftNode.embed(nodeOptions, {
      rejoin: null,
      neverLosesStorage: true,
      onStarted: (embedded) => (started = embedded),
    })
    const { config, lifecycle } = started
    slot.lifecycle = lifecycle

    const stopListeners = new Set<() => void>()
    const onStopped = (): void => stopListeners.forEach((listener) => listener())
    node.stopped.then(onStopped, onStopped)
    this.failures.track(node, lifecycle)
    slot.serving = {
      node,
      machines: accessMachines(node, machine),
      config,
      clients: started.clients,
      stopListeners,
      permissions: table === null ? null : new Permissions(table, name, this.#options.clock, config.log),
      keys: started.keys,
    }
    slot.node = node
    return node
  }

  async crash(name: string): Promise<void> {
    const { lifecycle, node } = this.#slotOf(name)
    // Stops the node at once. `node.stop` then releases the node's resources.
    lifecycle?.stop({ reason: 'stopped', message: 'the node stopped' })
    await node?.stop({ timeoutMs: 0 })
  }

  stopAll(): Promise<unknown> {
    return Promise.all([...this.#slots.values()].map(async ({ node }) => node?.stop({ transfer: false })))
  }

  async compareStates(nodes: readonly TestNode[]): Promise<void> {
    const checksums = new Map<string, { readonly name: string; readonly checksum: string | undefined }>()
    for (const node of nodes) {
      const { name } = node
      const { machine } = this.#slotOf(name)
      const { appliedIndex } = node.metrics()
      const checksum = await machine?.checksum?.({ version: node.status().version })
      // Another version of the application may compute another checksum for the same state.
      const key = `${appliedIndex} ${machine?.version}`
      const other = checksums.getOrInsert(key, { name, checksum })
      if (other.checksum !== checksum) {
        throw new RaftError(
          'ERR_CONFORMANCE',
          `The states of ${other.name} and ${name} differ at index ${appliedIndex}`,
          'Look for a command that reads a clock, a random number or outside data, or a query that changes the state',
        )
      }
    }
  }

  #slotOf(name: string): Slot {
    const slot = this.#slots.get(name)
    if (slot !== undefined) return slot
    throw argumentError(
      `The cluster has no node ${describeValue(name)}`,
      `Pass one of ${this.names.join(', ')}`,
      name,
    )
  }

  #claimMachine(name: string, machine: NodeOptions['stateMachine']): void {
    const owner = this.#machineOwners.get(machine) ?? name
    if (owner !== name) {
      throw new OptionsError(
        'stateMachine',
        'a function that returns a new object for each node',
        machine,
        `It returned the state machine of ${owner} for ${name}`,
      )
    }
    if (isObject(machine)) this.#machineOwners.set(machine, name)
  }
}

export function nameAt(index: number): string {
  return `node-${index + 1}`
}
