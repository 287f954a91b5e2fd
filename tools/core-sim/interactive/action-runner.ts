import type { RawNode } from '../../../src/core/raw-node.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { SimNode } from '../env/node.ts'
import { encodeCommand } from '../env/state-machine.ts'
import { type Direction, directionsBetween } from '../../../src/sim/env/partitions.ts'
import { maxNodes } from '../faults/targets.ts'
import type { Simulation } from '../simulation.ts'
import type { Action, Target } from './action.ts'
import type { EventReporter } from './event-reporter.ts'
import type { ClientResponse } from './events.ts'

/** The duration of a pause that only a `resume` action ends. */
const forever = 2 ** 50
/** Client ids for actions start here, above those of the simulated clients. */
const firstActionClientId = 1_000_000

/** Executes actions on a simulation. */
export class ActionRunner {
  readonly #sim: Simulation
  readonly #reporter: EventReporter
  readonly #cut = new Map<string, Direction>()
  #requests = 0

  constructor(sim: Simulation, reporter: EventReporter) {
    this.#sim = sim
    this.#reporter = reporter
  }

  /** Executes an action. Returns the reason if it is rejected, otherwise null. */
  perform(action: Action): string | null {
    switch (action.kind) {
      case 'submit':
      case 'read':
        return this.#request(action)
      case 'crash':
      case 'restart':
      case 'pause':
      case 'resume':
        return this.#controlProcess(action.kind, action.node)
      case 'campaign':
        return this.#withRaw(action.node, (raw) => {
          const { refused } = raw.campaign()
          return refused ?? null
        })
      case 'transfer':
        if (this.#sim.nodes[action.to - 1] === undefined) return unknownNode(action.to)
        return this.#withRaw('leader', (raw) => raw.transferLeadership(action.to).refused ?? null)
      case 'change':
        return this.#change(action)
      case 'cut':
      case 'reconnect':
      case 'partition':
      case 'heal':
        return this.#changeLinks(action)
      case 'link':
        if (this.#sim.nodes[action.from - 1] === undefined) return unknownNode(action.from)
        if (this.#sim.nodes[action.to - 1] === undefined) return unknownNode(action.to)
        this.#sim.network.shape(action.from, action.to, action.loss, action.delay)
        return null
      case 'message':
        return this.#alterMessage(action)
      case 'disk':
        return this.#injectDiskFault(action)
    }
  }

  #request(action: Extract<Action, { kind: 'submit' | 'read' }>): string | null {
    const node = this.#resolveTarget(action.node)
    if (typeof node === 'string') return node
    if (!node.isUp) return `node ${node.id} is down`
    const { key, kind } = action
    const client = firstActionClientId + ++this.#requests
    const reply = (response: {
      status: ClientResponse['status']
      value?: ClientResponse['value']
      index?: number
    }): void => {
      const { status, value = null, index = null } = response
      this.#reporter.emit({
        type: 'responded',
        node: node.id,
        request: kind,
        key,
        response: { status, value, index },
      })
    }
    const result =
      action.kind === 'read'
        ? node.read(client, key, reply)
        : node.command(
            client,
            1,
            encodeCommand({ kind: 'put', client, serial: 1, key, value: action.value, expected: 0 }, 0),
            reply,
          )
    this.#reporter.markDirty(node.id)
    return result === 'accepted' ? null : `node ${node.id} has no leader that can accept the request`
  }

  #controlProcess(kind: 'crash' | 'restart' | 'pause' | 'resume', target: Target): string | null {
    const node = this.#resolveTarget(target)
    if (typeof node === 'string') return node
    const { id } = node
    if (kind === 'restart') {
      if (node.isUp) return `node ${id} is running`
      this.#sim.keepDown(id, false)
      node.start()
      if (!node.isCorrupt) return null
      this.#reporter.emit({ type: 'unreadable', node: id })
      return `node ${id} cannot start because its log is corrupt`
    }
    if (!node.isUp) return `node ${id} is down`
    if (kind === 'crash') {
      // Suppress the automatic restart.
      this.#sim.keepDown(id, true)
      node.crash()
    } else if (kind === 'pause') node.pause(forever, false)
    else if (node.isPaused) node.resume()
    else return `node ${id} is not paused`
    this.#reporter.markDirty(id)
    return null
  }

  #withRaw(target: Target, operation: (raw: RawNode) => string | null): string | null {
    const node = this.#resolveTarget(target)
    if (typeof node === 'string') return node
    let refused: string | null = null
    const wasCalled = node.withRaw((raw) => {
      refused = operation(raw)
    })
    this.#reporter.markDirty(node.id)
    return wasCalled ? refused : `node ${node.id} is down or paused`
  }

  #change({ changes, transition }: Extract<Action, { kind: 'change' }>): string | null {
    const leader = this.#resolveTarget('leader')
    if (typeof leader === 'string') return leader
    for (const { nodeId } of changes) {
      if (nodeId > this.#sim.nodes.length + 1 || nodeId > maxNodes)
        return `cannot add node ${nodeId}: ids must be consecutive and at most ${maxNodes}`
      if (nodeId > this.#sim.nodes.length) this.#sim.newNode()
    }
    return this.#withRaw(
      leader.id,
      (raw) => raw.proposeConfChange({ version: 2, transition, changes }).refused ?? null,
    )
  }

  #changeLinks(action: Extract<Action, { kind: 'cut' | 'reconnect' | 'partition' | 'heal' }>): string | null {
    const { network, nodes } = this.#sim
    if (action.kind === 'heal') {
      this.#cut.clear()
      network.heal()
      return null
    }
    if (action.kind === 'partition') {
      this.#cut.clear()
      const group = (id: NodeId): number => action.groups.findIndex((ids) => ids.includes(id))
      for (const [from, to] of directionsBetween(nodes.map(({ id }) => id)))
        if (group(from) !== group(to)) this.#cut.set(`${from} ${to}`, [from, to])
    } else {
      const { from, to } = action
      if (nodes[from - 1] === undefined) return unknownNode(from)
      if (nodes[to - 1] === undefined) return unknownNode(to)
      if (action.kind === 'cut') this.#cut.set(`${from} ${to}`, [from, to])
      else this.#cut.delete(`${from} ${to}`)
    }
    network.cut(this.#cut.values())
    return null
  }

  #alterMessage({ id, operation, delay }: Extract<Action, { kind: 'message' }>): string | null {
    const flight = this.#reporter.flight(id)
    if (flight === undefined) return `message ${id} is not in flight`
    if (operation === 'repeat') this.#sim.network.repeat(flight, delay)
    else if (operation === 'delay') {
      flight.arrival += delay
      this.#reporter.emit({ type: 'delayed', id, arrival: flight.arrival })
    } else {
      flight.isDropped = true
      this.#reporter.lost(flight.message, flight.sender, flight)
    }
    return null
  }

  #injectDiskFault({ node: id, fault, duration: micros }: Extract<Action, { kind: 'disk' }>): string | null {
    const node = this.#sim.nodes[id - 1]
    if (node === undefined) return unknownNode(id)
    if (fault === 'stall') {
      node.stall(micros)
      // Emit a status event when the stall ends.
      this.#sim.scheduler.after(micros + 1, () => {
        this.#reporter.markDirty(id)
      })
    } else if (fault === 'fail') node.disk.failNextSync()
    else if (fault === 'bitRot') node.disk.corrupt()
    else node.disk.setDropSyncs(fault === 'dropFsync')
    this.#reporter.markDirty(id)
    return null
  }

  #resolveTarget(target: Target): SimNode | string {
    if (target !== 'leader') return this.#sim.nodes[target - 1] ?? unknownNode(target)
    return this.#sim.leader() ?? 'there is no leader'
  }
}

function unknownNode(id: NodeId): string {
  return `there is no node ${id}`
}
