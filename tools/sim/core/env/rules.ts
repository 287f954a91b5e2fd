/**
 * Switches rules of Raft off and on during a run, so that the visualizer can show why each is needed. The
 * core has no such switches. This file defeats its checks from outside, through the internal state that the
 * `invariants` option receives.
 */

import type { RaftOptions } from '../../../../src/core/options.ts'
import { commitTo } from '../../../../src/core/raft/commit.ts'
import type { Raft } from '../../../../src/core/raft/state.ts'
import { RawNode } from '../../../../src/core/raw-node.ts'

/** One vote per term (§5.2), the up-to-date check (§5.4.1), and committing only the current term (§5.4.2). */
export const rules = ['one-vote', 'up-to-date', 'current-term'] as const

export type Rule = (typeof rules)[number]

/** A safety rule, or `step-down` for the option `checkQuorum` (thesis §6.2). */
export type SwitchableRule = Rule | 'step-down'

export const switchableRules: readonly SwitchableRule[] = [...rules, 'step-down']

interface RuleConfig {
  readonly disabledRules: readonly Rule[]
  readonly raft: { readonly checkQuorum: boolean }
}

/** Returns whether a rule applies at the start of a run. */
export function isInitiallyEnabled(rule: SwitchableRule, { disabledRules, raft }: RuleConfig): boolean {
  return rule === 'step-down' ? raft.checkQuorum : !disabledRules.includes(rule)
}

/** The rules that the nodes of one run follow. */
export class RuleSwitches {
  readonly #enabled: Set<SwitchableRule>
  #areUntouched: boolean

  constructor(config: RuleConfig) {
    this.#enabled = new Set(switchableRules.filter((rule) => isInitiallyEnabled(rule, config)))
    this.#areUntouched = config.disabledRules.length === 0
  }

  /** Whether the nodes have always behaved like the real core with the configured options. */
  get areUntouched(): boolean {
    return this.#areUntouched
  }

  /** Applies to every node of `createNode`, from its next call on. */
  set(rule: SwitchableRule, isEnabled: boolean): void {
    this.#areUntouched = false
    if (isEnabled) this.#enabled.add(rule)
    else this.#enabled.delete(rule)
  }

  /** Creates a node that follows the switches. It runs `options.invariants` only while they are untouched. */
  createNode(options: RaftOptions): RawNode {
    const enabled = this.#enabled
    let raft: Raft
    const node = new RawNode({
      ...options,
      invariants: (state) => {
        raft = state as Raft
        const switchedOptions = {
          ...raft.options,
          get checkQuorum(): boolean {
            return enabled.has('step-down')
          },
        }
        Object.assign(raft, { options: switchedOptions })

        const checkInvariants = options.invariants?.(state)
        // The core runs this function after each call.
        return () => {
          if (this.#areUntouched) checkInvariants?.()
          if (!enabled.has('current-term')) commitByCount(raft)
        }
      },
    })

    const step = node.step.bind(node)
    node.step = (message) => {
      if ((message.type !== 'MsgVote' && message.type !== 'MsgPreVote') || message.term < raft.term)
        return step(message)
      // A follower forgets its vote just before it decides on the next request.
      if (!enabled.has('one-vote') && raft.role.name === 'follower') raft.vote = null
      if (enabled.has('up-to-date')) return step(message)
      // The voter compares its log with itself, so every candidate passes.
      return step({ ...message, lastLogIndex: raft.log.lastIndex, lastLogTerm: raft.log.lastTerm })
    }
    return node
  }
}

/** Makes a leader commit every entry that a majority stores, whatever its term. */
function commitByCount(raft: Raft): void {
  if (raft.role.name === 'leader')
    commitTo(raft, Math.min(raft.role.progress.majorityMatch(), raft.log.lastIndex))
}
