/** The SVG drawing of a node: role, value, election timer, votes and message queue. */

import { render, s, setText, setAttr } from '../panels/dom.ts'
import { nodeName } from '../trace/names.ts'
import { formatState, type State } from '../trace/state-machine.ts'
import { ballotOf, type ClusterView, isStale, leaderOf, type NodeView } from '../trace/view.ts'
import { type Point, radius, translate } from './geometry.ts'
import { charWidth, Pill } from './pill.ts'
import type { Scope } from './scope.ts'

const timerRadius = radius + 7
const maxQueueBars = 6
/** The width available for the value below a node. */
const valueWidth = 100
/** Text never shrinks below this fraction of its full size. */
const minTextScale = 0.84

type NodeState =
  | 'down'
  | 'paused'
  | 'leader'
  /** It still acts as a leader, but a later term has another one. */
  | 'old leader'
  | 'candidate'
  | 'pre-candidate'
  | 'learner'
  | 'follower'
  | 'non-member'

/** Combines a node's process state, role and membership into the state to display. */
export function nodeStateOf(node: NodeView, view: ClusterView): NodeState {
  const { config } = view
  if (!node.isUp) return 'down'
  if (node.isPaused) return 'paused'
  const role = node.status?.role ?? 'follower'
  if (role === 'leader' && node.status?.term !== leaderOf(view)?.status?.term) return 'old leader'
  if (role !== 'follower') return role
  if (config.learners.includes(node.id) || config.learnersNext.includes(node.id)) return 'learner'
  const isVoter = config.voters.includes(node.id) || config.votersOutgoing.includes(node.id)
  return isVoter || config.voters.length === 0 ? 'follower' : 'non-member'
}

/** Describes a node for screen readers and the tooltip. */
function describeNode(node: NodeView, view: ClusterView): string {
  const value = node.isUp
    ? `, ${isStale(node, view) ? 'stale ' : ''}state: ${formatState(node.state, 60)}`
    : ''
  return `term ${node.status?.term ?? 0}, log ends at ${node.log.last}, committed ${node.commit}${value}`
}

/** In a joint configuration, the outlines alone do not show clearly which followers join and leave. */
function roleLabel({ id }: NodeView, nodeState: NodeState, { config }: ClusterView): string {
  if (nodeState === 'leader') return '★ leader'
  if (nodeState !== 'follower' || config.votersOutgoing.length === 0) return nodeState
  if (!config.voters.includes(id)) return 'old voter'
  return config.votersOutgoing.includes(id) ? nodeState : 'new voter'
}

/** Returns the remaining fraction of the election timeout, or `null` if the timer is not shown. */
function remainingTimeout({ status, isUp, isPaused }: NodeView, ticksSinceStatus: number): number | null {
  if (!isUp || status === null || status.role === 'leader') return null
  const elapsed = status.electionElapsed + (isPaused ? 0 : ticksSinceStatus)
  return Math.min(1, Math.max(0, 1 - elapsed / status.randomizedElectionTimeout))
}

export class NodeGlyph {
  readonly element: SVGElement
  readonly #timer = s('circle', { class: 'timer', r: timerRadius, pathLength: 100 })
  readonly #name = s('text', { class: 'name' })
  readonly #term = s('text', { class: 'term', y: 14 })
  readonly #role = new Pill('role')
  readonly #ballot: Pill
  readonly #value: Pill
  readonly #queue = s('g', { class: 'queue', transform: `translate(${-radius - 16} 0)` })
  #textScale = 1

  constructor(id: number, onSelect: () => void) {
    this.#ballot = new Pill('ballot', `ballot ${id}`)
    this.#value = new Pill('value', `value ${id}`)
    const onkeydown = ({ key }: KeyboardEvent): void => void (key === 'Enter' && onSelect())
    const arm = radius / 2
    this.element = s(
      'g',
      { class: 'node', tabindex: 0, role: 'img', 'data-node': id, onclick: onSelect, onkeydown },
      s('circle', { class: 'halo', r: radius + 14, 'data-subject': `node ${id}` }),
      s('circle', { class: 'timer-track', r: timerRadius, 'data-subject': `timer ${id}` }),
      this.#timer,
      s('circle', { class: 'body', r: radius }),
      s('path', { class: 'cross', d: `M${-arm} ${-arm}L${arm} ${arm}M${arm} ${-arm}L${-arm} ${arm}` }),
      this.#name,
      this.#term,
      this.#role.element,
      this.#queue,
      this.#ballot.element,
      this.#value.element,
    )
  }

  place(position: Point, scale: number): void {
    setAttr(this.element, 'transform', translate(position, scale))
    this.#textScale = Math.max(1, minTextScale / scale)
    setAttr(this.element, 'style', `--text-scale: ${this.#textScale.toFixed(2)}`)
  }

  draw(node: NodeView, view: ClusterView, ticksSinceStatus: number, { parts }: Scope): void {
    const nodeState = nodeStateOf(node, view)
    const hasRole = parts.has('roles') || !node.isUp
    setAttr(this.element, 'data-state', hasRole ? nodeState : 'node')
    const remaining = remainingTimeout(node, ticksSinceStatus) ?? 0
    setAttr(this.#timer, 'stroke-dasharray', `${(100 * remaining).toFixed(1)} 100`)
    this.#timer.classList.toggle('low', remaining < 0.25)
    setText(this.#name, nodeName(node.id))
    setText(this.#term, node.status === null ? '' : `term ${node.status.term}`)
    this.#role.draw(hasRole ? roleLabel(node, nodeState, view) : null, -radius - 3, this.#textScale)
    const ballot = parts.has('votes') ? ballotOf(node) : null
    this.#ballot.draw(ballot, radius + 19, this.#textScale)
    this.#drawValue(
      parts.has('values') && node.isUp ? node.state : null,
      isStale(node, view),
      radius + 19 + (ballot === null ? 0 : 20 * this.#textScale),
    )
    this.#drawQueue(node)
    const description = `${nodeName(node.id)}, ${nodeState}, ${describeNode(node, view)}`
    for (const name of ['aria-label', 'data-tip']) setAttr(this.element, name, description)
  }

  #drawValue(state: State, stale: boolean, y: number): void {
    const maxLength = Math.floor((valueWidth / this.#textScale - 10) / charWidth)
    const text = formatState(state, maxLength - 1)
    const marked = stale && text.length + 6 <= maxLength ? `${text} (old)` : text
    this.#value.draw(state === null ? null : marked, y, this.#textScale)
    this.#value.element.classList.toggle('stale', stale)
  }

  #drawQueue({ inbox: { length } }: NodeView): void {
    const bars = Math.min(length, maxQueueBars)
    render(this.#queue, [length], () => [
      ...Array.from({ length: bars }, (_, index) =>
        s('rect', { x: -5, y: radius - 10 - 8 * index, width: 10, height: 6, rx: 1.5 }),
      ),
      length === 0 ? null : s('text', { y: radius - 6 - 8 * bars }, String(length)),
    ])
  }
}
