/** Steps shared by the scenarios: narration, checks, elections and writes. */

import type { LogIndex, NodeId, Term } from 'quorate-raft'
import type { Cluster } from './cluster.ts'
import { type Command, formatCommand } from './command.ts'
import { ExpectationError, waitUntil } from './expect.ts'
import { formatList, pluralize } from './format.ts'
import type { DemoNode } from './node.ts'

export class ScenarioContext {
  readonly cluster: Cluster
  /** The number of checks that have passed. */
  checks = 0
  /** Prints the next numbered step. */
  readonly narrate: (text: string) => void

  constructor(cluster: Cluster, narrate: (text: string) => void) {
    this.cluster = cluster
    this.narrate = narrate
  }

  /** Fails the scenario unless `condition` is true. */
  check(description: string, condition: boolean): void {
    if (!condition) throw new ExpectationError(description)
    this.checks++
  }

  /**
   * Waits until one of `candidates` is the leader, and narrates the election.
   * @param narratedTerm - The last term that the scenario has already described.
   */
  elect(candidates: readonly DemoNode[] = this.cluster.nodes, narratedTerm: Term = 0): DemoNode {
    const { cluster } = this
    const findLeader = () => candidates.find((node) => node.status().role === 'leader')
    waitUntil(cluster, 'a leader is elected', () => findLeader() !== undefined)
    const leader = findLeader() as DemoNode
    const { id, term, lastIndex, confState } = leader.status()
    const votes = cluster.elections.get(term)?.votes.get(id)?.length ?? 0
    this.narrate(
      `Node ${id} times out, starts an election and receives ` +
        `${votes} of ${pluralize(confState.voters.length, 'vote')}. At tick ${cluster.now} it becomes the leader of term ${term} (§5.2) ` +
        `and appends an empty entry at index ${lastIndex} (§8).${this.#describeSplitVotes(narratedTerm, term)}`,
    )
    return leader
  }

  /** Proposes commands, waits until they commit, and narrates the write. Returns the last index. */
  write(leader: DemoNode, ...commands: readonly Command[]): LogIndex {
    const { cluster } = this
    const indexes = commands.map((command) => this.append(leader, command))
    const last = Math.max(...indexes)
    waitUntil(cluster, `index ${last} is committed`, () => leader.status().commit >= last)
    const { progress } = leader.status()
    const voters = progress.filter(({ isLearner }) => !isLearner)
    const replicas = voters.filter(({ match }) => match >= last).length
    const where = indexes.length === 1 ? `it at index ${last}` : `them at indexes ${indexes[0]} to ${last}`
    this.narrate(
      `A client sends ${formatCommands(commands)} to node ${leader.id}, which appends ${where}. At tick ${cluster.now} ` +
        `entry ${last} is stored on ${replicas} of ${pluralize(voters.length, 'voter')} (quorum: ${Math.floor(voters.length / 2) + 1}), ` +
        'so it is committed (§5.3).',
    )
    return last
  }

  /** Proposes a command on a leader without waiting for it to commit. Returns its index. */
  append(node: DemoNode, command: Command): LogIndex {
    const { index } = this.cluster.act(node, () => node.propose(command))
    if (index === undefined) throw new ExpectationError(`node ${node.id} appends the proposal`)
    return index
  }

  /** Waits until `nodes` have applied the leader's current last index. */
  catchUp(leader: DemoNode, nodes: readonly DemoNode[] = this.cluster.nodes): void {
    const { lastIndex } = leader.status()
    waitUntil(
      this.cluster,
      `${formatList(nodes.map(({ id }) => `node ${id}`))} applied index ${lastIndex}`,
      () => nodes.every((node) => node.status().applied >= lastIndex),
    )
  }

  /** Checks the value of `key` on each node. */
  checkValue(key: string, value: string | null, nodes: readonly DemoNode[] = this.cluster.nodes): void {
    for (const node of nodes) {
      const actual = node.store.get(key)
      this.check(`node ${node.id} has ${key}=${value} (actual: ${actual})`, actual === value)
    }
  }

  /** Returns the running nodes except `ids`. */
  others(...ids: readonly NodeId[]): readonly DemoNode[] {
    return this.cluster.nodes.filter(({ id }) => !ids.includes(id))
  }

  /** Splits the cluster into the largest possible minority, which includes `node`, and a majority. */
  divide(node: DemoNode): { readonly minority: readonly DemoNode[]; readonly majority: readonly DemoNode[] } {
    const nodes = [node, ...this.others(node.id)]
    const size = Math.floor((nodes.length - 1) / 2)
    return { minority: nodes.slice(0, size), majority: nodes.slice(size) }
  }

  /** Checks Election Safety and that all stores are equal. Runs after every scenario. */
  finish(): void {
    const { nodes, elections } = this.cluster
    for (const { term, winners } of elections.all())
      this.check(`term ${term} has at most one leader`, winners.length <= 1)
    const [first] = nodes
    const pairs = JSON.stringify(first?.store.pairs())
    for (const { id, store } of nodes)
      this.check(`node ${id} has the same data as node ${first?.id}`, JSON.stringify(store.pairs()) === pairs)
  }

  /** Describes the consecutive split votes that preceded `term`. */
  #describeSplitVotes(narratedTerm: Term, term: Term): string {
    const before = this.cluster.elections
      .all()
      .filter((election) => narratedTerm < election.term && election.term < term)
    const split = before.slice(before.findLastIndex(({ winners }) => winners.length > 0) + 1)
    if (split.length === 0) return ''
    const terms = `${split.length === 1 ? 'term' : 'terms'} ${formatList(split.map((election) => election.term))}`
    return ` Earlier, ${terms} ended in a split vote.`
  }
}

/** Lists commands, collapsing duplicates. */
function formatCommands(commands: readonly Command[]): string {
  const counts = new Map<string, number>()
  for (const text of commands.map(formatCommand)) counts.set(text, (counts.get(text) ?? 0) + 1)
  return formatList([...counts].map(([text, times]) => (times === 1 ? text : `${text} (${times} times)`)))
}
