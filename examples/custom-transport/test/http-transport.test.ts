import { setTimeout } from 'node:timers/promises'
import { transportSuite } from 'quorate/testing'
import { describe, expect, test } from 'vitest'
import { HttpTransport } from '../http-transport.ts'
import { fromJson, toJson } from '../json-message.ts'
import { freePorts } from '../../../test/support/tcp-network.ts'
import { Recorder } from '../../../test/support/recorder.ts'
import { runExample } from '../../../test/support/child.ts'

describe('HttpTransport', () => {
  transportSuite({
    test,
    create: async (ids) => {
      const free = await freePorts(ids.length)
      const ports = new Map(ids.map((id, index) => [id, free[index] ?? 0]))
      return { open: () => new HttpTransport(ports) }
    },
    wait: setTimeout,
    timeoutMs: 5000,
    quietMs: 30,
    overloadBytes: 2 ** 27,
  })

  test.each([
    ['an unknown path', { path: '/', method: 'POST', body: '[]' }, 404],
    ['an unsupported method', { path: '/raft/AppendEntries', method: 'PUT', body: '[]' }, 405],
    ['malformed JSON', { path: '/raft/AppendEntries', method: 'POST', body: '[' }, 400],
    ['an invalid message', { path: '/raft/AppendEntries', method: 'POST', body: '[5]' }, 400],
    [
      'a message for another node',
      { path: '/raft/RequestVote', method: 'POST', body: '[{"type":"MsgVote","to":2}]' },
      421,
    ],
  ])('rejects %s', async (_, { path, method, body }, status) => {
    const [port = 0] = await freePorts(1)
    const transport = new HttpTransport(new Map([[1, port]]))
    const recorder = new Recorder()
    await transport.start(1, recorder)
    const init = { method, body }
    const response = await fetch(`http://127.0.0.1:${port}${path}`, init)
    expect(response.status).toBe(status)
    expect(recorder.received).toEqual([])
    await transport.stop()
  })

  test('encodes a Buffer payload as bytes', () => {
    const proposal = (data: Uint8Array) => ({ type: 'MsgProp', to: 1, entries: [{ data }] }) as never
    expect(fromJson(toJson([proposal(Buffer.of(1, 2))]))).toEqual([proposal(Uint8Array.of(1, 2))])
  })

  test('the example replicates a write to three nodes', async () => {
    const { code, out, error } = await runExample('examples/custom-transport/main.ts')
    expect(error).toBe('')
    expect(out).toBe([1, 2, 3].map((id) => `node ${id} reads "hello"\n`).join(''))
    expect(code).toBe(0)
  })
})
