/** The five safety properties of figure 3, each a lamp; a sixth for everything else that is checked with every event. */

import type { App } from '../app.ts'
import type { ClusterView } from '../trace/view.ts'
import { h, set } from './dom.ts'

/** One property, what it says, and where our source enforces it. */
export interface Property {
  readonly invariant: string
  readonly name: string
  readonly short: string
  readonly says: string
  /** Of the paper, by number and name. */
  readonly section: string
  readonly source: string
}

/** Its extended version, whose sections are cited everywhere. */
export const paper = 'https://raft.github.io/raft.pdf'
const home = 'https://github.com/quorate/quorate/blob/main'

const properties: readonly Property[] = [
  {
    invariant: 'I1',
    name: 'Election Safety',
    short: 'Election',
    says: 'At most one leader is elected in a term.',
    section: '§5.2 Leader election',
    source: `${home}/src/core/raft/election.ts`,
  },
  {
    invariant: 'I2',
    name: 'Leader Append-Only',
    short: 'Append-only',
    says: 'A leader never overwrites or deletes entries of its log; it only appends.',
    section: '§5.3 Log replication',
    source: `${home}/src/core/raft/proposal.ts`,
  },
  {
    invariant: 'I3',
    name: 'Log Matching',
    short: 'Matching',
    says: 'Two logs with an entry of equal index and term are equal up to there.',
    section: '§5.3 Log replication',
    source: `${home}/src/core/raft/append-entries.ts`,
  },
  {
    invariant: 'I4',
    name: 'Leader Completeness',
    short: 'Completeness',
    says: 'What is committed in a term is in the logs of the leaders of all later terms.',
    section: '§5.4 Safety',
    source: `${home}/src/core/raft/commit.ts`,
  },
  {
    invariant: 'I5',
    name: 'State Machine Safety',
    short: 'State machine',
    says: 'No two nodes apply different commands at the same index.',
    section: '§5.4.3 Safety argument',
    source: `${home}/src/core/log/raft-log.ts`,
  },
]

const others: Property = {
  invariant: '',
  name: 'Everything else',
  short: 'Others',
  says: 'Durability of what is promised, monotonic terms and commits, linearizable answers, quorums that overlap.',
  section: 'docs/internals/testing.md',
  source: `${home}/docs/internals/testing.md`,
}

const all = [...properties, others]

export class Lamps {
  readonly element: HTMLElement
  readonly #buttons = new Map<string, HTMLElement>()

  constructor(app: App) {
    const make = (property: Property): HTMLElement => {
      const button = h(
        'button',
        {
          class: 'lamp plain',
          'aria-label': `${property.short}: ${property.name} holds`,
          title: `${property.name} (${property.section}): ${property.says}`,
          onclick: () => {
            app.showProperty(property)
          },
        },
        h('i', {}),
        h('span', {}, property.short),
      )
      this.#buttons.set(property.invariant, button)
      return button
    }
    this.element = h(
      'div',
      { class: 'lamps', role: 'group', 'aria-label': 'Safety properties' },
      ...all.map(make),
    )
  }

  /** @param isJudged - whether anybody looks: of a live cluster only what its nodes tell is known */
  draw({ breach }: ClusterView, isJudged: boolean): void {
    const broken =
      breach === null
        ? null
        : properties.some(({ invariant }) => invariant === breach.invariant)
          ? breach.invariant
          : ''
    for (const [invariant, button] of this.#buttons) {
      const isBroken = invariant === broken
      set(button, 'data-lit', isBroken ? 'red' : isJudged ? 'green' : 'off')
      const { short = '', name = '' } = all.find((property) => property.invariant === invariant) ?? {}
      set(
        button,
        'aria-label',
        `${short}: ${name} ${isBroken ? 'is broken' : isJudged ? 'holds' : 'is not checked here'}`,
      )
    }
  }
}
