/**
 * Disables safety rules of Raft, so that the visualizer can show why each is needed. The core has no such
 * switches. This file defeats its checks from outside, through the internal state that the `invariants`
 * option receives.
 */

import type { RaftOptions } from '../../../../src/core/options.ts'
import { commitTo } from '../../../../src/core/raft/commit.ts'
import type { Raft } from '../../../../src/core/raft/state.ts'
import { RawNode } from '../../../../src/core/raw-node.ts'

/** One vote per term (§5.2), the up-to-date check (§5.4.1), and committing only the current term (§5.4.2). */
export const rules = ['one-vote', 'up-to-date', 'current-term'] as const

export type Rule = (typeof rules)[number]

/** Creates a node that ignores the `disabled` rules. It does not run `options.invariants`. */
export function createFaultyNode(options: RaftOptions, disabled: readonly Rule[]): RawNode {
  let raft: Raft
  const node = new RawNode({
    ...options,
    invariants: (state) => {
      raft = state as Raft
      // The core runs this function after each call.
      return () => {
        if (disabled.includes('current-term')) commitByCount(raft)
      }
    },
  })
  const step = node.step.bind(node)
  node.step = (message) => {
    if ((message.type !== 'MsgVote' && message.type !== 'MsgPreVote') || message.term < raft.term)
      return step(message)
    // A follower forgets its vote just before it decides on the next request.
    if (disabled.includes('one-vote') && raft.role.name === 'follower') raft.vote = null
    if (!disabled.includes('up-to-date')) return step(message)
    // The voter compares its log with itself, so every candidate passes.
    return step({ ...message, lastLogIndex: raft.log.lastIndex, lastLogTerm: raft.log.lastTerm })
  }
  return node
}

/** Makes a leader commit every entry that a majority stores, whatever its term. */
function commitByCount(raft: Raft): void {
  if (raft.role.name === 'leader')
    commitTo(raft, Math.min(raft.role.progress.majorityMatch(), raft.log.lastIndex))
}
