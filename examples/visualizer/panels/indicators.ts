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
  /** The URL of the code that enforces the property. */
  readonly source: string
}

/** The extended Raft paper. */
export const paperUrl = 'https://raft.github.io/raft.pdf'
const repositoryUrl = 'https://github.com/quorate/quorate/blob/main'

const properties: readonly SafetyProperty[] = [
  {
    invariant: 'ElectionSafety',
    name: 'Election Safety',
    shortName: 'Election',
    description: 'At most one leader is elected in a term.',
    section: '§5.2 Leader election',
    source: `${repositoryUrl}/src/core/raft/election.ts`,
  },
  {
    invariant: 'LeaderAppendOnly',
    name: 'Leader Append-Only',
    shortName: 'Append-only',
    description: 'A leader never overwrites or deletes entries of its log; it only appends.',
    section: '§5.3 Log replication',
    source: `${repositoryUrl}/src/core/raft/proposal.ts`,
  },
  {
    invariant: 'LogMatching',
    name: 'Log Matching',
    shortName: 'Matching',
    description:
      'If two logs have an entry with the same index and term, they are identical up to that index.',
    section: '§5.3 Log replication',
    source: `${repositoryUrl}/src/core/raft/append-entries.ts`,
  },
  {
    invariant: 'LeaderCompleteness',
    name: 'Leader Completeness',
    shortName: 'Completeness',
    description: 'An entry committed in one term is in the log of every leader of a later term.',
    section: '§5.4 Safety',
    source: `${repositoryUrl}/src/core/raft/commit.ts`,
  },
  {
    invariant: 'StateMachineSafety',
    name: 'State Machine Safety',
    shortName: 'State machine',
    description: 'No two nodes apply different commands at the same index.',
    section: '§5.4.3 Safety argument',
    source: `${repositoryUrl}/src/core/log/raft-log.ts`,
  },
]

const otherInvariants: SafetyProperty = {
  invariant: '',
  name: 'Other invariants',
  shortName: 'Others',
  description:
    'Acknowledged writes are durable, terms and commit indexes never decrease, results are linearizable, and quorums overlap.',
  section: 'docs/internals/testing.md',
  source: `${repositoryUrl}/docs/internals/testing.md`,
}

const allProperties = [...properties, otherInvariants]

export class Indicators {
  readonly element: HTMLElement
  readonly #buttons = new Map<string, HTMLElement>()

  constructor(app: App) {
    const createButton = (property: SafetyProperty): HTMLElement => {
      const button = h(
        'button',
        {
          class: 'indicator plain',
          'aria-label': `${property.shortName}: ${property.name} holds`,
          title: `${property.name} (${property.section}): ${property.description}`,
          onclick: () => {
            app.showProperty(property)
          },
        },
        h('i', {}),
        h('span', {}, property.shortName),
      )
      this.#buttons.set(property.invariant, button)
      return button
    }
    this.element = h(
      'div',
      { class: 'indicators', role: 'group', 'aria-label': 'Safety properties' },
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
    for (const [invariant, button] of this.#buttons) {
      const isViolated = invariant === violatedInvariant
      setAttr(button, 'data-color', isViolated ? 'red' : isChecked ? 'green' : 'off')
      const { shortName = '', name = '' } =
        allProperties.find((property) => property.invariant === invariant) ?? {}
      setAttr(
        button,
        'aria-label',
        `${shortName}: ${name} ${isViolated ? 'is violated' : isChecked ? 'holds' : 'is not checked'}`,
      )
    }
  }
}
