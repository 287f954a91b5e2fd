/** Clients on real sockets, and in real processes. */

import { createHook } from 'node:async_hooks'
import { writeFileSync } from 'node:fs'
import { connect as connectTcp, type Socket } from 'node:net'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { connect, type ConnectOptions } from 'quorate-raft/client'
import { defineMachine, locks, type MachineNode, map } from 'quorate-raft/machines'
import { openNode, type TlsFiles } from 'quorate-raft/node'
import { TcpTransport } from 'quorate-raft/tcp'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { encodeMessage } from '../../src/client/protocol.ts'
import { MachineSet } from '../../src/machines/machine-set.ts'
import { parseAddress } from '../../src/transport/tcp/address.ts'
import { TransportContext } from '../../src/transport/tcp/context.ts'
import { dial, type DialResult } from '../../src/transport/tcp/dial.ts'
import { encodeHeader, FrameReader, FrameType } from '../../src/transport/tcp/framing.ts'
import { resolveTcpOptions } from '../../src/transport/tcp/options.ts'
import { TestCa } from '../../tools/support/certificates.ts'
import { TestProcess } from '../../tools/support/processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { freeAddress, Member, type Options, secret, unsyncedFileSystem } from '../node/nodes.ts'
import { bundleProgram } from '../support/bundle.ts'
import { quorate } from '../support/command.ts'
import { Recorder, until } from '../support/recorder.ts'

const reports = defineMachine({
  state: () => ({ sold: 0 }),
  commands: { buy: ({ state }) => String(++state.sold).padEnd(900_000) },
  queries: { sold: ({ state }) => state.sold },
})
const machines = { values: map<string>(), locks: locks(), reports }
const program = bundleProgram(new URL('program.ts', import.meta.url))

async function startMember(options: Partial<Options> = {}) {
  const member = await Member.create('a', { ...options, stateMachine: undefined, machines } as never)
  const node = (await member.open()) as unknown as MachineNode<typeof machines>
  // The query waits for the initial values, and the command for any further entry that has asked for them.
  await node.machines.reports.sold()
  await node.machines.values.delete('none')
  return { member, node }
}

async function connectTo({ address }: Member, options: Partial<ConnectOptions<typeof machines>> = {}) {
  const client = await connect({
    endpoints: [address],
    machines,
    logger: false,
    timeoutMs: 30_000,
    ...options,
  })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return client
}

test('a script holds a lock, writes and watches through a kill of the leader, and exits after close()', async () => {
  const members = { a: await freeAddress(), b: await freeAddress(), c: await freeAddress() }
  const run = (...args: string[]): TestProcess => {
    const child = new TestProcess([program, ...args])
    onTestFinished(async () => void (await child.kill()))
    return child
  }
  const processes = Object.keys(members).map((name) =>
    run('member', name, temporaryDirectory(), JSON.stringify(members)),
  )
  await until(() => processes.every(({ output }) => output.includes('ready')), 'the members')
  const script = run('script', members.a)
  await until(() => script.output.includes('writing through a'), 'the script')
  await processes[0]?.kill()

  expect([await script.exited, script.output]).toEqual([0, expect.any(String)])
  const counts = Array.from({ length: 40 }, (_, i) => i + 1)
  expect(JSON.parse(script.output.trim().split('\n').at(-1) as string)).toEqual({
    results: counts,
    events: counts,
    member: expect.stringMatching(/^[bc]$/) as unknown,
  })
})

describe('connect', () => {
  test.each([
    [{ endpoints: [] }, 'ERR_INVALID_OPTION'],
    [{ endpoints: '127.0.0.1:1' }, 'ERR_INVALID_OPTION'],
    [{ endpoints: ['no port'] }, 'ERR_INVALID_OPTION'],
    [{ endpoints: ['127.0.0.1:7100,127.0.0.1:7101'] }, 'ERR_INVALID_OPTION'],
    [{ endpoints: ['user@127.0.0.1:7100'] }, 'ERR_INVALID_OPTION'],
    [{ machines: {} }, 'ERR_INVALID_OPTION'],
    [{ timeoutMs: 0 }, 'ERR_INVALID_OPTION'],
    [{ secrett: secret }, 'ERR_INVALID_OPTION'],
    [{ endpoints: ['192.0.2.1:7100'] }, 'ERR_TRANSPORT_INSECURE'],
    [{ timeoutMs: 100 }, 'ERR_REFUSED'],
  ])('rejects %j with %s', async (options, code) => {
    const connected = connect({ endpoints: [await freeAddress()], machines, ...(options as object) })
    await expect(connected).rejects.toMatchObject({ code })
  })

  test('rejects a wrong secret or cluster without waiting for its timeout', async () => {
    const { member } = await startMember({ secret })
    for (const options of [{}, { secret: `${secret}!` }, { secret, cluster: 'other' }])
      await expect(connectTo(member, options)).rejects.toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE' })
    expect((await connectTo(member, { secret })).member).toBe('a')
  })

  test('and openNode use a secret that is a getter of a class', async () => {
    class Config {
      readonly machines = machines
      readonly logger = false
      get secret(): string {
        return secret
      }
    }
    const member = await Member.create('a')
    const { name, directory, address } = member
    const wal = { segmentSize: 65_536, fileSystem: unsyncedFileSystem }
    const node = await openNode(Object.assign(new Config(), { name, directory, listen: address, wal }))
    onTestFinished(() => node.stop())

    await expect(connectTo(member)).rejects.toMatchObject({ code: 'ERR_TRANSPORT_HANDSHAKE' })
    const client = await connect(Object.assign(new Config(), { endpoints: [address] }))
    await client.close()
  })

  test.each([
    ['endpoints', ['192.0.2.1:7100']],
    ['secret', ['invalid']],
    ['machines', { values: 'invalid' }],
  ] as const)('is unaffected by a change within `%s` after the call', async (option, change) => {
    const { member } = await startMember({ secret })
    const options = { endpoints: [member.address], secret: [secret], machines: { ...machines } }
    const connecting = connectTo(member, options)
    Object.assign(options[option], change)
    expect((await connecting).member).toBe('a')
  })

  test('leaves no timer behind, not even an unreferenced timer', async () => {
    const endpoints = [await freeAddress()]
    const timers = new Map<number, string>()
    const hook = createHook({
      init(id, type) {
        if (type !== 'Timeout') return
        const { stack = '' } = new Error('timer')
        // The test runner has timers too.
        if (!stack.includes('node_modules')) timers.set(id, stack)
      },
      destroy: (id) => void timers.delete(id),
    }).enable()
    onTestFinished(() => void hook.disable())

    await expect(connect({ endpoints, machines, timeoutMs: 50 })).rejects.toThrow('Cannot connect')
    await expect.poll(() => [...timers.values()]).toEqual([])
  })

  test('is refused by a member with 1,024 clients, until one of them closes', async () => {
    const { member } = await startMember()
    const first = await connectTo(member)
    for (let count = 1; count < 1024; count++) await connectTo(member)
    await expect(connectTo(member, { timeoutMs: 2000 })).rejects.toThrow('already has 1024 clients')
    await first.machines.values.set('key', 'value')
    await first.close()
    expect(await (await connectTo(member)).machines.values.get('key')).toBe('value')
  })

  test('is counted in the metrics and the status until it closes', async () => {
    const { member, node } = await startMember()
    const [client] = [await connectTo(member), await connectTo(member)]
    expect(node.metrics().clients).toBe(2)
    await client.close()
    await until(() => node.metrics().clients === 1, 'the disconnection')
    expect(JSON.stringify(await quorate('status', '--endpoints', member.address))).toContain('Clients: a 1')
  })

  test('names the holder of its locks after its process by default', async () => {
    const { member, node } = await startMember()
    await (await connectTo(member)).machines.locks.acquire('a')
    expect(JSON.stringify((await node.machines.locks.query()).held)).toContain(`-${process.pid}"`)
  })

  test('rejects a node without machines', async () => {
    const member = await Member.create('a')
    await member.open()
    await expect(connectTo(member)).rejects.toThrow(/does not serve clients/)
  })

  test('receives more large results at once than the member buffers', async () => {
    const { member, node } = await startMember()
    const value = 'x'.repeat(400_000)
    await node.machines.values.set('large', value)
    const { values } = (await connectTo(member)).machines
    const results = await Promise.all(Array.from({ length: 100 }, () => values.get('large')))
    expect(results.every((result) => result === value)).toBe(true)
    expect(member.logs.warn).toEqual([])
  })
})

describe("a client's certificate", async () => {
  const authority = await TestCa.create()
  async function issue(uri: string) {
    const [directory, pem] = [temporaryDirectory(), await authority.issue(`URI:${uri}`)]
    const files: TlsFiles = {
      ca: join(directory, 'ca'),
      cert: join(directory, 'cert'),
      key: join(directory, 'key'),
    }
    for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(files[name], String(pem[name]))
    return { files, pem }
  }

  test('can use the machines, but can neither join, vote nor administer', async () => {
    const { member, node } = await startMember({ tls: (await issue('quorate://quorate/a')).files })
    const { files, pem } = await issue('quorate-client://quorate/b')
    await (await connectTo(member, { tls: pem as TlsFiles })).machines.values.set('a', '1')

    const credentials = ['--ca', files.ca, '--cert', files.cert, '--key', files.key]
    const { error } = await quorate('status', '--endpoints', member.address, ...credentials)
    expect(error).toContain('Expected a certificate for quorate-admin://')
    const peer = new TcpTransport({ cluster: 'quorate', name: 'b', listen: { port: 0 }, tls: pem })
    onTestFinished(() => peer.stop())
    await peer.start(7, new Recorder())
    await expect(peer.discover(member.address)).rejects.toThrow(
      'Expected a certificate for quorate://quorate/b',
    )
    peer.setPeer(node.id, member.address, 'a')
    await expect(peer.request(node.id, new Uint8Array(1))).rejects.toThrow(/Expected a certificate/)

    const operator = await issue('quorate-admin://quorate/operator')
    await expect(connectTo(member, { tls: operator.files })).rejects.toThrow(/for quorate-client:/)
  })

  test('is read again when the client looks for a member', async () => {
    const { member, node } = await startMember({ tls: (await issue('quorate://quorate/a')).files })
    const { files } = await issue('quorate-client://quorate/first')
    const client = await connectTo(member, { tls: files })
    const { pem } = await issue('quorate-client://quorate/second')
    for (const name of ['cert', 'key'] as const) writeFileSync(files[name], String(pem[name]))
    await node.stop()
    const restarted = await member.open()
    await client.machines.values.set('a', '1')
    await restarted.revoke('first')
    await client.machines.values.set('a', '2')
  })

  test('stops its client when it is revoked', async () => {
    const { member, node } = await startMember({ tls: (await issue('quorate://quorate/a')).files })
    const { files } = await issue('quorate-client://quorate/script')
    const client = await connectTo(member, { tls: files })
    const idle = await connectTo(member, { tls: files })
    const event = idle.machines.values
      .watch()
      .next()
      .catch((error: unknown) => error)
    await node.revoke('script')
    await expect(client.machines.values.set('a', '1')).rejects.toMatchObject({ reason: 'revoked' })
    await expect(idle.stopped).rejects.toMatchObject({ reason: 'revoked' })
    expect(await event).toMatchObject({ reason: 'revoked' })
    expect(await node.machines.values.get('a')).toBeUndefined()
    await expect(connectTo(member, { tls: files })).rejects.toThrow(/script has been revoked/)
  })
})

describe('a member', () => {
  const frame = (message: string | Uint8Array): Buffer => {
    const payload = Buffer.from(message)
    return Buffer.concat([encodeHeader(FrameType.data, [payload]), payload])
  }
  const request = (id: number, type: string, value = '', rest = {}): Buffer =>
    frame(encodeMessage({ id, type, minVersion: 1, version: 1, ...rest }, value))

  /**
   * Returns an open connection, and the responses that it reads. It sends pings, so that the member cannot
   * time it out.
   */
  async function rawClient(
    { address }: Member,
    sendsOpen = true,
    options = {},
  ): Promise<{ socket: Socket; responses: string[] }> {
    const context = new TransportContext(
      resolveTcpOptions({ cluster: 'quorate', listen: { port: 0 }, ...options }),
    )
    const { socket } = (await new Promise<unknown>((resolve) => {
      dial(context, parseAddress(address), 'client', resolve)
    })) as DialResult
    const ping = Buffer.concat([encodeHeader(FrameType.ping, [Buffer.alloc(4)]), Buffer.alloc(4)])
    const timer = setInterval(() => socket.write(ping), 100)
    socket.once('close', () => clearInterval(timer))
    onTestFinished(() => void socket.destroy())
    const responses: string[] = []
    const limits = { [FrameType.data]: 2 ** 24, [FrameType.pong]: 4, [FrameType.receipt]: 4 }
    const reader = new FrameReader(limits, (type, payload) => {
      if (type === FrameType.receipt) socket.write(Buffer.concat([encodeHeader(type, [payload]), payload]))
      const text = payload.toString('utf8', 0, 400)
      if (type === FrameType.data && text.startsWith('{"id"')) responses.push(text)
    })
    socket.on('data', (chunk: Buffer) => reader.push(chunk)).resume()
    if (sendsOpen) socket.write(request(0, 'open'))
    await until(() => !sendsOpen || responses.splice(0).length > 0, 'the response to `open`')
    return { socket, responses }
  }

  const closed = (socket: Socket): Promise<unknown> => until(() => socket.destroyed, 'the disconnection')

  test('disconnects a client that sends garbage, and keeps serving others', async () => {
    const { member } = await startMember()
    const client = await connectTo(member)
    for (const garbage of [
      Buffer.alloc(100, 0xff),
      frame('no header'),
      frame('null\n'),
      frame('{"id":{},"type":"status"}\n'),
    ]) {
      const { socket } = await rawClient(member)
      socket.write(garbage)
      await closed(socket)
    }
    const early = await rawClient(member, false)
    early.socket.write(request(1, 'command', '["values","set","a","1"]'))
    await until(() => early.responses.join().includes('before `open`'), 'the error')
    expect(await client.machines.values.get('a')).toBeUndefined()
    expect(member.logs.error).toEqual([])
  })

  test('answers an invalid call with a coded error, and proposes nothing', async () => {
    const { member, node } = await startMember()
    const { socket, responses } = await rawClient(member)
    const revision = await node.barrier()
    const set = '["values","set","a","1"]'
    const requestId = { session: 1, sequence: 1, acknowledged: 0 }
    const calls: [type: string, value: string, options?: object][] = [
      ['command', '[]'],
      ['command', '{'],
      ['command', '["values","get","a"]'],
      ['command', '["values","set",1,"1"]'],
      ['command', '["__proto__","constructor"]'],
      ['command', JSON.stringify(['values', 'delete', ...Array<string>(200_000).fill('')])],
      ['command', `["values","set","a",${'['.repeat(100_000)}${']'.repeat(100_000)}]`],
      ['command', set, { requestId: 7 }],
      ...[{ session: 0 }, { sequence: 1.5 }, { acknowledged: 1 }, { acknowledged: -1 }, { client: 1 }].map(
        (fields): [string, string, object] => ['command', set, { requestId: { ...requestId, ...fields } }],
      ),
      ['command', set, { timeoutMs: null }],
      ['command', set, { idempotencyKey: 7 }],
      ['query', set],
      ['command', set, { idempotencyKey: 'k'.repeat(5000) }],
      ['constructor', ''],
      ['open', ''],
      ['query', JSON.stringify(['values', 'get', 'x'.repeat(2 ** 21)])],
      ['watch', '["values"]'],
      ['watch', '["values",{"key":1}]'],
      ['position', '[null]'],
      ['closeSession', '"x"'],
    ]
    for (const [id, [type, value, options]] of calls.entries()) {
      socket.write(request(id, type, value, options))
      await until(() => responses.length > id, `the response to ${value.slice(0, 40)}`)
      expect(responses[id]).toMatch(
        /"outcome":"error".*"(ERR_INVALID_ARGUMENT|ERR_INVALID_OPTION|unknown-command)"/s,
      )
    }
    expect(await node.barrier()).toBe(revision)
  })

  test('refuses the requests and the watchers that exceed the limits of a connection', async () => {
    const { member } = await startMember()
    for (const [count, type, value] of [
      [2000, 'query', ['values', 'get', 'a']],
      [40, 'watch', ['values', { prefix: 'x'.repeat(500_000) }]],
    ] as const) {
      const { socket, responses } = await rawClient(member)
      socket.write(
        Buffer.concat(Array.from({ length: count }, (_, id) => request(id, type, JSON.stringify(value)))),
      )
      await until(() => responses.some((response) => response.includes('"overloaded"')), 'a refusal')
    }
  })

  test('reads many TLS records of a client in one turn of the event loop', async () => {
    const stateMachine = new MachineSet(machines)
    const member = await Member.create('a', { secret, stateMachine } as never)
    await (await member.open()).barrier()
    const { node } = stateMachine.access!
    const { socket, responses } = await rawClient(member, true, { secret })
    const read = node.read.bind(node)
    const turns = new Set<number>()
    let turn = 0
    node.read = (...args) => {
      if (!turns.has(turn)) setImmediate(() => turn++)
      turns.add(turn)
      return read(...args)
    }
    // Each record then has less than one request.
    ;(socket as TLSSocket).setMaxSendFragment(512)
    const query = JSON.stringify(['values', 'get', 'x'.repeat(512)])
    socket.write(Buffer.concat(Array.from({ length: 100 }, (_, id) => request(id, 'query', query))))
    await until(() => responses.length === 100, 'all responses')
    expect(turns.size).toBeLessThan(20)
  })

  test('starts no TLS handshake for a connection that has already ended', async () => {
    const { member } = await startMember({ secret })
    const hello = await new Promise<Buffer>((write) => {
      const client = connectTls({ socket: new Duplex({ read() {}, write }) })
      onTestFinished(() => void client.destroy())
    })
    const [ended, open] = [connectTcp(parseAddress(member.address)), connectTcp(parseAddress(member.address))]
    ended.end(hello).resume()
    open.resume().write(hello)
    await Promise.all([closed(ended), closed(open)])
    expect([ended.bytesRead > 0, open.bytesRead > 0]).toEqual([false, true])
  })

  test('buffers few results for a client that does not read', async () => {
    const { member, node } = await startMember()
    await node.machines.values.set('large', 'x'.repeat(400_000))
    const client = await connectTo(member)
    const { socket, responses } = await rawClient(member)
    socket.pause()
    for (let round = 0; round < 10; round++) {
      const ids = Array.from({ length: 20 }, (_, i) => 20 * round + i)
      socket.write(Buffer.concat(ids.map((id) => request(id, 'query', '["values","get","large"]'))))
      await client.machines.values.set('round', String(round))
    }
    socket.write(request(200, 'command', '["values","set","urgent","1"]', { priority: 'high' }))
    await vi.waitFor(async () => expect(await node.machines.values.get('urgent')).toBe('1'), 30_000)
    socket.resume()
    await until(() => responses.length === 201, 'all responses')
    // 1 MiB was in flight, whatever the buffers of the operating system would take. The urgent response
    // overtook another 1 MiB.
    const results = responses.filter((response) => response.includes('"result"'))
    expect([results.findIndex((result) => result.startsWith('{"id":200,')), results.length]).toEqual([3, 7])
    expect(node.health()).toBe('ready')
  })

  test('holds 64 MiB of the results of commands for a slow client, and lets urgent responses overtake them', async () => {
    const { member, node } = await startMember()
    const { socket, responses } = await rawClient(member)
    socket.pause()
    const buy = (id: number) => request(id, 'command', '["reports","buy"]', { timeoutMs: 600_000 })
    socket.write(Buffer.concat(Array.from({ length: 80 }, (_, id) => buy(id))))
    await vi.waitFor(async () => expect(await node.machines.reports.sold()).toBe(80), 60_000)
    socket.write(request(100, 'openSession', ''))
    socket.write(request(101, 'command', '["values","set","urgent","1"]', { priority: 'high' }))
    await vi.waitFor(async () => expect(await node.machines.values.get('urgent')).toBe('1'), 30_000)
    socket.resume()
    await until(() => responses.length === 82, 'all responses')
    const results = responses.filter((response) => response.includes('"result"'))
    const urgent = results.flatMap((response, i) => (/^{"id":10[01],/.test(response) ? i : []))
    expect(urgent.filter((position) => position < 4)).toHaveLength(2)
    // The second result may have been held too, until the socket had taken the first.
    expect(results.length - 4).toBeOneOf([73, 74])
    expect(responses.filter((response) => response.includes('"busy"'))).toHaveLength(82 - results.length)
  })

  test('holds no results once all clients use 192 MiB, until some of them leave', async () => {
    const { member, node } = await startMember()
    const call = JSON.stringify(['values', { key: 'x'.repeat(1_000_000) }])
    const watches = Array.from({ length: 15 }, (_, id) => request(id, 'watch', call))
    const requests = Buffer.concat([...watches, request(15, 'position', '["values"]')])
    const others = await Promise.all(Array.from({ length: 7 }, () => rawClient(member)))
    for (const { socket } of others) socket.write(requests)
    await until(() => others.every(({ responses }) => responses.length === 1), 'the watchers')
    const { socket, responses } = await rawClient(member)
    async function discardedOfFour(): Promise<number> {
      const expected = (await node.machines.reports.sold()) + 4
      socket
        .pause()
        .write(Buffer.concat([1, 2, 3, 4].map((id) => request(id, 'command', '["reports","buy"]'))))
      await vi.waitFor(async () => expect(await node.machines.reports.sold()).toBe(expected), 30_000)
      socket.resume()
      await until(() => responses.length === 4, 'all responses')
      return responses.splice(0).filter((response) => response.includes('"busy"')).length
    }
    expect(await discardedOfFour()).toBeOneOf([2, 3])
    others[0]?.socket.destroy()
    await until(() => node.metrics().clients === 7, 'the disconnection')
    expect(await discardedOfFour()).toBe(0)
  })

  test('delivers more results than a session keeps, with and without keys', async () => {
    const { member } = await startMember()
    const remote = (await connectTo(member)).machines.reports
    const calls = Array.from({ length: 16 }, (_, i) =>
      remote.with({ idempotencyKey: i % 2 === 0 ? undefined : `order-${i}` }).buy(),
    )
    expect([new Set((await Promise.all(calls)).map(Number)).size, await remote.sold()]).toEqual([16, 16])
  })

  test('counts watchers toward the limit of all clients', async () => {
    const { member } = await startMember()
    const { values } = (await connectTo(member)).machines
    const call = JSON.stringify(['values', { key: 'x'.repeat(1_000_000) }])
    const watches = Buffer.concat(Array.from({ length: 16 }, (_, id) => request(id, 'watch', call)))
    const clients = await Promise.all(Array.from({ length: 9 }, () => rawClient(member)))
    for (const { socket } of clients) socket.write(watches)
    await until(() => member.logs.warn.join().includes('messages and watchers'), 'a closed connection')
    const changes = values.watch()
    await values.set('a', '1')
    expect((await changes.next()).value).toMatchObject({ event: { key: 'a' } })
  })

  test('limits the incomplete requests of all clients together', async () => {
    const { member } = await startMember({ tcp: { frameTimeoutMs: 600_000 } })
    const client = await connectTo(member)
    const part = frame('x'.repeat(2 ** 24)).subarray(0, 15 * 2 ** 20)
    const clients = await Promise.all(Array.from({ length: 20 }, () => rawClient(member)))
    for (const { socket } of clients) socket.write(part)
    await until(() => clients.filter(({ socket }) => socket.destroyed).length >= 3, 'closed connections')
    expect(member.logs.warn.join()).toContain('bytes of buffered messages')
    await client.machines.values.set('a', '1')
  })
})
