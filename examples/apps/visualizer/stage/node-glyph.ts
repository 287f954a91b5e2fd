/** The SVG drawing of a node: role, value, election timer, votes and message queue. */

import { render, s, setText, setAttr } from '../panels/dom.ts'
import { nodeName } from '../trace/names.ts'
import { ballotOf, type ClusterView, formatValues, isStale, leaderOf, type NodeView } from '../trace/view.ts'
import { type Box, boxAround, type Point, radius, type Size, translate } from './geometry.ts'
import type { LabelSpace } from './label-space.ts'
import { charWidth, Pill, pillSize } from './pill.ts'
import type { Scope } from './scope.ts'

const timerRadius = radius + 7
const maxQueueBars = 6
/** The width available for the value below a node. */
const valueWidth = 100
/** Text shrinks below this fraction of its full size only if it would no longer fit on its node. */
const minTextScale = 0.84
/** How much larger than usual the text can be, relative to its node. */
const maxEnlargement = 2
/** The area of the name and the term. */
const centerSize = { width: 52, height: 44 }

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

/** Describes a node for screen readers. A node has no tooltip, which would cover its neighbors. */
function describeNode(node: NodeView, view: ClusterView): string {
  const value = node.isUp
    ? `, ${isStale(node, view) ? 'stale ' : ''}state: ${formatValues(node, 60) ?? 'no data'}`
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
  #position: Point = { x: 0, y: 0 }
  #scale = 1
  #textScale = 1
  #roleWidth = Infinity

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

  /** @param roleWidth - The width available for the role, at scale 1. */
  place(position: Point, scale: number, roleWidth: number): void {
    setAttr(this.element, 'transform', translate(position, scale))
    this.#position = position
    this.#scale = scale
    this.#roleWidth = roleWidth
    this.#textScale = Math.min(maxEnlargement, Math.max(1, minTextScale / scale))
    setAttr(this.element, 'style', `--text-scale: ${this.#textScale.toFixed(2)}`)
  }

  /** Draws everything but the labels below the node, and reserves the space of its name and its role. */
  draw(
    node: NodeView,
    view: ClusterView,
    ticksSinceStatus: number,
    { parts }: Scope,
    space: LabelSpace,
  ): void {
    const nodeState = nodeStateOf(node, view)
    const hasRole = parts.has('roles') || !node.isUp
    setAttr(this.element, 'data-state', hasRole ? nodeState : 'node')
    const remaining = remainingTimeout(node, ticksSinceStatus) ?? 0
    setAttr(this.#timer, 'stroke-dasharray', `${(100 * remaining).toFixed(1)} 100`)
    this.#timer.classList.toggle('low', remaining < 0.25)
    setText(this.#name, nodeName(node.id))
    setText(this.#term, node.status === null ? '' : `term ${node.status.term}`)
    space.reserve(this.#boxAt(0, centerSize))

    if (hasRole) this.#drawRole(roleLabel(node, nodeState, view), space)
    else this.#role.draw(null)

    this.#drawQueue(node)
    const description = `${nodeName(node.id)}, ${nodeState}, ${describeNode(node, view)}`
    setAttr(this.element, 'aria-label', description)
  }

  /** Draws the ballot and the value. On a crowded stage, omits one that would cover another node's text. */
  drawLabels(node: NodeView, view: ClusterView, { parts }: Scope, space: LabelSpace): void {
    const stale = isStale(node, view)
    const hasValue = parts.has('values') && node.isUp
    this.#value.element.classList.toggle('stale', stale)

    let y = radius + 19
    for (const [pill, text] of [
      [this.#ballot, parts.has('votes') ? ballotOf(node) : null],
      [this.#value, hasValue ? this.#formatValue(node, stale) : null],
    ] as const) {
      const hasRoom = text !== null && space.claim(this.#boxAt(y, pillSize(text, this.#textScale)))
      pill.draw(hasRoom ? text : null, y, this.#textScale)
      if (hasRoom) y += 20 * this.#textScale
    }
  }

  /** A role is never omitted. One that is too wide is abbreviated if possible, and otherwise shrinks. */
  #drawRole(role: string, space: LabelSpace): void {
    const fits = pillSize(role, this.#textScale).width <= this.#roleWidth
    const text = !fits && role === 'pre-candidate' ? 'pre-cand.' : role
    const scale = Math.min(this.#textScale, this.#roleWidth / pillSize(text, 1).width)
    this.#role.draw(text, -radius - 3, scale)
    space.reserve(this.#boxAt(-radius - 3, pillSize(text, scale)))
  }

  #formatValue(node: NodeView, stale: boolean): string | null {
    const maxLength = Math.floor((valueWidth / this.#textScale - 10) / charWidth)
    const text = formatValues(node, maxLength - 1)
    return stale && text !== null && text.length + 6 <= maxLength ? `${text} (old)` : text
  }

  /** Converts an area that is centered `y` below the node's center to the coordinates of the stage. */
  #boxAt(y: number, { width, height }: Size): Box {
    const scale = this.#scale
    const center = { x: this.#position.x, y: this.#position.y + y * scale }
    return boxAround(center, { width: width * scale, height: height * scale })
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
