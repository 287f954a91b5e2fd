/** The transport suite must accept everything that the contracts allow. */

import type { NodeId, Transport, TransportMessage } from 'quorate-raft'
import { encodeMessage } from 'quorate-raft/codec'
import { transportSuite } from 'quorate-raft/testing'
import { expect, test } from 'vitest'
import { FakeNetwork, FakeTransport, SimulatedClock } from './transport-suite/fake-transport.ts'

/** Runs the suite on a transport without the members in `absent`. */
async function run(TransportClass: typeof FakeTransport, absent: readonly string[] = []) {
  const clock = new SimulatedClock()
  const tests = new Map<string, (context: object) => Promise<void>>()
  transportSuite({
    test: (name, body) => tests.set(name, body),
    create() {
      const network = new FakeNetwork(clock, TransportClass)
      const hidden = Object.fromEntries(absent.map((member) => [member, { value: undefined }]))
      return { open: (id): Transport => Object.defineProperties(network.open(id), hidden) }
    },
    wait: (ms) => clock.wait(ms),
    timeoutMs: 200,
    quietMs: 10,
    overloadBytes: 2 ** 23,
  })

  const failures: string[] = []
  const skips: string[] = []
  for (const [name, body] of tests)
    await body({ skip: () => skips.push(name) }).catch((error: unknown) =>
      failures.push(`${name}: ${String(error)}`),
    )
  return { failures, skips }
}

class HasLowLimit extends FakeTransport {
  readonly maxMessageBytes = 8192

  override receive(message: TransportMessage): void {
    if (encodeMessage(message).length <= this.maxMessageBytes) super.receive(message)
  }

  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    if (request.length > this.maxMessageBytes) return Promise.reject(new Error('too large'))
    return super.request(to, request, signal)
  }
}

class QueuesForDownPeer extends FakeTransport {
  protected override deliver(message: TransportMessage): void {
    if (this.handler !== null && !this.network.running.has(message.to)) this.enqueue(message)
    else super.deliver(message)
  }
}

class DeliversLate extends FakeTransport {
  override receive(message: TransportMessage, delayMs = 30): void {
    if (delayMs === 0) super.receive(message)
    else this.schedule(() => this.receive(message, delayMs - 1))
  }
}

class IgnoresStoppedPeer extends FakeTransport {
  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    const target = this.network.running.get(to)
    return super.request(to, request, signal).catch(async (error: unknown) => {
      if (target !== this.network.running.get(to))
        await new Promise((resolve) => signal?.addEventListener('abort', resolve, { once: true }))
      throw error
    })
  }
}

class PassesSignalToFetch extends FakeTransport {
  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    void new Request('http://localhost', { signal: signal ?? null })
    return super.request(to, request, signal)
  }
}

class CarriesOnlyRaftFields extends FakeTransport {
  override receive({ fingerprint: _, incarnation: __, ...message }: TransportMessage): void {
    super.receive(message)
  }
}

test.each([
  ['declares a low limit', HasLowLimit],
  ['queues messages for a peer that is down', QueuesForDownPeer],
  ['reports a snapshot long before it arrives', DeliversLate],
  ['does not notice that the recipient of a request has stopped', IgnoresStoppedPeer],
  ['passes the signal of a request to fetch', PassesSignalToFetch],
])('accepts a transport that %s', async (_, TransportClass) => {
  expect(await run(TransportClass)).toEqual({ failures: [], skips: [] })
})

const optional = ['request', 'discover', 'setPeer', 'advertisedAddress']
const subsets = Array.from({ length: 2 ** optional.length - 1 }, (_, i) => [
  optional.filter((_member, bit) => ((i + 1) >> bit) % 2 === 1),
])

test.each(subsets)('accepts a transport without %j', async (absent) => {
  const { failures, skips } = await run(
    absent.includes('request') ? CarriesOnlyRaftFields : HasLowLimit,
    absent,
  )
  expect(failures).toEqual([])
  expect(skips).toContain('changes its id if it is started again')
  expect(skips).not.toContain('delivers a MsgProp at most once')
})
