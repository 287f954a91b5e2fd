import { setTimeout } from 'node:timers/promises'
import { EventEmitter, once } from 'node:events'
import type { MsgSnap, PeerMessage } from 'quorate'
import { describe, expect, test } from 'vitest'
import { heartbeat, snap, until } from '../../support/recorder.ts'
import { TestSnapshotStore } from '../../support/snapshots.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { local, startPair, type TestNode, startNode } from './nodes.ts'

/** Starts two nodes with snapshot stores. Node 1 has a snapshot of `size` bytes. */
async function startWithStores(size: number): Promise<{
  node1: TestNode
  node2: TestNode
  from: TestSnapshotStore
  to: TestSnapshotStore
  ref: Uint8Array
}> {
  const [from, to] = [new TestSnapshotStore(), new TestSnapshotStore()]
  const [node1, node2] = await startPair((id) => ({
    snapshotStore: id === 1 ? from : to,
    pingIntervalMs: 50,
  }))
  return { node1, node2, from, to, ref: from.add('large', size) }
}

/** Connects node 1 to node 2 through a proxy, with a 3 MB snapshot that is either stored or inline. */
async function startWithProxy(options: { readonly store: boolean }): Promise<{
  node1: TestNode
  node2: TestNode
  proxy: TcpProxy
  to: TestSnapshotStore
  ref: Uint8Array
}> {
  const [from, to] = [new TestSnapshotStore(), new TestSnapshotStore()]
  const storeOf = (store: TestSnapshotStore): object => (options.store ? { snapshotStore: store } : {})
  const node2 = await startNode(2, storeOf(to))
  const proxy = await TcpProxy.to(node2.port)
  const peers = new Map([[2, local(proxy.port)]])
  const node1 = await startNode(1, { peers, pingIntervalMs: 50, ...storeOf(from) })
  const ref = options.store ? from.add('large', 3_000_000) : new Uint8Array(3_000_000)
  return { node1, node2, proxy, to, ref }
}

describe('stored snapshots', () => {
  test('streams into the store of the peer and delivers a reference to it', async () => {
    const { node1, node2, to, ref } = await startWithStores(1_234_567)
    node1.transport.send([snap(1, 2, ref)])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node1.recorder.snapshots).toEqual([{ peer: 2, outcome: 'finish' }])
    expect(node2.recorder.received).toEqual([snap(1, 2, new Uint8Array(Buffer.from('received 1234567')))])
    expect(to.outcomes).toEqual(['complete'])
  })

  test('starts reading on send, before the store can delete the snapshot', async () => {
    const { node1, to, ref, from } = await startWithStores(1_000_000)
    node1.transport.send([snap(1, 2, ref)])
    from.remove('large')
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node1.recorder.snapshots).toEqual([{ peer: 2, outcome: 'finish' }])
    expect(to.outcomes).toEqual(['complete'])
  })

  test('respects maxSnapshotRate, and aborts a throttled transfer on stop', async () => {
    const [from, to] = [new TestSnapshotStore(), new TestSnapshotStore()]
    const [node1] = await startPair((id) => ({
      snapshotStore: id === 1 ? from : to,
      maxSnapshotRate: 2 ** 20,
    }))
    const start = performance.now()
    node1.transport.send([snap(1, 2, from.add('small', 2 ** 19)), snap(1, 2, from.add('large', 2 ** 30))])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(performance.now() - start).toBeGreaterThan(400)
    await until(() => to.received > 2 ** 19, 'the second transfer to start')
    await node1.transport.stop()
    expect(to.received).toBeLessThan(2 ** 21)
  })

  test('drops snapshots from an earlier term without reporting them', async () => {
    const [from, to] = [new TestSnapshotStore(), new TestSnapshotStore()]
    const [node1, node2] = await startPair((id) => ({
      snapshotStore: id === 1 ? from : to,
      maxSnapshotRate: 2 ** 20,
    }))
    node1.transport.send([snap(1, 2, from.add('old', 2 ** 30)), snap(1, 2, from.add('backoff', 2 ** 30))])
    await until(() => to.received > 0, 'the transfer to start')
    const newer = { ...snap(1, 2, from.add('new', 100)), term: 4 } as PeerMessage
    node1.transport.send([newer])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    await setTimeout(50)
    expect(node1.recorder.snapshots).toEqual([{ peer: 2, outcome: 'finish' }])
    expect(node2.recorder.received).toMatchObject([{ type: 'MsgSnap', term: 4 }])
  })

  test('sends an empty bootstrap snapshot without using the store', async () => {
    const { node1, node2, to } = await startWithStores(5)
    node1.transport.send([snap(1, 2, new Uint8Array(), 1)])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node2.recorder.received).toEqual([snap(1, 2, new Uint8Array(), 1)])
    expect(to.outcomes).toEqual([])
  })

  test('applies backpressure from a slow store and keeps delivering heartbeats', async () => {
    const size = 50 * 2 ** 20
    const { node1, node2, from, to, ref } = await startWithStores(size)
    let [read, peakBuffered] = [0, 0]
    from.beforeRead = () => {
      read += 100_000
      // Bytes that were read but not yet stored are buffered in memory.
      peakBuffered = Math.max(peakBuffered, read - to.received)
    }
    const gate = new EventEmitter()
    const unblocked = once(gate, 'open')
    to.onChunk = async () => void (await unblocked)
    node1.transport.send([snap(1, 2, ref)])
    await until(() => read > 2 ** 20, 'the transfer to start')
    for (let term = 1; term <= 40; term++) {
      node1.transport.send([heartbeat(1, 2, term)])
      await until(() => node2.recorder.heartbeatTerms.includes(term), 'a heartbeat')
      await setTimeout(20)
    }
    // The stall has now lasted several idle timeouts, and must not have failed the transfer.
    expect(node1.recorder.snapshots).toEqual([])
    // Expect 0.5 MiB at the sender, 1 MiB at the receiver, and the kernel buffers.
    expect(peakBuffered).toBeLessThan(16 * 2 ** 20)
    expect(node1.transport.status()[0]?.snapshot).toMatchObject({ totalBytes: size })
    gate.emit('open')
    await until(() => node1.recorder.snapshots.length > 0, 'a report', 30_000)
    expect(node1.recorder.snapshots).toEqual([{ peer: 2, outcome: 'finish' }])
    expect(to.received).toBe(size)
  })

  test.each([
    [
      'the store of the sender',
      (from: TestSnapshotStore) => {
        from.beforeRead = () => Promise.reject(new Error('the disk is gone'))
      },
    ],
    [
      'the store of the receiver',
      (_: TestSnapshotStore, to: TestSnapshotStore) => {
        to.onChunk = () => Promise.reject(new Error('the disk is full'))
      },
    ],
  ])('reports a failure of %s, then sends the next snapshot', async (_, injectFault) => {
    const { node1, node2, from, to, ref } = await startWithStores(5_000_000)
    injectFault(from, to)
    node1.transport.send([snap(1, 2, ref)])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node1.recorder.snapshots).toEqual([{ peer: 2, outcome: 'failure' }])
    expect(node1.transport.status()[0]?.lastError).toMatch(/the disk is (gone|full)/)
    expect(node2.recorder.received).toEqual([])
    from.beforeRead = () => {}
    to.onChunk = () => {}
    node1.transport.send([snap(1, 2, ref)])
    await until(() => node1.recorder.snapshots.length > 1, 'another report')
    expect(node1.recorder.snapshots[1]).toEqual({ peer: 2, outcome: 'finish' })
  })

  test('fails if the store does not have the snapshot', async () => {
    const { node1 } = await startWithStores(5)
    node1.transport.send([snap(1, 2, Buffer.from('nothing'))])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node1.errors[0]?.message).toMatch(/there is no such snapshot/)
  })

  test('transfers in both directions when only one node has a store', async () => {
    const store = new TestSnapshotStore()
    const [node1, node2] = await startPair((id) => (id === 1 ? { snapshotStore: store } : {}))
    node1.transport.send([snap(1, 2, store.add('large', 250_000))])
    node2.transport.send([snap(2, 1, Buffer.from('small'))])
    await until(() => node1.recorder.snapshots.length + node2.recorder.snapshots.length > 1, 'two reports')
    expect(node1.recorder.snapshots).toEqual([{ peer: 2, outcome: 'finish' }])
    expect(node2.recorder.snapshots).toEqual([{ peer: 1, outcome: 'finish' }])
    const dataOf = ({ recorder }: TestNode): Uint8Array => (recorder.received[0] as MsgSnap).snapshot.data
    expect(Buffer.compare(dataOf(node2), await store.bytesOf('large'))).toBe(0)
    expect(Buffer.from(dataOf(node1)).toString()).toBe('small')
  })
})

describe('reports', () => {
  test.each([
    ['from a store', true],
    ['from memory', false],
  ])('reports exactly once wherever the connection is cut, %s', async (_, store) => {
    const { node1, node2, proxy, to, ref } = await startWithProxy({ store })
    const outcomes: string[] = []
    for (const offset of [0, 60, 100, 500, 5000, 300_000, 1_500_000, 2_900_000, Infinity]) {
      proxy.cut()
      await until(() => node1.transport.status()[0]?.isConnected === true, 'a connection')
      proxy.forwardedBytes = 0
      proxy.cutAfterBytes = offset
      node1.transport.send([snap(1, 2, ref)])
      const count = outcomes.length + 1
      await until(() => node1.recorder.snapshots.length >= count, 'a report')
      await setTimeout(5)
      expect(node1.recorder.snapshots).toHaveLength(count)
      outcomes.push(node1.recorder.snapshots[count - 1]!.outcome)
      proxy.cutAfterBytes = Infinity
    }
    expect(outcomes.filter((outcome) => outcome === 'failure').length).toBeGreaterThanOrEqual(7)
    expect(outcomes.at(-1)).toBe('finish')
    // Every finished snapshot was delivered, and no truncated one was stored.
    const arrived = node2.recorder.received.length
    expect(arrived).toBeGreaterThanOrEqual(outcomes.filter((outcome) => outcome === 'finish').length)
    if (store) expect(to.outcomes.filter((end) => end === 'complete')).toHaveLength(arrived)
  })

  test('reports a failure if the peer stops responding mid-transfer', async () => {
    const { node1, proxy, ref } = await startWithProxy({ store: true })
    await until(() => node1.transport.status()[0]?.isConnected === true, 'a connection')
    node1.transport.send([snap(1, 2, ref)])
    await until(() => proxy.forwardedBytes > 100_000, 'the transfer to start')
    proxy.blackhole = true
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node1.recorder.snapshots[0]?.outcome).toBe('failure')
  })

  test('reports a failure for each snapshot that overflows the queue', async () => {
    const { node1, to, ref } = await startWithStores(1_000_000)
    to.onChunk = () => setTimeout(20)
    node1.transport.send(Array.from({ length: 20 }, () => snap(1, 2, ref)))
    await until(() => node1.recorder.snapshots.length >= 15, 'reports')
    expect(node1.recorder.snapshots.every(({ outcome }) => outcome === 'failure')).toBe(true)
    to.onChunk = () => {}
    await until(() => node1.recorder.snapshots.length >= 20, 'all reports')
    await setTimeout(10)
    expect(node1.recorder.snapshots.filter(({ outcome }) => outcome === 'finish')).toHaveLength(5)
    expect(node1.recorder.snapshots).toHaveLength(20)
  })

  test('does not send an inline snapshot above maxSnapshotBytes', async () => {
    const [node1, node2] = await startPair(() => ({ maxSnapshotBytes: 1000 }))
    node1.transport.send([snap(1, 2, new Uint8Array(1001))])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node1.errors[0]?.message).toMatch(/1001 bytes; the limit is 1000/)
    expect(node2.recorder.received).toEqual([])
  })

  test('reports a failure if the handler of the receiver throws', async () => {
    const [node1, node2] = await startPair()
    node2.recorder.onReceive = () => {
      throw new Error('handler failed')
    }
    node1.transport.send([snap(1, 2, new Uint8Array(10))])
    await until(() => node1.recorder.snapshots.length > 0, 'a report')
    expect(node1.recorder.snapshots[0]?.outcome).toBe('failure')
  })

  test.each(['sender', 'receiver'])('aborts the transfer when the %s stops', async (side) => {
    const { node1, node2, to, ref } = await startWithStores(20_000_000)
    to.onChunk = () => setTimeout(2)
    node1.transport.send([snap(1, 2, ref)])
    await until(() => to.received > 0, 'the transfer to start')
    await (side === 'sender' ? node1 : node2).transport.stop()
    await until(() => to.outcomes.length > 0, 'the store to see the error')
    expect(to.outcomes[0]).not.toBe('complete')
    expect(node2.recorder.received).toEqual([])
    if (side === 'receiver') await until(() => node1.recorder.snapshots.length > 0, 'a report')
    else await setTimeout(20)
    expect(node1.recorder.snapshots).toHaveLength(side === 'sender' ? 0 : 1)
  })
})
