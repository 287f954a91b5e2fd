/** Answers to asynchronous writes that come late, twice, or out of step with what has happened since: which of them still count. */

import type { ConfChangeEntry, Entry, Message, Ready } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, entry, snapshotAt } from '../support/entries.ts'
import { message } from '../support/messages.ts'
import { Solo } from '../support/solo.ts'

const changeEntry = (index: number): Entry => ({
  type: 'EntryConfChange',
  term: 1,
  index,
  change: { version: 1, type: 'AddNode', nodeId: 4, context: null },
})

function asynchronous(): Solo {
  return new Solo({ asyncStorageWrites: true })
}

/** What the node is to be told when the write of its next Ready is done. */
function answersOf({ node }: Solo): readonly Message[] {
  return (node.ready().storageAppend?.responses ?? []).filter(({ to }) => to === node.id)
}

/** Writes what a Ready asks for. The answers are kept back. */
function write({ storage, node }: Solo, { storageAppend }: Ready): readonly Message[] {
  if (storageAppend === null) return []
  storage.append({ ...storageAppend, mustSync: true })
  return storageAppend.responses.filter(({ to }) => to === node.id)
}

/** The node takes them, whether they are true or not. */
function expectNoMisuse({ node }: Solo, answers: readonly Message[]): void {
  expect(answers).not.toEqual([])
  for (const answer of answers) expect(() => node.step(answer)).not.toThrow()
}

describe('an answer that is overtaken says nothing that has to be true', () => {
  test('when the term is another one', () => {
    const solo = asynchronous()
    solo.node.step(message('MsgApp'))
    const answers = answersOf(solo)
    solo.node.step(message('MsgHeartbeat', { term: 2, from: 3 }))
    expectNoMisuse(solo, answers)
  })

  test('when a snapshot has come instead (§7)', () => {
    const solo = asynchronous()
    solo.node.step(message('MsgApp'))
    const answers = answersOf(solo)
    solo.node.step(message('MsgSnap', { snapshot: snapshotAt(9, 1) }))
    expectNoMisuse(solo, answers)
  })

  test('when a later snapshot has come instead of the first', () => {
    const solo = asynchronous()
    solo.node.step(message('MsgSnap', { snapshot: snapshotAt(5, 1) }))
    const answers = answersOf(solo)
    solo.node.step(message('MsgSnap', { snapshot: snapshotAt(9, 1) }))
    expectNoMisuse(solo, answers)
  })

  test('when the leader that it was for leads no more', () => {
    const solo = asynchronous().elect()
    solo.node.propose(bytes('x'))
    const answers = answersOf(solo)
    expect(answers.map(({ type }) => type)).toContain('MsgAppResp')
    solo.node.step(message('MsgHeartbeat', { term: 2 }))
    expectNoMisuse(solo, answers)
  })
})

describe('an answer that comes twice, or after another one,', () => {
  test('is no misuse: a snapshot that is installed stays so', () => {
    const solo = asynchronous()
    solo.node.step(message('MsgSnap'))
    const answers = write(solo, solo.node.ready())
    expectNoMisuse(solo, answers)
    expectNoMisuse(solo, answers)
    expect(solo.node.status()).toMatchObject({ applied: 5, commit: 5 })
  })

  test('is that of the second of two snapshots', () => {
    const solo = asynchronous()
    solo.node.step(message('MsgSnap', { snapshot: snapshotAt(5, 1) }))
    const first = write(solo, solo.node.ready())
    solo.node.step(message('MsgSnap', { snapshot: snapshotAt(9, 1) }))
    const second = write(solo, solo.node.ready())
    expectNoMisuse(solo, first)
    expectNoMisuse(solo, second)
    expect(solo.node.status()).toMatchObject({ applied: 9, commit: 9 })
  })
})

describe('a membership change waits for its commit to be durable', () => {
  test('and until then earlier writes may be answered', () => {
    // given a change that is written, and a write that is under way when it is committed
    const solo = asynchronous()
    solo.step(message('MsgApp', { entries: [changeEntry(2)] }))
    solo.node.step(message('MsgApp', { prevLogIndex: 2, entries: [entry(3, 1)] }))
    const early = write(solo, solo.node.ready())
    solo.node.step(message('MsgHeartbeat', { commit: 2 }))
    const late = solo.node.ready()
    // then its answer does not speak of the commit
    expectNoMisuse(solo, early)
    // and that of the next write does
    solo.node.step(message('MsgHeartbeat', { commit: 2 }))
    const next = [late, solo.node.ready()]
    const answers = next.flatMap(({ storageAppend }) => storageAppend?.responses ?? [])
    const tells = answers.find(({ type, to }) => type === 'MsgStorageAppendResp' && to === 1)
    expect(() => solo.node.step(tells!)).toThrow(/the hard state of commit index 2/)
    for (const ready of next) write(solo, ready)
    expect(() => solo.node.step(tells!)).not.toThrow()
  })

  test('and the entries before it may be applied and answered meanwhile', () => {
    const solo = asynchronous()
    const applies: Ready['storageApply'][] = []
    const work = (): void => {
      while (solo.node.hasReady()) {
        const ready = solo.node.ready()
        for (const answer of write(solo, ready)) solo.node.step(answer)
        applies.push(ready.storageApply)
      }
    }
    solo.node.step(message('MsgApp', { entries: [entry(2, 1), changeEntry(3)] }))
    work()
    for (const commit of [2, 3]) {
      solo.node.step(message('MsgHeartbeat', { commit }))
      work()
    }
    const [before, change] = applies.filter((apply) => apply !== null)
    expect(before?.entries.map(({ index }) => index)).toEqual([2])
    expectNoMisuse(solo, before!.responses)
    expect(() => solo.node.step(change!.responses[0]!)).toThrow(/change at index 3 was not applied/)
    solo.node.applyConfChange(change!.entries[0] as ConfChangeEntry)
    expectNoMisuse(solo, change!.responses)
  })
})

test('a Ready without news asks for no write, also while a change waits that was asked for already', () => {
  const solo = asynchronous()
  solo.step(message('MsgApp', { entries: [changeEntry(2)] }))
  solo.node.step(message('MsgHeartbeat', { commit: 2 }))
  const writes = [solo.node.ready(), solo.node.ready(), solo.node.ready(), solo.node.ready()]
  expect(writes.at(-1)).toMatchObject({ hardState: null, mustSync: false, storageAppend: null })
})

describe('there is something to be done', () => {
  test('when the term is another one and nothing else', () => {
    const { node } = new Solo()
    node.step(message('MsgAppResp', { term: 5 }))
    expect([node.hasReady(), node.ready().hardState]).toEqual([true, { term: 5, vote: null, commit: 1 }])
  })

  test('when an election is lost, and nothing else', () => {
    const solo = new Solo()
    solo.node.campaign()
    solo.finish()
    for (const from of [2, 3]) solo.node.step(message('MsgVoteResp', { from, reject: true }))
    const softState = { leader: null, role: 'follower' }
    expect([solo.node.hasReady(), solo.node.ready().softState]).toEqual([true, softState])
  })

  test('when the leader is forgotten, and nothing else', () => {
    const solo = new Solo()
    solo.step(message('MsgHeartbeat'))
    solo.node.forgetLeader()
    const softState = { leader: null, role: 'follower' }
    expect([solo.node.hasReady(), solo.node.ready().softState]).toEqual([true, softState])
  })
})

test('a candidate counts its own vote when that is durable, be it the first that it stores', () => {
  const solo = asynchronous()
  solo.node.campaign()
  const ready = solo.node.ready()
  const own = ready.storageAppend!.responses.filter(({ type }) => type === 'MsgVoteResp')
  expect(() => solo.node.step(own[0]!)).toThrow(/does not hold the hard state of term 1/)
  write(solo, ready)
  expectNoMisuse(solo, own)
})
