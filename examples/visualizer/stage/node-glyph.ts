/** The SVG drawing of a node: role, value, election timer, votes, disk and message queue. */

import { formatState } from '../trace/state-machine.ts'
import { type ClusterView, isStale, type NodeView } from '../trace/view.ts'
import { s, setText, setAttr } from '../panels/dom.ts'
import { type Point, radius } from './geometry.ts'
import { nodeName } from '../trace/names.ts'

const timerRadius = radius + 7
const voteRadius = radius + 17
const maxQueueBars = 6
/** The width available for the value below a node, and the average width of a character at full size. */
const valueWidth = 100
const charWidth = 6.3
/** Text never shrinks below this fraction of its full size. */
const minTextScale = 0.84

export type NodeState =
  | 'down'
  | 'unreadable'
  | 'paused'
  | 'leader'
  | 'candidate'
  | 'pre-candidate'
  | 'learner'
  | 'follower'
  | 'non-member'

/** Combines a node's process state, role and membership into the state to display. */
export function nodeStateOf(node: NodeView, { config }: ClusterView): NodeState {
  if (node.isUnreadable) return 'unreadable'
  if (!node.isUp) return 'down'
  if (node.condition.paused) return 'paused'
  const role = node.status?.role ?? 'follower'
  if (role !== 'follower') return role
  if (config.learners.includes(node.id) || config.learnersNext.includes(node.id)) return 'learner'
  const isVoter = config.voters.includes(node.id) || config.votersOutgoing.includes(node.id)
  return isVoter || config.voters.length === 0 ? 'follower' : 'non-member'
}

/** Describes a node for screen readers and the tooltip. */
export function describeNode(node: NodeView, view: ClusterView): string {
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

/** A text on a rounded background. */
class Pill {
  readonly element: SVGElement
  readonly #back = s('rect', {})
  readonly #text = s('text', {})

  constructor(className: string, y: number) {
    const props = { class: className, 'aria-hidden': 'true', transform: `translate(0 ${y})` }
    this.element = s('g', props, this.#back, this.#text)
  }

  draw(text: string, textScale: number): void {
    const [width, height] = [(text.length * charWidth + 10) * textScale, 16 * textScale]
    setText(this.#text, text)
    const box = { x: -width / 2, y: -height / 2, width, height }
    for (const [name, value] of Object.entries(box)) setAttr(this.#back, name, value.toFixed(1))
  }
}

/** Returns the remaining fraction of the election timeout, or `null` if the timer is not shown. */
function remainingTimeout(node: NodeView, t: number, tickMicros: number): number | null {
  const { status } = node
  if (!node.isUp || status === null || status.role === 'leader') return null
  if (node.condition.paused) return 1 - status.electionElapsed / status.randomizedElectionTimeout
  const elapsed = status.electionElapsed + (t - node.statusAt) / tickMicros
  return Math.min(1, Math.max(0, 1 - elapsed / status.randomizedElectionTimeout))
}

export class NodeGlyph {
  readonly element: SVGElement
  readonly id: number
  readonly #timer = s('circle', { class: 'timer', r: timerRadius, pathLength: 100 })
  readonly #name = s('text', { 'aria-hidden': 'true', class: 'name', y: -1 })
  readonly #term = s('text', { 'aria-hidden': 'true', class: 'term', y: 14 })
  readonly #role = new Pill('role', -radius - 3)
  readonly #value = new Pill('value', radius + 19)
  readonly #disk: SVGElement
  readonly #queue = s('g', { class: 'queue', transform: `translate(${-radius - 16} 0)` })
  readonly #votes = s('g', { class: 'votes' })
  #votesKey = ''
  #queueKey = ''
  #textScale = 1

  constructor(id: number) {
    this.id = id
    this.#disk = s(
      'g',
      { class: 'disk', transform: `translate(${radius} ${radius - 10})` },
      s('path', { class: 'drum', d: 'M-7 -5v10c0 2 3.2 3.4 7 3.4s7 -1.4 7 -3.4v-10' }),
      s('ellipse', { class: 'lid', cy: -5, rx: 7, ry: 2.8 }),
      s('path', { class: 'fault', d: 'M-4 -3l8 8m0 -8l-8 8' }),
    )
    this.element = s(
      'g',
      { class: 'node', tabindex: 0, role: 'group', 'data-node': id },
      s('circle', { class: 'halo', r: radius + 12 }),
      s('circle', { class: 'timer-track', r: timerRadius }),
      this.#timer,
      s('circle', { class: 'body', r: radius }),
      s('circle', { class: 'ring', r: radius }),
      s('circle', { class: 'ring-inner', r: radius - 5 }),
      s('path', {
        class: 'cross',
        d: `M${-radius * 0.5} ${-radius * 0.5}L${radius * 0.5} ${radius * 0.5}M${radius * 0.5} ${-radius * 0.5}L${-radius * 0.5} ${radius * 0.5}`,
      }),
      this.#name,
      this.#term,
      this.#role.element,
      this.#disk,
      this.#queue,
      this.#votes,
      this.#value.element,
    )
  }

  place({ x, y }: Point, scale: number): void {
    setAttr(
      this.element,
      'transform',
      `translate(${x.toFixed(1)} ${y.toFixed(1)}) scale(${scale.toFixed(2)})`,
    )
    this.#textScale = Math.max(1, minTextScale / scale)
    setAttr(this.element, 'style', `--text-scale: ${this.#textScale.toFixed(2)}`)
  }

  draw(node: NodeView, view: ClusterView, t: number, tickMicros: number): void {
    const nodeState = nodeStateOf(node, view)
    const { status } = node
    setAttr(this.element, 'data-state', nodeState)
    const remaining = remainingTimeout(node, t, tickMicros)
    setAttr(
      this.#timer,
      'stroke-dasharray',
      remaining === null ? '0 100' : `${(100 * remaining).toFixed(1)} 100`,
    )
    setAttr(this.#timer, 'data-low', remaining !== null && remaining < 0.25 ? 'yes' : 'no')
    setText(this.#term, status === null ? '' : `term ${status.term}`)
    this.#role.draw(roleLabel(node, nodeState, view), this.#textScale)
    this.#drawValue(node, isStale(node, view))
    setAttr(this.#disk, 'data-disk', diskState(node))
    this.#drawVotes(node)
    this.#drawQueue(node)
    setText(this.#name, nodeName(node.id))
    setAttr(this.element, 'aria-label', `${nodeName(node.id)}, ${nodeState}, ${describeNode(node, view)}`)
  }

  #drawValue({ state }: NodeView, stale: boolean): void {
    const maxLength = Math.floor((valueWidth / this.#textScale - 10) / charWidth)
    const text = formatState(state, maxLength - 1)
    const marked = `${text} stale`
    this.#value.draw(stale && state !== null && marked.length <= maxLength ? marked : text, this.#textScale)
    setAttr(this.#value.element, 'data-value', stale ? 'stale' : state === null ? 'empty' : 'current')
  }

  /** Draws the votes on an arc to the left, between the two labels. */
  #drawVotes(node: NodeView): void {
    const votes = node.isUp && node.status !== null ? node.status.votes : []
    const key = votes.map(({ granted }) => granted).join()
    if (key === this.#votesKey) return
    this.#votesKey = key
    const spacing = Math.min(0.28, 1.4 / votes.length)
    this.#votes.replaceChildren(
      ...votes.map(({ granted }, index) => {
        const angle = Math.PI - spacing * (index - (votes.length - 1) / 2)
        const [x, y] = [voteRadius * Math.cos(angle), voteRadius * Math.sin(angle)]
        return granted
          ? s(
              'g',
              { class: 'vote yes', transform: `translate(${x} ${y})` },
              s('circle', { r: 6 }),
              s('path', { d: 'M-2.6 0.2l1.9 2 3.4 -4' }),
            )
          : s(
              'g',
              { class: 'vote no', transform: `translate(${x} ${y})` },
              s('circle', { r: 6 }),
              s('path', { d: 'M-2.2 -2.2l4.4 4.4m0 -4.4l-4.4 4.4' }),
            )
      }),
    )
  }

  #drawQueue({ inbox }: NodeView): void {
    const key = inbox.map(({ id }) => id).join()
    if (key === this.#queueKey) return
    this.#queueKey = key
    const shown = inbox.slice(0, maxQueueBars)
    this.#queue.replaceChildren(
      ...shown.map((_, index) =>
        s('rect', { x: -5, y: radius - 10 - 8 * index, width: 10, height: 6, rx: 1.5 }),
      ),
    )
    if (inbox.length === 0) return
    const count = s('text', { 'aria-hidden': 'true', y: radius - 14 - 8 * (shown.length - 1) })
    setText(count, String(inbox.length))
    this.#queue.append(count)
  }
}

function diskState({ isUnreadable, condition, ignoresFsync, isUp, log, durable }: NodeView): string {
  if (isUnreadable) return 'corrupt'
  if (condition.stalled) return 'stalled'
  if (ignoresFsync) return 'ignores-fsync'
  return isUp && log.last > durable ? 'unsynced' : 'clean'
}
