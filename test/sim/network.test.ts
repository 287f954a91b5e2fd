import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { PeerMessage } from '../../src/core/messages.ts'
import type { NodeId } from '../../src/core/types.ts'
import { Agenda } from '../../src/sim/agenda.ts'
import type { FaultRates, Faults } from '../../src/sim/faults.ts'
import { Network } from '../../src/sim/network.ts'
import type { Setup } from '../../src/sim/setup.ts'
import { message } from '../support/messages.ts'
import { always, calmSetup, faultsWith } from './calm.ts'

interface Arrival {
  readonly at: number
  readonly to: NodeId
  /** The number that the message was sent with. */
  readonly number: number
}

/** A network, and what has come of the messages that were given to it. */
class Scene {
  readonly agenda = new Agenda()
  readonly arrived: Arrival[] = []
  readonly lost: number[] = []
  readonly faults: Faults
  readonly network: Network

  constructor(faults: Partial<FaultRates> = {}, parts: Partial<Omit<Setup, 'raft'>> = {}) {
    this.faults = faultsWith(faults)
    this.network = new Network(this.agenda, calmSetup(parts), this.faults, {
      arrive: (to, sent) => this.arrived.push({ at: this.agenda.now, to, number: numberOf(sent) }),
      lost: (sent) => this.lost.push(numberOf(sent)),
    })
  }

  send(number: number, from: NodeId = 1, to: NodeId = 2): void {
    this.network.send(message('MsgHeartbeat', { from, to, commit: number }), from)
  }

  sendMany(count: number, from: NodeId = 1, to: NodeId = 2): void {
    for (let number = 1; number <= count; number++) this.send(number, from, to)
  }

  /** Lets so many milliseconds pass. */
  run(ms = 60_000): void {
    const until = this.agenda.now + ms * 1000
    while (this.agenda.runNext(until));
  }

  /** The numbers of what has arrived, in that order. */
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

describe('a message', () => {
  test('arrives once, where it was meant to, after the time that it takes at least', () => {
    const scene = new Scene({}, { minDelayMs: 20, meanDelayMs: 5 })
    scene.sendMany(50)
    scene.send(51, 3, 1)
    scene.run()

    expect(sorted(scene.numbers)).toEqual(upTo(51))
    expect(scene.arrived.filter(({ to }) => to === 1).map(({ number }) => number)).toEqual([51])
    for (const { at } of scene.arrived) expect(at).toBeGreaterThan(20_000)
    expect(scene.lost).toEqual([])
  })

  test('is not overtaken where messages keep their order, and is where they do not', () => {
    const inOrder = new Scene({}, { fifo: true, meanDelayMs: 20 })
    const anyOrder = new Scene({}, { fifo: false, meanDelayMs: 20 })
    for (const scene of [inOrder, anyOrder]) {
      scene.sendMany(50)
      scene.run()
    }
    expect(inOrder.numbers).toEqual(upTo(50))
    expect(anyOrder.numbers).not.toEqual(upTo(50))
    expect(sorted(anyOrder.numbers)).toEqual(upTo(50))
  })

  test('fares the same in two networks of one seed, whatever is said on other links', () => {
    fc.assert(
      fc.property(fc.nat(), fc.array(fc.integer({ min: 3, max: 7 }), { maxLength: 30 }), (seed, others) => {
        const chance = { drop: 300_000, duplicate: 300_000, straggle: 100_000, replay: 30_000 }
        const alone = new Scene(chance, { seed, fifo: false })
        const amongOthers = new Scene(chance, { seed, fifo: false })
        for (const to of others) amongOthers.send(0, 1, to)
        for (const scene of [alone, amongOthers]) {
          scene.sendMany(20)
          scene.run()
        }
        expect(amongOthers.arrived.filter(({ to }) => to === 2)).toEqual(alone.arrived)
      }),
      { numRuns: 30 },
    )
  })

  test('is lost if there are as many under way as the link can hold, until one has arrived', () => {
    const scene = new Scene({}, { linkCapacity: 4 })
    scene.sendMany(6)
    expect(scene.lost).toEqual([5, 6])

    scene.send(7, 2, 1)
    scene.run()
    scene.send(8)
    scene.run()
    expect(sorted(scene.numbers)).toEqual([1, 2, 3, 4, 7, 8])
  })
})

describe('by a fault a message', () => {
  test('is dropped: all of them at the highest rate, and about so many at another', () => {
    const scene = new Scene({ drop: always })
    scene.sendMany(20)
    scene.run()
    expect(scene.lost).toEqual(upTo(20))
    expect(scene.faults.counts.get('drop')).toBe(20)

    const half = new Scene({ drop: 500_000 })
    half.sendMany(400)
    half.run()
    expect(half.lost.length + half.arrived.length).toBe(400)
    expect(Math.abs(half.lost.length - 200)).toBeLessThan(50)
  })

  test('arrives twice', () => {
    const scene = new Scene({ duplicate: always })
    scene.sendMany(10)
    scene.run()
    expect(sorted(scene.numbers)).toEqual(sorted([...upTo(10), ...upTo(10)]))
    expect(scene.lost).toEqual([])
  })

  test('arrives again, a hundred times as late on average', () => {
    const scene = new Scene({ replay: always }, { minDelayMs: 0, meanDelayMs: 9, fifo: false })
    scene.sendMany(200)
    scene.run()
    expect(sorted(scene.numbers)).toEqual(sorted([...upTo(200), ...upTo(200)]))

    const again = upTo(200).map((number) =>
      Math.max(...scene.arrived.filter((arrival) => arrival.number === number).map(({ at }) => at)),
    )
    const average = again.reduce((sum, at) => sum + at, 0) / 200
    expect(average).toBeGreaterThan(800_000)
    expect(average).toBeLessThan(1_200_000)
  })

  test('arrives where it was not meant to, at any other of seven', () => {
    const scene = new Scene({ misroute: always })
    for (const meant of upTo(7)) {
      scene.sendMany(100, 3, meant)
      scene.run()
      const reached = new Set(scene.arrived.splice(0).map(({ to }) => to))
      expect(sorted([...reached])).toEqual(upTo(7).filter((id) => id !== meant))
    }
  })

  test('straggles, fifty times as long as usual, even where messages keep their order', () => {
    const usual = new Scene({}, { minDelayMs: 20, meanDelayMs: 1 })
    const slow = new Scene({ straggle: always }, { minDelayMs: 20, meanDelayMs: 1 })
    for (const scene of [usual, slow]) {
      scene.send(1)
      scene.run()
    }
    expect(slow.arrived[0]?.at).toBe(50 * (usual.arrived[0]?.at ?? 0))
  })

  test('fares well again when faults are over', () => {
    const scene = new Scene({ drop: always, duplicate: always, misroute: always })
    scene.faults.stop()
    scene.sendMany(10)
    scene.run()
    expect(scene.numbers).toEqual(upTo(10))
    expect(scene.arrived.every(({ to }) => to === 2)).toBe(true)
  })
})

describe('a link that stands still', () => {
  test('brings everything at once when its time is over, in one direction', () => {
    const scene = new Scene()
    scene.network.clog(1, 2, 500_000)
    scene.sendMany(10)
    scene.send(11, 2, 1)
    scene.run()

    const [other, ...clogged] = scene.arrived
    expect(other).toMatchObject({ to: 1, number: 11 })
    expect(clogged).toEqual(upTo(10).map((number) => ({ at: 500_000, to: 2, number })))
  })
})

describe('a connection that is reset', () => {
  test('loses what is under way in both directions, and nothing else, and nothing later', () => {
    const scene = new Scene()
    scene.send(1)
    scene.send(2, 2, 1)
    scene.send(3, 1, 3)
    scene.network.reset(2, 1)
    scene.send(4)
    scene.send(5, 2, 1)
    scene.run()

    expect(sorted(scene.lost)).toEqual([1, 2])
    expect(sorted(scene.numbers)).toEqual([3, 4, 5])
  })
})

// Broken: what came next waited behind what was lost.
test('a connection that was reset makes nobody wait for what stood in it', () => {
  const scene = new Scene({}, { fifo: true })
  scene.network.clog(1, 2, 3_000_000)
  scene.send(1)
  scene.network.reset(1, 2)
  scene.network.clog(1, 2, 0)
  scene.send(2)
  scene.run(1_000)
  expect(scene.numbers).toEqual([2])
})

describe('a network that is cut', () => {
  test('in one direction carries the other', () => {
    const scene = new Scene()
    scene.network.cut([[1, 2]])
    expect([scene.network.isOpen(1, 2), scene.network.isOpen(2, 1)]).toEqual([false, true])
    scene.send(1)
    scene.send(2, 2, 1)
    scene.run()
    expect([scene.lost, scene.numbers]).toEqual([[1], [2]])
  })

  test('loses what is under way when it is cut', () => {
    const scene = new Scene()
    scene.send(1)
    scene.network.cut([[1, 2]])
    scene.run()
    expect([scene.lost, scene.numbers]).toEqual([[1], []])
  })

  test('anew is open where it was cut before', () => {
    const { network } = new Scene()
    network.cut([[1, 2]])
    network.cut([[2, 3]])
    expect([network.isOpen(1, 2), network.isOpen(2, 3)]).toEqual([true, false])
    network.cut([])
    expect(network.isOpen(2, 3)).toBe(true)
  })

  test('around one node leaves the others to each other, and takes nobody back who is cut off otherwise', () => {
    const { network } = new Scene()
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

  test('for one type of message carries the others', () => {
    const scene = new Scene()
    scene.network.filter('MsgHeartbeat')
    scene.send(1)
    scene.network.send(message('MsgAppResp', { from: 1, to: 2 }), 1)
    scene.network.filter(null)
    scene.send(2)
    scene.run()
    expect(scene.lost).toEqual([1])
    expect(sorted(scene.numbers)).toEqual([0, 2])
  })

  test('carries everything when it is healed', () => {
    const scene = new Scene()
    scene.network.cut([[1, 2]])
    scene.network.isolate(3, true)
    scene.network.filter('MsgHeartbeat')
    scene.network.clog(4, 1, 5_000_000)
    scene.network.heal()
    scene.send(1)
    scene.send(2, 3, 1)
    scene.send(3, 4, 1)
    scene.run(1_000)
    expect([scene.lost, sorted(scene.numbers)]).toEqual([[], [1, 2, 3]])
  })
})

test('a message is carried by the link of who sends it, whoever it says it is from', () => {
  const scene = new Scene()
  scene.network.cut([[5, 2]])
  scene.network.send(message('MsgHeartbeat', { from: 1, to: 2, commit: 1 }), 5)
  scene.send(2)
  scene.run()
  expect([scene.lost, scene.numbers]).toEqual([[1], [2]])
})
