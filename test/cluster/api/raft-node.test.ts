import { MemStorage, OptionsError, UsageError } from 'quorate-raft'
import { describe, expect } from 'vitest'
import { clusterTest, type TestNode } from '../../support/node-cluster.ts'
import { fill, outcomeOf, rejectionOf, stallDisk, track } from '../helpers.ts'

/** Every method that accepts `CallOptions`. */
const calls: Record<string, (node: TestNode, options: object) => Promise<unknown>> = {
  propose: (node, options) => node.propose('a', options),
  read: (node, options) => node.read(null, options),
  barrier: (node, options) => node.barrier(options),
  waitForApplied: (node, options) => node.waitForApplied(1, options),
  waitForLeader: (node, options) => node.waitForLeader(options),
  changeMembership: (node, options) => node.changeMembership({ add: 9, as: 'learner' }, options),
  transferLeadership: (node, options) => node.transferLeadership(2, options),
  snapshot: (node, options) => node.snapshot(options),
}

describe('start', () => {
  clusterTest('a single node elects itself and serves requests', async (cluster) => {
    const node = await cluster.start(1)
    expect(await node.propose('a')).toEqual({ result: 1, revision: 1, term: 2 })
    expect(await node.waitForLeader()).toBe('n1')
    expect(node.status()).toMatchObject({ state: 'running', role: 'leader', applied: 4, confIndex: 1 })
  })

  clusterTest('acknowledged commands survive a power loss on all nodes', async (cluster) => {
    await fill(await cluster.bootstrap(3), 3)
    await Promise.all([1, 2, 3].map((id) => cluster.restart(id)))
    expect(await cluster.converged()).toEqual([0, 1, 2])
  })

  clusterTest('accepts a synchronous storage without a snapshot store', async (cluster) => {
    const storage = new MemStorage()
    const node = await cluster.bootstrap(1, { storage })
    await node.propose('a')
    await node.snapshot()
    await node.propose('b')
    await cluster.restart(1)
    expect(await cluster.converged()).toEqual(['a', 'b'])
  })
})

describe('validation', () => {
  for (const [name, call] of Object.entries(calls))
    clusterTest(`${name} rejects unknown options and invalid values by name`, async (cluster) => {
      const node = await cluster.bootstrap(1)
      const { lastIndex } = node.status()
      const invalid = [
        { timeout: 1 },
        { timeoutMs: 0 },
        { timeoutMs: NaN },
        { timeoutMs: '1' },
        { signal: {} },
      ]
      for (const options of invalid)
        await expect(call(node, options)).rejects.toMatchObject({
          name: 'OptionsError',
          option: Object.keys(options)[0],
        })
      await expect(call(node, null as never)).rejects.toThrow(OptionsError)
      await cluster.sleep(20)
      expect(node.status().lastIndex).toBe(lastIndex)
    })

  clusterTest('rejects invalid values of method-specific options', async (cluster) => {
    const node = await cluster.bootstrap(1)
    const attempts: [string, () => unknown][] = [
      ['requestId', () => node.propose('a', { requestId: {} } as never)],
      ['consistency', () => node.read(null, { consistency: 'strong' as never })],
      ['expectedConfIndex', () => node.changeMembership({ add: 2 }, { expectedConfIndex: -1 })],
      ['buffer', () => node.events({ buffer: 0 })],
      ['signal', () => node.events({ signal: 1 as never })],
      ['size', () => node.events({ size: 1 } as never)],
      ['transfer', () => node.stop({ transfer: 'no' as never })],
      ['timeoutMs', () => node.stop({ timeoutMs: -1 })],
      ['writeTimeoutMs', () => node.stop({ writeTimeoutMs: 0 })],
      ['force', () => node.stop({ force: true } as never)],
    ]
    for (const [option, attempt] of attempts)
      await expect(Promise.resolve().then(attempt)).rejects.toMatchObject({ name: 'OptionsError', option })
    expect(await cluster.converged()).toEqual([])
  })

  clusterTest('rejects invalid arguments locally, and names the mistake', async (cluster) => {
    await cluster.bootstrap(3, { maxCommandBytes: 100 })
    const node = cluster.node(2)
    const attempts: [RegExp, () => unknown][] = [
      [/`command` to be a value, got undefined/, () => node.propose(undefined)],
      [/cannot encode a function at `run`/, () => node.propose({ run() {} })],
      [/has 102 bytes, and the limit is 100/, () => node.propose('x'.repeat(100))],
      [/`revision`/, () => node.waitForApplied(-1)],
      [/`target`/, () => node.transferLeadership({ timeoutMs: 1 } as never)],
      [/`add` is not a node id/, () => node.changeMembership({ add: 0 })],
      [/`type` to be one of/, () => node.on('elected' as never, () => {})],
      [/`listener`/, () => node.once('applied', null as never)],
    ]
    for (const [message, attempt] of attempts) {
      const error = await rejectionOf(Promise.resolve().then(attempt))
      expect(error).toBeInstanceOf(UsageError)
      expect(error.message).toMatch(message)
    }
    expect(await cluster.converged()).toEqual([])
  })

  clusterTest('rejects a command codec that does not return bytes', async (cluster) => {
    const node = await cluster.bootstrap(1, {
      codecs: { command: { encode: String as never, decode: String } },
    })
    await expect(node.propose('a')).rejects.toThrow('`codecs.command.encode()` to be a Uint8Array')
  })

  clusterTest('refuses every call whose signal is already aborted', async (cluster) => {
    const node = await cluster.bootstrap(3)
    const before = node.status().lastIndex
    for (const call of Object.values(calls))
      expect(await outcomeOf(call(node, { signal: AbortSignal.abort() }))).toBe('aborted')
    await cluster.sleep(100)
    expect(node.status()).toMatchObject({ role: 'leader', lastIndex: before })
  })
})

describe('stop', () => {
  clusterTest('refuses every later call, and can be repeated', async (cluster) => {
    const node = await cluster.bootstrap(1)
    await Promise.all([node.stop(), node.stop(), node.stopped])
    await node.stop()
    for (const call of Object.values(calls)) expect(await outcomeOf(call(node, {}))).toBe('stopped')
  })

  for (const cause of ['stop()', 'a fatal error'])
    clusterTest(`a leader reports itself as a follower after ${cause}`, async (cluster) => {
      const node = await cluster.bootstrap(3)
      const host = cluster.host(1)
      if (cause === 'stop()') await cluster.stop(1)
      else {
        host.machine.apply = () => BigInt('not a number')
        await outcomeOf(node.propose('a'))
        await cluster.failure(1)
      }
      expect(node.status()).toMatchObject({ state: 'stopped', role: 'follower', leader: null, progress: [] })
      expect(node.leader).toBeNull()
      expect(host.eventsOf('roleChanged').at(-1)).toMatchObject({ from: 'leader', to: 'follower' })
    })

  clusterTest('transfers leadership, so that there is no election timeout', async (cluster) => {
    const node = await cluster.bootstrap(3)
    const start = cluster.time.now
    await node.stop()
    await cluster.leader([2, 3])
    expect(cluster.time.now - start).toBeLessThan(50)
  })

  clusterTest('calls `onStopped` once, and waits for it', async (cluster) => {
    let count = 0
    const node = await cluster.bootstrap(1, { onStopped: () => cluster.sleep(100).then(() => void count++) })
    await Promise.all([node.stop(), node.stop()])
    await node.stop()
    expect(count).toBe(1)
  })

  clusterTest('lets pending requests complete', async (cluster) => {
    await cluster.bootstrap(3)
    const node = cluster.node(2)
    const pending = [track(node.propose('a')), track(node.read(null))]
    await node.stop()
    expect(pending).toEqual([{ outcome: 'ok' }, { outcome: 'ok' }])
  })

  clusterTest('with timeoutMs 0, settles pending requests at once', async (cluster) => {
    const node = await cluster.bootstrap(3)
    cluster.network.isolate(1)
    const submitted = node.propose('a')
    await cluster.sleep(5)
    const pending = [submitted, node.propose('b'), node.read(null), node.waitForApplied(99)].map(outcomeOf)
    const start = cluster.time.now
    await node.stop({ timeoutMs: 0 })
    expect(cluster.time.now - start).toBeLessThan(1)
    expect(await Promise.all(pending)).toEqual(['OutcomeUnknownError', 'stopped', 'stopped', 'stopped'])
  })

  clusterTest('waits for a write in flight, up to writeTimeoutMs', async (cluster) => {
    const node = await cluster.bootstrap(1)
    const resume = stallDisk(cluster.host(1))
    track(node.propose('a'))
    await cluster.sleep(5)
    expect(await outcomeOf(node.stop({ timeoutMs: 0, writeTimeoutMs: 100 }))).toBe('ShutdownTimeoutError')
    expect(await outcomeOf(node.stopped)).toBe('ShutdownTimeoutError')
    const stopping = track(node.stop({ writeTimeoutMs: Infinity }))
    await cluster.sleep(60_000)
    expect(stopping.outcome).toBe('pending')
    resume()
    await cluster.until(() => stopping.outcome === 'ok')
  })

  clusterTest('does not hide a failure whose write is still in flight', async (cluster) => {
    const node = await cluster.bootstrap(3)
    stallDisk(cluster.host(1))
    track(node.propose('a'))
    await cluster.sleep(5)
    cluster.host(1).transport.send = () => {
      throw new Error('cannot send')
    }
    const error = await cluster.failure(1)
    expect(await outcomeOf(node.stop({ writeTimeoutMs: 100 }))).toBe('ShutdownTimeoutError')
    await expect(node.stopped).rejects.toBe(error)
  })

  clusterTest('stops the node even if the transport fails to stop', async (cluster) => {
    const node = await cluster.bootstrap(1)
    cluster.host(1).transport.stop = () => Promise.reject(new Error('socket error'))
    await expect(node.stop()).rejects.toThrow('socket error')
    await expect(node.stopped).rejects.toThrow('socket error')
    expect(node.status().state).toBe('stopped')
  })
})

clusterTest('forwards at most 1.1 MiB in a request if the transport declares no limit', async (cluster) => {
  cluster.maxMessageBytes = null
  await cluster.bootstrap(3)
  // The window of a follower must grow before it sends large batches.
  await Promise.all(Array.from({ length: 100 }, () => cluster.node(2).propose(1)))

  await Promise.all(Array.from({ length: 6 }, () => cluster.node(2).propose('x'.repeat(500_000))))
  expect(cluster.largestRequest).toBeGreaterThan(1_000_000)
  expect(cluster.largestRequest).toBeLessThan(1.1 * 2 ** 20)
})
