import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { PeerMessage } from '../../../src/core/messages.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { SimConfig } from '../../../src/sim/raw-node/config.ts'
import { Network } from '../../../src/sim/env/network.ts'
import { Scheduler } from '../../../src/sim/env/scheduler.ts'
import type { FaultRates, Faults } from '../../../src/sim/raw-node/faults/faults.ts'
import { message } from '../../support/messages.ts'
import { always, testConfig, faultsWith } from '../raw-node/fixtures.ts'

interface Arrival {
  readonly at: number
  readonly to: NodeId
  /** The sequence number passed to `send`. */
  readonly number: number
}

/** A network that records the outcome of each message. */
class TestNetwork {
  readonly scheduler = new Scheduler()
  readonly arrived: Arrival[] = []
  readonly lost: number[] = []
  readonly faults: Faults
  readonly network: Network

  constructor(faults: Partial<FaultRates> = {}, overrides: Partial<Omit<SimConfig, 'raft'>> = {}) {
    this.faults = faultsWith(faults)
    this.network = new Network(this.scheduler, testConfig(overrides), this.faults, {
      arrive: (to, sent) => this.arrived.push({ at: this.scheduler.now, to, number: numberOf(sent) }),
      lost: (sent) => this.lost.push(numberOf(sent)),
    })
  }

  send(number: number, from: NodeId = 1, to: NodeId = 2): void {
    this.network.send(message('MsgHeartbeat', { from, to, commit: number }), from)
  }

  sendMany(count: number, from: NodeId = 1, to: NodeId = 2): void {
    for (let number = 1; number <= count; number++) this.send(number, from, to)
  }

  run(ms = 60_000): void {
    const until = this.scheduler.now + ms * 1000
    while (this.scheduler.runNext(until));
  }

  /** The sequence numbers in arrival order. */
  get numbers(): number[] {
    return this.arrived.map(({ number }) => number)
  }
}

function numberOf(sent: PeerMessage): number {
  return sent.type === 'MsgHeartbeat' ? sent.commit : 0
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i + 1)
}

const sorted = (numbers: readonly number[]): number[] => numbers.slice().sort((a, b) => a - b)

describe('delivery', () => {
  test('delivers each message once to its recipient, after the minimum delay', () => {
    const net = new TestNetwork({}, { minDelayMs: 20, meanDelayMs: 5 })
    net.sendMany(50)
    net.send(51, 3, 1)
    net.run()

    expect(sorted(net.numbers)).toEqual(upTo(51))
    expect(net.arrived.filter(({ to }) => to === 1).map(({ number }) => number)).toEqual([51])
    for (const { at } of net.arrived) expect(at).toBeGreaterThan(20_000)
    expect(net.lost).toEqual([])
  })

  test('preserves order only on FIFO links', () => {
    const inOrder = new TestNetwork({}, { fifo: true, meanDelayMs: 20 })
    const anyOrder = new TestNetwork({}, { fifo: false, meanDelayMs: 20 })
    for (const net of [inOrder, anyOrder]) {
      net.sendMany(50)
      net.run()
    }
    expect(inOrder.numbers).toEqual(upTo(50))
    expect(anyOrder.numbers).not.toEqual(upTo(50))
    expect(sorted(anyOrder.numbers)).toEqual(upTo(50))
  })

  test('is unaffected by traffic on other links', () => {
    fc.assert(
      fc.property(fc.nat(), fc.array(fc.integer({ min: 3, max: 7 }), { maxLength: 30 }), (seed, others) => {
        const faultRates = { drop: 300_000, duplicate: 300_000, straggle: 100_000, replay: 30_000 }
        const alone = new TestNetwork(faultRates, { seed, fifo: false })
        const amongOthers = new TestNetwork(faultRates, { seed, fifo: false })
        for (const to of others) amongOthers.send(0, 1, to)
        for (const net of [alone, amongOthers]) {
          net.sendMany(20)
          net.run()
        }
        expect(amongOthers.arrived.filter(({ to }) => to === 2)).toEqual(alone.arrived)
      }),
      { numRuns: 30 },
    )
  })

  test('drops messages while a link is at capacity', () => {
    const net = new TestNetwork({}, { linkCapacity: 4 })
    net.sendMany(6)
    expect(net.lost).toEqual([5, 6])

    net.send(7, 2, 1)
    net.run()
    net.send(8)
    net.run()
    expect(sorted(net.numbers)).toEqual([1, 2, 3, 4, 7, 8])
  })
})

describe('message faults', () => {
  test('drop loses messages at the configured rate', () => {
    const net = new TestNetwork({ drop: always })
    net.sendMany(20)
    net.run()
    expect(net.lost).toEqual(upTo(20))
    expect(net.faults.counts.get('drop')).toBe(20)

    const half = new TestNetwork({ drop: 500_000 })
    half.sendMany(400)
    half.run()
    expect(half.lost.length + half.arrived.length).toBe(400)
    expect(Math.abs(half.lost.length - 200)).toBeLessThan(50)
  })

  test('duplicate delivers a message twice', () => {
    const net = new TestNetwork({ duplicate: always })
    net.sendMany(10)
    net.run()
    expect(sorted(net.numbers)).toEqual(sorted([...upTo(10), ...upTo(10)]))
    expect(net.lost).toEqual([])
  })

  test('replay delivers a copy with about 100 times the mean delay', () => {
    const net = new TestNetwork({ replay: always }, { minDelayMs: 0, meanDelayMs: 9, fifo: false })
    net.sendMany(200)
    net.run()
    expect(sorted(net.numbers)).toEqual(sorted([...upTo(200), ...upTo(200)]))

    const replayTimes = upTo(200).map((number) =>
      Math.max(...net.arrived.filter((arrival) => arrival.number === number).map(({ at }) => at)),
    )
    const average = replayTimes.reduce((sum, at) => sum + at, 0) / 200
    expect(average).toBeGreaterThan(800_000)
    expect(average).toBeLessThan(1_200_000)
  })

  test('misroute delivers to any other of nodes 1 to 7', () => {
    const net = new TestNetwork({ misroute: always })
    for (const recipient of upTo(7)) {
      net.sendMany(100, 3, recipient)
      net.run()
      const recipients = new Set(net.arrived.splice(0).map(({ to }) => to))
      expect(sorted([...recipients])).toEqual(upTo(7).filter((id) => id !== recipient))
    }
  })

  test('straggle multiplies the delay by 50', () => {
    const normal = new TestNetwork({}, { minDelayMs: 20, meanDelayMs: 1 })
    const slow = new TestNetwork({ straggle: always }, { minDelayMs: 20, meanDelayMs: 1 })
    for (const net of [normal, slow]) {
      net.send(1)
      net.run()
    }
    expect(slow.arrived[0]?.at).toBe(50 * (normal.arrived[0]?.at ?? 0))
  })

  test('delivery is normal after the fault phase', () => {
    const net = new TestNetwork({ drop: always, duplicate: always, misroute: always })
    net.faults.stop()
    net.sendMany(10)
    net.run()
    expect(net.numbers).toEqual(upTo(10))
    expect(net.arrived.every(({ to }) => to === 2)).toBe(true)
  })
})

describe('clog', () => {
  test('holds the messages of one direction and delivers them at once', () => {
    const net = new TestNetwork()
    net.network.clog(1, 2, 500_000)
    net.sendMany(10)
    net.send(11, 2, 1)
    net.run()

    const [other, ...clogged] = net.arrived
    expect(other).toMatchObject({ to: 1, number: 11 })
    expect(clogged).toEqual(upTo(10).map((number) => ({ at: 500_000, to: 2, number })))
  })
})

describe('reset', () => {
  test('drops only the messages in flight between the two nodes', () => {
    const net = new TestNetwork()
    net.send(1)
    net.send(2, 2, 1)
    net.send(3, 1, 3)
    net.network.reset(2, 1)
    net.send(4)
    net.send(5, 2, 1)
    net.run()

    expect(sorted(net.lost)).toEqual([1, 2])
    expect(sorted(net.numbers)).toEqual([3, 4, 5])
  })
})

test('a message sent after a reset does not wait behind dropped messages', () => {
  const net = new TestNetwork({}, { fifo: true })
  net.network.clog(1, 2, 3_000_000)
  net.send(1)
  net.network.reset(1, 2)
  net.network.clog(1, 2, 0)
  net.send(2)
  net.run(1_000)
  expect(net.numbers).toEqual([2])
})

describe('connectivity', () => {
  test('cutting one direction leaves the other open', () => {
    const net = new TestNetwork()
    net.network.cut([[1, 2]])
    expect([net.network.isOpen(1, 2), net.network.isOpen(2, 1)]).toEqual([false, true])
    net.send(1)
    net.send(2, 2, 1)
    net.run()
    expect([net.lost, net.numbers]).toEqual([[1], [2]])
  })

  test('cutting a link drops its messages in flight', () => {
    const net = new TestNetwork()
    net.send(1)
    net.network.cut([[1, 2]])
    net.run()
    expect([net.lost, net.numbers]).toEqual([[1], []])
  })

  test('a new cut replaces the previous one', () => {
    const { network } = new TestNetwork()
    network.cut([[1, 2]])
    network.cut([[2, 3]])
    expect([network.isOpen(1, 2), network.isOpen(2, 3)]).toEqual([true, false])
    network.cut([])
    expect(network.isOpen(2, 3)).toBe(true)
  })

  test('isolation and cuts are independent', () => {
    const { network } = new TestNetwork()
    network.isolate(2, true)
    network.cut([[1, 3]])
    const open = (): string =>
      [1, 2, 3]
        .flatMap((from) =>
          [1, 2, 3].filter((to) => to !== from && network.isOpen(from, to)).map((to) => `${from}${to}`),
        )
        .join(' ')
    expect(open()).toBe('31')
    network.cut([])
    expect(open()).toBe('13 31')
    network.isolate(2, false)
    expect(open()).toBe('12 13 21 23 31 32')
  })

  test('a filter drops only its message type', () => {
    const net = new TestNetwork()
    net.network.filter('MsgHeartbeat')
    net.send(1)
    net.network.send(message('MsgAppResp', { from: 1, to: 2 }), 1)
    net.network.filter(null)
    net.send(2)
    net.run()
    expect(net.lost).toEqual([1])
    expect(sorted(net.numbers)).toEqual([0, 2])
  })

  test('heal restores all links', () => {
    const net = new TestNetwork()
    net.network.cut([[1, 2]])
    net.network.isolate(3, true)
    net.network.filter('MsgHeartbeat')
    net.network.clog(4, 1, 5_000_000)
    net.network.heal()
    net.send(1)
    net.send(2, 3, 1)
    net.send(3, 4, 1)
    net.run(1_000)
    expect([net.lost, sorted(net.numbers)]).toEqual([[], [1, 2, 3]])
  })
})

test('a forwarded message uses the link of the forwarding node', () => {
  const net = new TestNetwork()
  net.network.cut([[5, 2]])
  net.network.send(message('MsgHeartbeat', { from: 1, to: 2, commit: 1 }), 5)
  net.send(2)
  net.run()
  expect([net.lost, net.numbers]).toEqual([[1], [2]])
})
