/** What a node answers to others that ask: on behalf of their callers, or whether they are known. */

import { isMember } from '../core/conf-state.ts'
import type { ConfState, NodeId } from '../core/types.ts'
import type { Outcome } from './applier.ts'
import { proposeKind, putDone, putError } from './batch-question.ts'
import { ByteWriter } from '../codec/bytes.ts'
import type { Changes } from './changes.ts'
import type { Engine } from './engine.ts'
import { RefusedError } from './errors.ts'
import { type Done, Proposal } from './proposal.ts'
import {
  type ControlQuestion,
  decodeQuestion,
  encodeAnswer,
  encodeError,
  type Question,
} from './questions.ts'

/** Does what is asked, if this node leads, and puts what came of it into bytes. Never rejects: an error is an answer too. */
export async function answerQuestion<C, R, Q, A>(
  peer: NodeId,
  bytes: Uint8Array,
  engine: Engine<C, R, Q, A>,
  changes: Changes<C, R, Q, A>,
): Promise<Uint8Array> {
  let question: Question
  try {
    question = decodeQuestion(bytes)
  } catch (error) {
    // Who asked for proposals finds no answer to any of them in nothing.
    return bytes[0] === proposeKind ? new Uint8Array() : encodeError(error)
  }
  if (question.type === 'isKnown') return encodeAnswer(engine.rollCall.knows(peer))
  // Who was removed may still reach this node.
  const isServed = isMember(engine.raw.status().confState, peer)
  if (question.type === 'propose') return answerProposals(question.proposals, engine, isServed)
  try {
    engine.enter()
    const done = isServed ? await answer(question, engine, changes) : null
    if (done !== null) return encodeAnswer(done)
    throw new RefusedError('not-leader', `Node ${engine.options.id} is not the leader`, engine.leader)
  } catch (error) {
    return encodeError(error)
  }
}

async function answer<C, R, Q, A>(
  question: Exclude<ControlQuestion, { readonly type: 'isKnown' }>,
  engine: Engine<C, R, Q, A>,
  changes: Changes<C, R, Q, A>,
): Promise<ConfState | NodeId | null> {
  if (engine.leader !== engine.options.id) return null
  const { timeoutMs } = question
  const call = engine.calls.begin({ timeoutMs })
  switch (question.type) {
    case 'changeMembership':
      return changes.changeHere(question.change, question.expectedConfIndex, call)
    case 'transfer':
      return changes.transferHere(question.target, call)
    default:
      // Of a later version.
      throw new RangeError('unknown request type')
  }
}

/** Resolves when all of them are settled, which is at the same time, but for what goes wrong. */
function answerProposals<C, R, Q, A>(
  proposals: readonly Uint8Array[],
  engine: Engine<C, R, Q, A>,
  isServed: boolean,
): Promise<Uint8Array> {
  return new Promise((resolve) => {
    // What is said of each beside its result has room behind it.
    const limit = 0.9 * engine.options.maxMessageBytes
    const ends: (Done<Outcome<R>> | Error)[] = []
    let left = proposals.length
    const end = (at: number, how: Done<Outcome<R>> | Error): void => {
      ends[at] = how
      if (--left > 0) return
      const writer = new ByteWriter(32 * ends.length)
      for (const one of ends) {
        if (one instanceof Error) putError(writer, one)
        else putDone(writer, one, engine.options.codecs.result, limit)
      }
      resolve(writer.view())
    }
    if (left === 0) resolve(new Uint8Array())
    // How long it is waited for is known to who asks.
    const call = engine.calls.begin({ timeoutMs: Infinity })
    for (const [at, data] of proposals.entries()) {
      const owner = {
        done: (done: Done<Outcome<R>>) => end(at, done),
        failed: (error: Error) => end(at, error),
        lost: () => end(at, new RefusedError('leadership-lost', 'Leadership was lost', engine.leader)),
      }
      if (isServed) engine.propose(new Proposal(data, call, owner))
      else owner.lost()
    }
  })
}
