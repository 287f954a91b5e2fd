import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../src/codec/bytes.ts'
import { itemType, Link } from '../../src/host/link.ts'
import { defaultHostLimits } from '../../src/host/limits.ts'
import { Pacer } from '../../src/host/pacer.ts'
import { Scheduler } from '../../src/node/runtime/scheduler.ts'
import { VirtualTime } from '../../src/sim/env/virtual-clock.ts'

const KIB = 1024

/** A link whose batches stay in flight until the test responds. Each item starts with the id of its sender. */
function createLink(canNotify = false) {
  const batches: { senders: number[]; sequence: number; isUrgent: boolean; respond: (() => void) | null }[] =
    []
  const state = { interruptions: [] as string[], failed: [] as number[] }
  const record = (body: Uint8Array, isUrgent: boolean, respond: (() => void) | null = null): void => {
    const reader = new ByteReader(body)
    const [, sequence] = [reader.uvarint(), reader.uvarint(), reader.raw(2)]
    const senders: number[] = []
    while (!reader.isAtEnd && reader.byte() >= 0) senders.push(reader.bytes()[0] as number)
    batches.push({ senders, sequence, isUrgent, respond })
  }
  const link: Link = new Link({
    windowBytes: defaultHostLimits.linkWindowBytes,
    maxQueuedBytes: () => 64 * 1024 * KIB,
    request: (body, _, isUrgent) => new Promise((resolve) => record(body, isUrgent, () => resolve(5))),
    notify: canNotify ? record : null,
    onInterrupted: () => void state.interruptions.push(link.state),
    initialEpoch: 1,
    timeoutTicks: 8,
    batchBytes: 256 * KIB,
  })
  const sendBulk = (from: number, size: number) =>
    link.sendBulk({ from, bytes: new Uint8Array(size).fill(from), fail: () => void state.failed.push(from) })
  /** Advances time. The peer sends and answers keepalives, unless it is told not to. */
  const tick = async (count: number, { sends = true, responds = true } = {}): Promise<void> => {
    for (let i = 0; i < count; i++) {
      link.tick()
      if (sends) link.receive(header(5, 0))
      const keepalive = batches.at(-1)?.senders.length === 0 ? batches.pop() : undefined
      if (responds) keepalive?.respond?.()
      await settle()
    }
  }
  return { link, batches, state, sendBulk, tick }
}

const settle = () => new Promise(setImmediate)
const header = (epoch: number, sequence: number, ...acks: number[]) =>
  new ByteReader(
    [epoch, sequence, 1, acks.length, ...acks].reduce((w, n) => w.uvarint(n), new ByteWriter()).view(),
  )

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
    const [inFlight] = batches.splice(0)
    sendBulk(2, 10)
    link.sendUrgent(itemType.message, Uint8Array.of(3))
    await settle()
    expect(batches.splice(0)).toMatchObject([{ senders: [3] }])
    inFlight?.respond?.()
    await settle()
    expect(batches.flatMap(({ senders }) => senders).slice(0, 2)).toEqual([1, 2])
  })

  test('a full queue drops the items of the group that has filled it', async () => {
    const { link, state, sendBulk } = createLink()
    for (let i = 0; i < 32; i++) sendBulk(1, 1024 * KIB)
    for (const from of [2, 1]) sendBulk(from, 1024 * KIB)
    expect(link.metrics('peer').queuedBytes).toBe(1024 * KIB)
    await settle()
    expect(state.failed).toEqual(Array(33).fill(1))
  })

  test('a backlog on a slow link is sent once, with little of it in flight', async () => {
    const { batches, state, sendBulk, tick } = createLink(true)
    for (let i = 0; i < 8; i++) sendBulk(1, 256 * KIB)
    for (let i = 0; i < 8; i++) {
      // Each batch takes 15 election timeouts.
      await tick(120)
      expect(batches).toHaveLength(1)
      batches.pop()?.respond?.()
    }
    expect(state).toEqual({ interruptions: [], failed: [] })
  })

  test('a batch needs no response, but its loss is an interruption', async () => {
    const { link, batches, state, tick } = createLink(true)
    for (const isDelivered of [true, false]) {
      link.sendUrgent(itemType.message, Uint8Array.of(1))
      await settle()
      const { sequence = 0, respond } = batches.pop() ?? {}
      expect(respond).toBeNull()
      if (isDelivered) link.receive(header(5, 0, sequence))
      await tick(20)
      expect(state.interruptions).toEqual(isDelivered ? [] : ['down', 'up'])
    }
  })

  test.each([
    [{ responds: false }, ['down', 'silent', 'up']],
    [{ sends: false }, ['silent', 'up']],
  ])('reports a peer with %o once, and again when it returns', async (fault, interruptions) => {
    const { state, tick } = createLink()
    await tick(40, fault)
    await tick(2)
    expect(state.interruptions).toEqual(interruptions)
  })

  test('reports a new epoch of the peer, and marks delayed batches', () => {
    const { link, state } = createLink()
    expect([2, 1, 3].map((sequence) => link.receive(header(5, sequence)).isCurrent)).toEqual([
      true,
      false,
      true,
    ])
    expect(state.interruptions).toEqual([])
    link.receive(header(6, 1))
    expect(state.interruptions).toEqual(['up'])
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
    for (let i = 0; i < 5000; i++) pacer.add(() => pacer.setTicking({ id: awake++ }, true))
    await time.run(25)
    expect(awake).toBe(25)
    await time.run(580)
    expect(awake).toBe(500 + 10 * 2)
  })
})
