import { MemStorage, WipedNodeError } from 'quorate'
import { expect, test } from 'vitest'
import { emptyConfState } from '../../src/core/conf-state.ts'
import { Admission, type Candidate } from '../../src/node/admission.ts'
import { encodeAnswer } from '../../src/node/questions.ts'
import { asAsync } from '../../src/node/snapshots.ts'

test('a wiped member is not let in by the first who speaks to it, while another who knows it is about to', async () => {
  let now = 0
  let failure: unknown = null
  const node = {
    options: {
      id: 4,
      transport: { request: (peer: number) => Promise.resolve(encodeAnswer(peer === 1)) },
      now: () => now,
      electionTimeoutMs: 100,
    },
    storage: asAsync(new MemStorage()),
    raw: { status: () => ({ confState: emptyConfState }) },
    isRunning: true,
    log: () => {},
    fail: (error: unknown) => (failure = error),
  } as unknown as Candidate
  const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

  const admission = new Admission(node)
  admission.heard(2)
  await settled()
  now = 99
  expect(admission.isOpen).toBe(false)
  admission.heard(1)
  await settled()
  expect(failure).toBeInstanceOf(WipedNodeError)

  // Where nobody knows it, it waits no longer than that.
  const other = new Admission(node)
  other.heard(2)
  await settled()
  now = 199
  expect(other.isOpen).toBe(true)
})
