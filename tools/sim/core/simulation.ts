import { canonicalConfState, emptyConfState } from '../../../src/core/conf-state.ts'
import type { PeerMessage } from '../../../src/core/messages.ts'
import type { RawNode } from '../../../src/core/raw-node.ts'
import type { ConfState, LogIndex, NodeId, Term } from '../../../src/core/types.ts'
import type { LogImage } from '../common/checkers/context.ts'
import { type Delivery, Network, type Traffic } from '../common/env/network.ts'
import { Rng } from '../common/env/rng.ts'
import { Scheduler, type Micros } from '../common/env/scheduler.ts'
import type { Exemption } from '../common/exemptions.ts'
import type { CheckerContext } from './checkers/context.ts'
import { Oracle } from './checkers/oracle.ts'
import { RuleObserver } from './checkers/rules.ts'
import { electionTimeout, type SimConfig } from './config.ts'
import type { CoveragePoint } from './coverage.ts'
import { Clients, type Operation } from './env/clients.ts'
import type { Disk } from './env/disk.ts'
import { SimNode } from './env/node.ts'
import { RuleSwitches } from './env/rules.ts'
import { Faults } from './faults/faults.ts'
import { Nemesis } from './faults/nemesis.ts'
import { Recorder, type TraceSink } from './recorder.ts'
import { combineObservers, type Invariant, Violation, type Observer, type World } from './world.ts'

/** Options of `simulateRawNode`. */
export interface SimulationOptions {
  /** Names of faults to suppress, taken from `faultNames` of an earlier run. */
  readonly excludedFaults?: ReadonlySet<string> | undefined
  /** Record the names of injected faults in `faultNames`. Defaults to false. */
  readonly recordFaults?: boolean | undefined
  /** Receives the trace. */
  readonly sink?: TraceSink | undefined
  /**
   * Skip the rules of Raft, the core's invariants, most checkers and the linearizability check. The
   * trace is unchanged, so this speeds up determinism checks. Defaults to false.
   */
  readonly unchecked?: boolean | undefined
  /** Skip only the rules of Raft, so that a bug can go on to violate an invariant. Defaults to false. */
  readonly skipRules?: boolean | undefined
  /** Fail with `TraceLimit` after this many trace events. Unlimited by default. */
  readonly maxTraceEvents?: number | undefined
}

interface InternalOptions extends SimulationOptions {
  /** An additional observer, which sees each event before the checkers do. */
  readonly observer?: Partial<Observer> | undefined
  readonly traffic?: Traffic | undefined
  /** Lets the caller switch rules during the run. */
  readonly rules?: RuleSwitches | undefined
}

/** Connects the nodes, network, clients, fault injection and checkers of one run. */
export class Simulation implements World, CheckerContext {
  readonly config: SimConfig
  readonly rules: RuleSwitches | null
  readonly scheduler: Scheduler = new Scheduler()
  readonly rng: Rng
  readonly faults: Faults
  readonly observer: Observer
  readonly clients: Clients
  readonly network: Network
  readonly oracle: Oracle
  readonly recorder: Recorder
  readonly #nemesis: Nemesis
  readonly exemptions: Set<Exemption> = new Set()
  readonly #nodes: SimNode[] = []
  readonly #coverage = new Map<CoveragePoint, number>()
  readonly #keptDown = new Set<NodeId>()
  readonly #rngs = new Map<string, Rng>()
  readonly #isUnchecked: boolean
  #corruptDisks = 0

  constructor(
    config: SimConfig,
    {
      excludedFaults,
      recordFaults = false,
      sink,
      observer,
      traffic,
      rules,
      unchecked = false,
      skipRules = false,
      maxTraceEvents = Infinity,
    }: InternalOptions = {},
  ) {
    this.config = config
    this.#isUnchecked = unchecked
    this.rules = rules ?? (config.disabledRules.length > 0 ? new RuleSwitches(config) : null)
    this.rng = new Rng(config.seed).fork('run')
    this.faults = new Faults(config.faults, excludedFaults ?? new Set(), recordFaults)
    const confState = initialConfState(config)
    this.oracle = new Oracle(this, 1, confState)
    this.recorder = new Recorder(this.scheduler, sink ?? null, maxTraceEvents)
    const ruleObserver = this.isChecked && !skipRules ? new RuleObserver(this) : undefined
    this.observer = combineObservers(
      [observer, this.recorder, this.oracle, ruleObserver].filter((o) => o !== undefined),
    )
    const delivery: Delivery = {
      arrive: (to, message) => {
        this.#arrive(to, message)
      },
      lost: (message) => {
        this.#lost(message)
      },
    }
    this.network = new Network(this.scheduler, config, this.faults, delivery, traffic)
    const bootstrapSnapshot = { index: 1, term: 1, confState, data: new Uint8Array() }
    for (let i = 0; i < config.voters + config.learners; i++) this.newNode().disk.format(bootstrapSnapshot)
    this.clients = new Clients(this, this)
    this.#nemesis = new Nemesis(this, this)
  }

  /** False once a rule has been switched. See `SimConfig.disabledRules`. */
  get isChecked(): boolean {
    return !this.#isUnchecked && (this.rules?.areUntouched ?? true)
  }

  get nodes(): readonly SimNode[] {
    return this.#nodes
  }

  /** How often each coverage point was reached. */
  get coverage(): ReadonlyMap<CoveragePoint, number> {
    return this.#coverage
  }

  get history(): readonly Operation[] {
    return this.clients.history
  }

  get committed(): LogIndex {
    return this.oracle.ledger.committed
  }

  get lastLeaderTerm(): Term {
    return this.oracle.ledger.lastLeaderTerm
  }

  start(): void {
    for (const node of this.#nodes) node.start()
    this.clients.start()
    this.#nemesis.start()
    this.#schedulePeriodicCheck()
  }

  /** Advances simulated time by `ms` milliseconds. */
  run(ms: number): void {
    const until = this.scheduler.now + ms * 1000
    while (this.scheduler.runNext(until));
  }

  newNode(): SimNode {
    const node = new SimNode(this.#nodes.length + 1, this)
    this.#nodes.push(node)
    this.#startTicking(node)
    // A node added during the run starts with an empty disk and waits for the leader.
    if (this.scheduler.steps > 0) node.start()
    return node
  }

  /** Returns the leader with the highest term among `nodes`. */
  leader(nodes: readonly SimNode[] = this.#nodes): SimNode | undefined {
    let leader: SimNode | undefined
    let term = 0
    for (const node of nodes) {
      const view = this.oracle.logs.node(node.id)
      if (view?.role !== 'leader' || view.term <= term) continue
      leader = node
      term = view.term
    }
    return leader
  }

  elected(id: NodeId): void {
    this.#nemesis.elected(id)
  }

  configured(id: NodeId): void {
    this.#nemesis.configured(id)
  }

  keepDown(id: NodeId, down: boolean): void {
    if (down) this.#keptDown.add(id)
    else this.#keptDown.delete(id)
  }

  disk(id: NodeId): Disk | undefined {
    return this.#nodes[id - 1]?.disk
  }

  durable(id: NodeId): LogImage | undefined {
    return this.disk(id)?.durable
  }

  raw(id: NodeId): RawNode | null {
    return this.#nodes[id - 1]?.raw ?? null
  }

  send(message: PeerMessage, sender: NodeId): void {
    this.network.send(message, sender)
    if (message.type === 'MsgSnap') this.#reportSnapshot(message)
  }

  scheduleRestart(id: NodeId): void {
    const node = this.#nodes[id - 1]
    if (node === undefined) return
    const rng = this.#rngFor('revive', id)
    this.#maybeCorrupt(node, rng)
    const delay = rng.below(4) === 0 ? 1_000 : rng.exponential(1_000_000)
    this.scheduler.after(delay, () => {
      if (!this.#keptDown.has(id)) node.start()
      // The disk may have failed again during startup.
      if (!node.isUp && !node.isCorrupt && !this.#keptDown.has(id)) this.scheduleRestart(id)
    })
  }

  /** Records that the run has skipped a check, or has accepted what would otherwise be a violation. */
  exempt(name: Exemption): void {
    this.exemptions.add(name)
  }

  cover(point: CoveragePoint): void {
    this.#coverage.set(point, (this.#coverage.get(point) ?? 0) + 1)
  }

  violated(invariant: Invariant, message: string): never {
    throw new Violation(invariant, message)
  }

  /** Possibly corrupts the log of a crashed node, as long as a majority stays intact. */
  #maybeCorrupt(node: SimNode, rng: Rng): void {
    const { voters, faults } = this.config
    // A node with a corrupt log never starts again. Suppose that one of three voters is corrupt, and the
    // operator removes an intact one. The remaining two have no quorum, and the run would fail although the
    // core is correct.
    if (faults.churn > 0 || 2 * (this.#corruptDisks + 1) >= voters) return
    if (!this.faults.shouldInject('bitRot', rng, node.id)) return
    this.#corruptDisks++
    node.disk.corrupt()
  }

  #startTicking(node: SimNode): void {
    const rng = this.rng.fork('tick', node.id)
    const speed = rng.between(-100, 100)
    const next = (): void => {
      const skew = (this.faults.rate('skew') * speed) / 100
      const micros = (this.config.tickMs * 1000 * 100) / (100 + Math.max(-50, skew))
      this.scheduler.after(Math.max(1, Math.floor(micros)), () => {
        node.tick()
        next()
      })
    }
    this.scheduler.after(rng.below(this.config.tickMs * 1000), next)
  }

  #arrive(to: NodeId, message: PeerMessage): void {
    const node = this.#nodes[to - 1]
    if (node === undefined) return
    if (node.isUp) node.receive(message)
    else this.#lost(message)
  }

  #lost(message: PeerMessage): void {
    const sender = this.#nodes[message.from - 1]
    if (sender === undefined || message.type === 'MsgProp' || message.type === 'MsgReadIndex') return
    // The transport detects only half of the losses, and with a delay.
    const rng = this.#rngFor('lost', message.from)
    if (rng.below(2) === 0)
      this.scheduler.after(rng.exponential(50_000), () => {
        sender.reportUnreachable(message.to)
      })
  }

  #reportSnapshot({ from, to }: PeerMessage): void {
    const rng = this.#rngFor('report', from)
    const isOpen = this.network.isOpen(from, to)
    const isWrong = this.faults.shouldInject('falseReport', rng, from, to)
    const outcome = isOpen === isWrong ? 'failure' : 'finish'
    this.scheduler.after(rng.exponential(100_000), () => {
      this.#nodes[from - 1]?.reportSnapshot(to, outcome)
    })
  }

  #rngFor(name: string, id: NodeId): Rng {
    const key = `${name} ${id}`
    let rng = this.#rngs.get(key)
    if (rng === undefined) this.#rngs.set(key, (rng = this.rng.fork(name, id)))
    return rng
  }

  #schedulePeriodicCheck(): void {
    this.scheduler.after(500_000, () => {
      this.oracle.checkCommittedSurvives()
      this.#schedulePeriodicCheck()
    })
  }

  /** The maximum randomized election timeout. */
  get maxElectionTimeout(): Micros {
    return 2 * electionTimeout(this.config)
  }
}

function initialConfState({ voters, learners }: SimConfig): ConfState {
  const ids = Array.from({ length: voters + learners }, (_, i) => i + 1)
  return canonicalConfState({ ...emptyConfState, voters: ids.slice(0, voters), learners: ids.slice(voters) })
}
