/** Indicators for the five safety properties of figure 3, plus one for all other invariants. */

import type { App } from '../app.ts'
import type { ClusterView } from '../trace/view.ts'
import { h, setAttr } from './dom.ts'

export interface SafetyProperty {
  readonly invariant: string
  readonly name: string
  readonly shortName: string
  readonly description: string
  /** The section of the paper. */
  readonly section: string
  /** The path of the code that enforces the property. */
  readonly source: string
}

/** The extended Raft paper. */
export const paperUrl = 'https://raft.github.io/raft.pdf'

const properties: readonly SafetyProperty[] = [
  {
    invariant: 'ElectionSafety',
    name: 'Election Safety',
    shortName: 'One leader',
    description: 'At most one leader is elected in a term.',
    section: '§5.2 Leader election',
    source: 'src/core/raft/election.ts',
  },
  {
    invariant: 'LeaderAppendOnly',
    name: 'Leader Append-Only',
    shortName: 'Append-only',
    description: 'A leader never overwrites or deletes entries of its log; it only appends.',
    section: '§5.3 Log replication',
    source: 'src/core/raft/proposal.ts',
  },
  {
    invariant: 'LogMatching',
    name: 'Log Matching',
    shortName: 'Logs match',
    description:
      'If two logs have an entry with the same index and term, they are identical up to that index.',
    section: '§5.3 Log replication',
    source: 'src/core/raft/append-entries.ts',
  },
  {
    invariant: 'LeaderCompleteness',
    name: 'Leader Completeness',
    shortName: 'Commits kept',
    description: 'An entry committed in one term is in the log of every leader of a later term.',
    section: '§5.4 Safety',
    source: 'src/core/raft/commit.ts',
  },
  {
    invariant: 'StateMachineSafety',
    name: 'State Machine Safety',
    shortName: 'Same commands',
    description: 'No two nodes apply different commands at the same index.',
    section: '§5.4.3 Safety argument',
    source: 'src/core/log/raft-log.ts',
  },
]

const otherInvariants: SafetyProperty = {
  invariant: '',
  name: 'Other checks',
  shortName: 'Other checks',
  description:
    'Acknowledged writes are durable, terms and commit indexes never decrease, results are linearizable, and quorums overlap.',
  section: 'simulator',
  source: 'docs/internals/testing.md',
}

const allProperties = [...properties, otherInvariants]

export class Indicators {
  readonly element: HTMLElement
  readonly #buttons = new Map<SafetyProperty, HTMLElement>()

  constructor(app: App) {
    const createButton = (property: SafetyProperty): HTMLElement => {
      const button = h(
        'button',
        {
          class: 'indicator plain',
          title: `${property.name} (${property.section}): ${property.description}`,
          onclick: () => {
            app.showProperty(property)
          },
        },
        h('i', {}),
        h('span', {}, property.shortName),
      )
      this.#buttons.set(property, button)
      return button
    }
    this.element = h(
      'div',
      { class: 'indicators', role: 'group', 'aria-label': 'Safety properties' },
      h('span', { 'aria-hidden': 'true' }, 'Safety'),
      ...allProperties.map(createButton),
    )
  }

  /** @param isChecked - False in live mode, where no checker runs. */
  draw({ violation }: ClusterView, isChecked: boolean): void {
    const violatedInvariant =
      violation === null
        ? null
        : properties.some(({ invariant }) => invariant === violation.invariant)
          ? violation.invariant
          : ''
    for (const [{ invariant, shortName }, button] of this.#buttons) {
      const isViolated = invariant === violatedInvariant
      setAttr(button, 'data-color', isViolated ? 'red' : isChecked ? 'green' : 'off')
      setAttr(
        button,
        'aria-label',
        `${shortName}: ${isViolated ? 'violated' : isChecked ? 'no violation' : 'not checked'}`,
      )
    }
  }
}
