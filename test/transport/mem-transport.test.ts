import { setImmediate as turn, setTimeout } from 'node:timers/promises'
import { MemNetwork, type MemNetworkOptions, MemTransport, OptionsError, UsageError } from 'quorate-raft'
import { transportSuite } from 'quorate-raft/testing'
import { describe, expect, test } from 'vitest'
import { heartbeat, Recorder, snap } from '../support/recorder.ts'

async function startNodes(count: number, options: MemNetworkOptions = {}) {
  const network = new MemNetwork(options)
  const recorders = Array.from({ length: count }, () => new Recorder())
  const transports = recorders.map((_, i) => new MemTransport(network, { address: `node-${i + 1}` }))
  for (const [i, transport] of transports.entries()) await transport.start(i + 1, recorders[i]!)
  return { network, recorders, transports }
}

describe('partitions', () => {
  test('a cut silently drops messages in one direction until it is healed', async () => {
    const { network, recorders, transports } = await startNodes(2)
    network.cut(1, 2)
    transports[0]!.send([heartbeat(1, 2, 1)])
    transports[1]!.send([heartbeat(2, 1, 2)])
    await turn()
    expect(recorders[1]!.received).toEqual([])
    expect(recorders[0]!.heartbeatTerms).toEqual([2])
    expect(recorders[0]!.unreachables).toEqual([])
    network.heal()
    transports[0]!.send([heartbeat(1, 2, 3)])
    await turn()
    expect(recorders[1]!.heartbeatTerms).toEqual([3])
  })

  test('isolating a node does not affect the other links', async () => {
    const { network, recorders, transports } = await startNodes(3)
    network.isolate(1)
    transports[0]!.send([heartbeat(1, 2), heartbeat(1, 3)])
    transports[1]!.send([heartbeat(2, 1), heartbeat(2, 3, 8)])
    await turn()
    expect(recorders.map(({ heartbeatTerms }) => heartbeatTerms)).toEqual([[], [], [8]])
  })

  test.each([1, 'node-1'])(
    'isolating %s affects messages and discovery, even by a later node',
    async (node) => {
      const { network, recorders, transports } = await startNodes(2)
      Object.assign(recorders[0]!, { describe: () => Uint8Array.of(1) })
      network.isolate(node)
      const joiner = new MemTransport(network, { address: 'joiner' })
      transports[1]!.send([heartbeat(2, 1)])
      await expect(joiner.discover('node-1')).rejects.toMatchObject({ isPermanent: false })
      expect(recorders[0]!.received).toEqual([])
      network.heal()
      expect(await joiner.discover('node-1')).toEqual(Uint8Array.of(1))
      network.cut(node, 'joiner')
      await expect(joiner.discover('node-1')).rejects.toMatchObject({ isPermanent: false })
    },
  )

  test('reports a snapshot sent over a cut link as failed', async () => {
    const { network, recorders, transports } = await startNodes(2)
    network.cut(1, 2)
    transports[0]!.send([snap(1, 2, new Uint8Array(5))])
    await turn()
    expect(recorders[0]!.snapshots).toEqual([{ peer: 2, outcome: 'failure' }])
  })
})

describe('requests', () => {
  test('rejects without revealing the error of the handler', async () => {
    const { recorders, transports } = await startNodes(2)
    const requestFailed = { code: 'ERR_TRANSPORT_REQUEST_FAILED' }
    recorders[1]!.handleRequest = () => Promise.reject(new Error('a secret'))
    await expect(transports[0]!.request(2, new Uint8Array())).rejects.toMatchObject(requestFailed)
    await expect(transports[0]!.request(2, new Uint8Array())).rejects.not.toThrow(/secret/)
    await expect(transports[0]!.request(9, new Uint8Array())).rejects.toMatchObject(requestFailed)
    Object.assign(recorders[1]!, { handleRequest: undefined })
    await expect(transports[0]!.request(2, new Uint8Array())).rejects.toMatchObject(requestFailed)
  })

  test('stays pending over a cut link until it is aborted or the transport stops', async () => {
    const { network, transports } = await startNodes(2)
    network.cut(2, 1)
    const reason = new Error('enough')
    await expect(transports[0]!.request(2, new Uint8Array(), AbortSignal.abort(reason))).rejects.toBe(reason)
    await expect(transports[0]!.request(2, new Uint8Array(), AbortSignal.timeout(5))).rejects.toThrow(
      /timeout/,
    )
    const pending = transports[0]!.request(2, new Uint8Array())
    const rejection = expect(pending).rejects.toThrow(UsageError)
    await turn()
    await transports[0]!.stop()
    await rejection
    await expect(transports[0]!.request(2, new Uint8Array())).rejects.toThrow(/not running/)
  })

  test('schedules both the request and the response', async () => {
    const scheduled: (() => void)[] = []
    const { transports } = await startNodes(2, { schedule: (callback) => void scheduled.push(callback) })
    let response: Uint8Array | undefined
    void transports[0]!.request(2, Uint8Array.of(7)).then((bytes) => (response = bytes))
    for (let hop = 0; hop < 2; hop++) {
      expect([response, scheduled.length]).toEqual([undefined, 1])
      scheduled.pop()!()
      await turn()
    }
    expect(response).toEqual(Uint8Array.of(7))
  })

  test('rejects when the peer stops, and tells whether the request arrived', async () => {
    const { recorders, transports } = await startNodes(2)
    recorders[1]!.handleRequest = () => new Promise(() => {})
    const delivered = transports[0]!.request(2, new Uint8Array()).catch((error: unknown) => error)
    await turn()
    const inTransit = transports[0]!.request(2, new Uint8Array()).catch((error: unknown) => error)
    await transports[1]!.stop()
    expect(await delivered).toMatchObject({ code: 'ERR_TRANSPORT_REQUEST_FAILED', mayHaveArrived: true })
    expect(await inTransit).toMatchObject({ code: 'ERR_TRANSPORT_REQUEST_FAILED', mayHaveArrived: false })
  })
})

describe('validation', () => {
  test('rejects invalid options', () => {
    expect(() => new MemNetwork({ maxQueued: 0 })).toThrow(OptionsError)
    expect(() => new MemNetwork({ schedule: 5 as never })).toThrow(/`schedule` to be a function/)
  })

  test('rejects an invalid node id and a second start', async () => {
    const { network, transports } = await startNodes(1)
    const code = 'ERR_INVALID_ARGUMENT'
    const invalidId = new MemTransport(network).start(0, new Recorder())
    await expect(invalidId).rejects.toMatchObject({
      code,
      message: expect.stringMatching(/node id/) as string,
    })
    const again = transports[0]!.start(1, new Recorder())
    await expect(again).rejects.toMatchObject({
      code,
      message: expect.stringMatching(/already running.*one for each node/) as string,
    })
  })
})

test('an endless exchange of messages does not starve timers', async () => {
  const { recorders, transports } = await startNodes(2)
  for (const [i, recorder] of recorders.entries())
    recorder.onReceive = () => transports[i]!.send([heartbeat(i + 1, 2 - i, 1)])
  transports[0]!.send([heartbeat(1, 2, 1)])
  // This loop would hang if timers were starved.
  while (recorders[0]!.received.length < 3) await setTimeout(1)
  await Promise.all(transports.map((transport) => transport.stop()))
})

test('does not catch the error of a handler, and keeps delivering and reporting', async () => {
  const scheduled: (() => void)[] = []
  const { recorders, transports } = await startNodes(2, {
    schedule: (callback) => void scheduled.push(callback),
  })
  recorders[1]!.onReceive = () => {
    throw new Error('handler failed')
  }
  transports[0]!.send([snap(1, 2, new Uint8Array(5)), heartbeat(1, 2, 2)])
  for (const deliver of scheduled) expect(deliver).toThrow('handler failed')
  expect(recorders[1]!.heartbeatTerms).toEqual([2])
  expect(recorders[0]!.snapshots).toEqual([{ peer: 2, outcome: 'finish' }])
})

test('drops and reports the messages beyond maxQueued', async () => {
  const { recorders, transports } = await startNodes(2, { maxQueued: 2 })
  transports[0]!.send([heartbeat(1, 2, 1), heartbeat(1, 2, 2), snap(1, 2, new Uint8Array(5))])
  await turn()
  expect(recorders[1]!.received).toHaveLength(2)
  expect(recorders[0]!.snapshots).toEqual([{ peer: 2, outcome: 'failure' }])
  expect(recorders[0]!.unreachables).toEqual([2])
})

const schedulers = [
  ['default scheduler', undefined],
  ['microtask scheduler', (deliver: () => void) => queueMicrotask(deliver)],
] as const

describe.each(schedulers)('Transport contract, %s', (_, schedule) => {
  transportSuite({
    test,
    create: () => {
      const network = new MemNetwork({ schedule })
      return { open: (id) => new MemTransport(network, { address: `node-${id}` }) }
    },
    wait: setTimeout,
    quietMs: 10,
  })
})
