/**
 * Members with host names that move, or run behind proxies. The sockets are real, and their addresses are
 * translated.
 */

import { syncBuiltinESMExports } from 'node:module'
import { Socket } from 'node:net'
import os from 'node:os'
import { connect } from 'quorate-raft/client'
import { map } from 'quorate-raft/machines'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { freePorts } from '../../../tools/support/ports.ts'
import { until } from '../../support/recorder.ts'
import { Member, type Node, type Options, secret } from '../nodes.ts'

const machines = { values: map<number>() }
const closedPort = 1

afterEach(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})

/** Sends each connection to a port on loopback. Every member has its own port. */
function translateAddresses() {
  const network = {
    /** The address from which new connections seem to come. */
    source: '192.0.2.1',
    /** The ports to use instead, by `host:port`. */
    redirects: new Map<string, number>(),
    dialed: [] as string[],
  }
  const prototype = Socket.prototype as unknown as {
    connect: (...args: unknown[]) => Socket
    _getpeername: () => object
  }
  const { connect: connectSocket, _getpeername: peerName } = prototype
  vi.spyOn(prototype, 'connect').mockImplementation(function (this: Socket, ...args) {
    const options = args.flat()[0] as { host: string; port: number }
    const address = `${options.host}:${options.port}`
    network.dialed.push(address)
    Object.assign(options, { host: '127.0.0.1', port: network.redirects.get(address) ?? options.port })
    return connectSocket.apply(this, args)
  })
  vi.spyOn(prototype, '_getpeername').mockImplementation(function (this: Socket) {
    return { ...peerName.call(this), address: network.source }
  })
  return network
}

type Network = ReturnType<typeof translateAddresses>

interface Pod {
  readonly member: Member
  readonly port: number
  node: Node
}

async function startPods<const Names extends readonly string[]>(
  names: Names,
  options: Partial<Options> = {},
) {
  const ports = await freePorts(names.length)
  const members = Object.fromEntries(names.map((name, i) => [name, `${name}.test:${ports[i]}`]))
  const all = { members, secret, machines, listen: undefined, stateMachine: undefined, ...options }
  const pods = await Promise.all(
    names.map(async (name, i) => {
      const member = await Member.create(name, all as never)
      return { member, port: ports[i]!, node: await member.open() }
    }),
  )
  await until(() => pods.every(({ node }) => node.health() === 'ready'), 'the members')
  return pods as { [Index in keyof Names]: Pod }
}

/** Restarts a member at 192.0.2.`last`. Its name and the lower addresses no longer lead to it. */
async function move(network: Network, pod: Pod, last: number): Promise<void> {
  await pod.node.stop()
  network.redirects.set(pod.member.address, closedPort)
  for (let i = 1; i < last; i++) network.redirects.set(`192.0.2.${i}:${pod.port}`, closedPort)
  network.source = `192.0.2.${last}`
  pod.node = await pod.member.open()
  await until(() => pod.node.health() === 'ready', `${pod.member.name} at its new address`)
}

async function connectTo({ member }: Pod) {
  const client = await connect({
    endpoints: [member.address],
    machines,
    secret,
    logger: false,
    timeoutMs: 30_000,
  })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return client
}

/** Waits for enough further dials that some of them have failed. */
async function untilRedialed({ dialed }: Network, address: string): Promise<void> {
  dialed.length = 0
  await until(() => dialed.filter((one) => one === address).length > 4, `dials of ${address}`)
}

test('members and a client find the members that have moved while their names are cached', async () => {
  const network = translateAddresses()
  const [a, b, c] = await startPods(['a', 'b', 'c'])
  await move(network, a, 2)
  await move(network, b, 3)
  const client = await connectTo(c)
  await c.node.stop()
  await a.node.barrier()
  await client.machines.values.set('key', 1)
  // The new process can reach nobody, so b must accept it at the source of the previous one.
  await a.node.stop({ transfer: false })
  a.node = await a.member.open()
  expect(await client.machines.values.get('key')).toBe(1)
  expect(a.node.members().map(({ address }) => address)).toEqual(
    [a, b, c].map(({ member }) => member.address),
  )
})

test.each([
  ['a sidecar', '127.0.0.6'],
  ['a gateway that leads to another member', '192.0.2.1'],
])('members behind %s do not warn about addresses', async (_, source) => {
  const network = Object.assign(translateAddresses(), { source })
  const [a, b, c] = await startPods(['a', 'b', 'c'])
  network.redirects.set(`${source}:${c.port}`, a.port)
  await c.node.stop()
  await untilRedialed(network, c.member.address)
  await untilRedialed(network, c.member.address)
  expect(network.dialed.includes(`${source}:${c.port}`)).toBe(source !== '127.0.0.6')
  expect([...a.member.handshakeWarnings, ...b.member.handshakeWarnings]).toEqual([])
})

test.each([
  ['the same name and secret', {}],
  ['another name', { cluster: 'other' }],
  ['another secret', { secret: `another ${secret}` }],
])('a cluster with %s at a source counts as unreachable', async (_, options) => {
  const network = translateAddresses()
  const [[a, b], [other]] = await Promise.all([startPods(['a', 'b']), startPods(['a'], options)])
  const client = await connectTo(b)
  const source = `${network.source}:${a.port}`
  network.redirects.set(source, other.port)
  await a.node.stop({ transfer: false })
  await untilRedialed(network, source)
  expect(b.member.logs.warn.filter((line) => /handshake|secret|another cluster/.test(line))).toEqual([])
  await b.node.stop({ transfer: false })
  await untilRedialed(network, source)
  // With another secret, the listener cannot read that the address was a guess.
  if (!('secret' in options)) expect(other.member.handshakeWarnings).toEqual([])
  await Promise.all([a.member.open(), b.member.open()])
  await client.machines.values.set('key', 1)
})

test('a member starts without the right to list its interfaces', async () => {
  vi.spyOn(os, 'networkInterfaces').mockImplementation(() => {
    throw new Error('uv_interface_addresses returned EAFNOSUPPORT')
  })
  syncBuiltinESMExports()
  translateAddresses()
  const [a] = await startPods(['a'])
  expect((await connectTo(a)).member).toBe('a')
})
