/** The five safety properties of figure 3, and the switches for the rules that guarantee them. */

import { rules } from '../../../../tools/sim/core/index.ts'
import type { App, Frame } from '../app.ts'
import type { ClusterView } from '../trace/view.ts'
import { byId, h, render, setAttr, setText } from './dom.ts'
import { actionSwitch, isRuleEnabled } from './rule-switch.ts'

interface Property {
  readonly holds: string
  readonly violated: string
  /** The paper's name. */
  readonly name: string
  readonly explanation: string
}

/** By the name of the simulator's invariant. */
const properties: Readonly<Record<string, Property>> = {
  ElectionSafety: {
    holds: 'One leader per term',
    violated: 'Two leaders in a term',
    name: 'Election Safety, §5.2',
    explanation: 'An old leader can linger in an earlier term, but cannot commit new commands.',
  },
  LeaderAppendOnly: {
    holds: 'Leaders only append',
    violated: 'A leader has deleted entries',
    name: 'Leader Append-Only, §5.3',
    explanation: 'A leader never deletes its own entries.',
  },
  LogMatching: {
    holds: 'Logs match',
    violated: 'Logs do not match',
    name: 'Log Matching, §5.3',
    explanation: 'Two logs with an entry of the same index and term are identical up to it.',
  },
  LeaderCompleteness: {
    holds: 'Commits are kept',
    violated: 'Leader lacks a commit',
    name: 'Leader Completeness, §5.4',
    explanation: 'Every later leader has every committed entry.',
  },
  StateMachineSafety: {
    holds: 'Same commands',
    violated: 'Different commands',
    name: 'State Machine Safety, §5.4.3',
    explanation: 'No two nodes apply different commands at the same index.',
  },
}

/** Updates the badge on the stage. It shows the violated property, or else the one that a lesson is about. */
export function safetyBadge({ violation }: ClusterView, property: string | undefined): void {
  const badge = byId('safety')
  const invariant = violation?.invariant ?? property
  badge.hidden = invariant === undefined
  if (invariant === undefined) return
  const { holds, violated } = properties[invariant] ?? { holds: invariant, violated: invariant }
  setText(badge, violation === null ? `✓ ${holds}` : `✗ ${violated}`)
  setAttr(badge, 'data-state', violation === null ? 'holds' : 'violated')
}

export class SafetyPanel {
  readonly #app: App
  readonly #properties = h('ul', { class: 'properties' })
  readonly #rules = h('div', {})
  readonly element = h('div', {}, this.#properties, this.#rules)

  constructor(app: App) {
    this.#app = app
  }

  draw(frame: Frame): void {
    const { violation } = frame.view
    const isLive = frame.source.kind === 'live'
    render(this.#properties, [violation, isLive], () =>
      Object.entries(properties).map(([invariant, { holds, name, explanation }]) => {
        const isViolated = violation?.invariant === invariant
        const [state, mark] = isViolated ? ['violated', '✗'] : isLive ? ['unchecked', '–'] : ['holds', '✓']
        return h(
          'li',
          { 'data-state': state },
          h('b', {}, `${mark} ${holds}`),
          h('small', {}, name),
          h('p', {}, isViolated ? `Violated: ${violation.message}.` : explanation),
        )
      }),
    )
    const enabled = rules.filter((rule) => isRuleEnabled(rule, frame))
    render(this.#rules, [isLive, ...enabled], () =>
      isLive
        ? [h('p', {}, 'These properties are not checked in live mode.')]
        : [
            h('h3', {}, 'Rules'),
            h('p', {}, 'Switch one off, then try to violate a property. A switch applies from now on.'),
            ...rules.map((rule) => actionSwitch(this.#app, rule, enabled.includes(rule))),
          ],
    )
  }
}
