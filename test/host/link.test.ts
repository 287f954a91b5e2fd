import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../src/codec/bytes.ts'
import { itemType, Link } from '../../src/host/link.ts'
import { defaultHostLimits } from '../../src/host/limits.ts'
import { Pacer } from '../../src/host/pacer.ts'
import { Scheduler } from '../../src/node/runtime/scheduler.ts'
import { VirtualTime } from '../../src/sim/env/virtual-clock.ts'

const KIB = 1024

/** A link whose batches stay in flight until the test responds. Each item starts with the id of its sender. */
function createLink() {
  const batches: { senders: number[]; isUrgent: boolean; respond: () => void }[] = []
  const state = { interruptions: 0, failed: [] as number[] }
  const link = new Link({
    windowBytes: defaultHostLimits.linkWindowBytes,
    maxQueuedBytes: defaultHostLimits.maxLinkQueueBytes,
    send: (body, _, isUrgent) =>
      new Promise((resolve) => {
        const reader = new ByteReader(body)
        reader.uvarint()
        reader.uvarint()
        const senders: number[] = []
        while (!reader.isAtEnd && reader.byte() >= 0) senders.push(reader.bytes()[0] as number)
        batches.push({ senders, isUrgent, respond: () => resolve(7) })
      }),
    onInterrupted: () => void state.interruptions++,
    initialEpoch: 1,
    timeoutTicks: 8,
    batchBytes: 256 * KIB,
  })
  const sendBulk = (from: number, size: number) =>
    link.sendBulk({ from, bytes: new Uint8Array(size).fill(from), fail: () => void state.failed.push(from) })
  return { link, batches, state, sendBulk }
}

const settle = () => new Promise(setImmediate)
const header = (epoch: number, sequence: number) =>
  new ByteReader(new ByteWriter().uvarint(epoch).uvarint(sequence).view())

describe('Link', () => {
  test('coalesces the heartbeats of all groups into one batch', async () => {
    const { link, batches } = createLink()
    for (const from of [1, 2, 3]) link.sendUrgent(itemType.message, Uint8Array.of(from))
    await settle()
    expect(batches).toMatchObject([{ senders: [1, 2, 3], isUrgent: true }])
  })

  test('a backlog of one group delays neither heartbeats nor the entries of another', async () => {
    const { link, batches, sendBulk } = createLink()
    for (let i = 0; i < 100; i++) sendBulk(1, 256 * KIB)
    await settle()
    const inFlight = batches.splice(0)
    expect(inFlight).toHaveLength(16)
    sendBulk(2, 10)
    link.sendUrgent(itemType.message, Uint8Array.of(3))
    await settle()
    expect(batches.splice(0)).toMatchObject([{ senders: [3] }])
    for (const batch of inFlight.slice(0, 2)) batch.respond()
    await settle()
    expect(batches.flatMap(({ senders }) => senders).slice(0, 2)).toEqual([1, 2])
  })

  test('a full queue drops the items of the group that has filled it', async () => {
    const { link, state, sendBulk } = createLink()
    for (let i = 0; i < 40; i++) sendBulk(1, 1024 * KIB)
    sendBulk(2, 1024 * KIB)
    expect(link.metrics('peer').queuedBytes).toBe(33 * 1024 * KIB)
    await settle()
    expect(state.failed).toEqual(Array(8).fill(1))
  })

  test('reports a silent peer once, and again when it responds', async () => {
    const { link, batches, state } = createLink()
    for (let i = 0; i < 40; i++) link.tick()
    expect([link.isUp, state.interruptions]).toEqual([false, 1])
    batches.at(-1)?.respond()
    await settle()
    expect([link.isUp, state.interruptions]).toEqual([true, 2])
  })

  test('reports a new epoch of the peer, and marks delayed batches', () => {
    const { link, state } = createLink()
    expect([2, 1, 3].map((sequence) => link.receive(header(5, sequence)).isCurrent)).toEqual([
      true,
      false,
      true,
    ])
    expect(state.interruptions).toBe(0)
    link.receive(header(6, 1))
    expect(state.interruptions).toBe(1)
  })
})

describe('Scheduler', () => {
  test('a driver that uses up the time budget goes behind the others', async () => {
    const time = new VirtualTime()
    const scheduler = new Scheduler(time.createClock(), 20)
    const order: string[] = []
    const busy = (): void => {
      scheduler.spend(100)
      if (order.push('busy') < 3) scheduler.defer(busy)
    }
    scheduler.defer(busy)
    scheduler.defer(() => order.push('other'))
    await time.run(1)
    expect(order).toEqual(['busy', 'other', 'busy'])
  })

  test('paces callbacks, and slows down while many replicas are awake', async () => {
    const time = new VirtualTime()
    const scheduler = new Scheduler(time.createClock(), 20)
    const pacer = new Pacer(scheduler, defaultHostLimits)
    let awake = 0
    for (let i = 0; i < 5000; i++)
      pacer.add(() => {
        awake++
        scheduler.add(() => {})
      })
    await time.run(25)
    expect(awake).toBe(25)
    await time.run(580)
    expect(awake).toBe(499 + 10 * 2)
  })
})
