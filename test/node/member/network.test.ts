import { Socket } from 'node:dgram'
import dns from 'node:dns'
import { expect, onTestFinished, test, vi } from 'vitest'
import { resolveAddresses } from '../../../src/node/member/network.ts'
import { secret } from '../nodes.ts'

test.each([
  ['a.internal', { secret }, /^::$/],
  ['a.internal', { insecure: true }, /^a\.internal$/],
  ['a.internal', { secret, listen: 'a.internal:7100' }, /^a\.internal$/],
  ['10.0.0.1', { secret }, /^10\.0\.0\.1$/],
  ['localhost', { secret }, /^localhost$/],
])('a member at %s with %j listens on %s', async (host, options, expected) => {
  const addresses = await resolveAddresses('a', { members: { a: `${host}:7100` }, ...options }, null)
  expect(addresses?.listen.host).toMatch(expected)
  expect(addresses?.advertise).toEqual({ host, port: 7100 })
})

test('without DNS, a member derives its address from its recorded peers, and does not guess', async () => {
  const options = { secret, listen: '0.0.0.0:7100', join: ['service.invalid:7100'] }
  expect((await resolveAddresses('a', options, ['127.0.0.1:7101']))?.advertise?.host).toBe('127.0.0.1')
  await expect(resolveAddresses('a', options, [])).rejects.toMatchObject({ option: 'advertise' })
})

/** Simulates the server 10.9.0.1, which maps its own name to a loopback address, as Debian does. */
function mockServer(): void {
  const hosts: Record<string, string> = {
    'own.test': '127.0.1.1',
    'lan.test': '10.9.0.1',
    'peer.test': '10.9.0.2',
    localhost: '127.0.0.1',
  }
  const lookup = (host: string, _: unknown, done: (error: Error | null, found?: unknown) => void): void => {
    if (host === 'absent.test') done(new Error('ENOTFOUND'))
    else done(null, [{ address: hosts[host] ?? host, family: 4 }])
  }
  function bind(this: Socket): Socket {
    queueMicrotask(() => this.emit('listening'))
    return this
  }
  function connect(this: Socket, port: number, target: string): void {
    const address = target.startsWith('127.') ? '127.0.0.1' : '10.9.0.1'
    this.address = () => ({ address, port, family: 'IPv4' })
    queueMicrotask(() => this.emit('connect'))
  }

  vi.spyOn(dns, 'lookup').mockImplementation(lookup as never)
  vi.spyOn(Socket.prototype, 'bind').mockImplementation(bind)
  vi.spyOn(Socket.prototype, 'connect').mockImplementation(connect as never)
  onTestFinished(() => void vi.restoreAllMocks())
}

test.each([
  // The own name comes first, at the first start and at a restart.
  [['own.test:7100', 'peer.test:7100'], null, '10.9.0.1'],
  [['own.test:7100', 'absent.test:7100'], null, '10.9.0.1'],
  [['own.test:7100', 'peer.test:7100'], ['10.9.0.2:7100'], '10.9.0.1'],
  [['own.test:7100'], ['10.9.0.2:7100'], '10.9.0.1'],
  // The cluster runs on one server, whose LAN address may change.
  [['localhost:7101'], ['lan.test:7101'], '127.0.0.1'],
  [['localhost:7100'], ['lan.test:7101'], '127.0.0.1'],
  [['own.test:7101'], ['lan.test:7101'], '127.0.0.1'],
  [['own.test:7100'], [], '127.0.0.1'],
])('with the `join` %j and the recorded peers %j, a member advertises %s', async (join, recorded, host) => {
  mockServer()
  const addresses = await resolveAddresses('a', { secret, listen: '0.0.0.0:7100', join }, recorded)
  expect(addresses?.advertise).toEqual({ host, port: 7100 })
})

test('a name that `members` lists in another letter case is reported as such', async () => {
  const members = { 'App-0': '127.0.0.1:7100', b: '127.0.0.1:7101' }
  await expect(resolveAddresses('app-0', { members }, null)).rejects.toThrow(/`name`.*lists App-0/)
  // With an address of its own, it is another member, which joins.
  const addresses = await resolveAddresses('app-0', { members, listen: '127.0.0.1:7102' }, null)
  expect(addresses?.listen.port).toBe(7102)
})
