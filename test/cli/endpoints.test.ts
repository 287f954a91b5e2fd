/** Endpoints whose names have several addresses, and endpoints that reject the command. */

import dns from 'node:dns'
import { getEventListeners } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/cli/client.ts'
import { Terminal } from '../../src/cli/terminal.ts'
import { freeAddress, Member } from '../node/nodes.ts'
import { Deployment } from './deployment.ts'

function mockName(name: string, addresses: readonly string[]): void {
  const records = addresses.map((address) => ({ address, family: 4 }))
  const real = dns.lookup as (...args: unknown[]) => void
  const lookup = (host: string, options: unknown, done: (error: null, found: unknown) => void) =>
    host === name ? done(null, records) : real(host, options, done)
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(lookup as never)
  onTestFinished(() => spy.mockRestore())
}

test('status finds the cluster although the first address of a name is an empty node', async ({ skip }) => {
  skip(process.platform === 'darwin', 'requires the loopback addresses 127.0.0.2 and 127.0.0.3')
  const cluster = new Deployment()
  const [a] = await cluster.bootstrap('a')
  const port = a.member.address.split(':')[1]
  const empty = await Member.create('b', {
    listen: `127.0.0.2:${port}`,
    join: [await freeAddress()],
  })
  void empty.open().catch(() => {})
  mockName('app.test', ['127.0.0.2', '127.0.0.3', '127.0.0.1'])
  cluster.endpoints = [`app.test:${port}`]
  await vi.waitFor(() => expect(empty.logs.warn.join()).toContain('cannot join the cluster yet'), 30_000)

  const out = await cluster.run('status')
  expect(out).toMatch(/^HEALTHY/)
  expect(out).not.toContain('127.0.0.3')
  expect(await cluster.run('member list')).toContain(a.member.address)
})

test('status shows that a member that is down has other credentials', async () => {
  const cluster = new Deployment()
  const [, , c] = await cluster.bootstrap('a', 'b', 'c')
  await c.stop()
  void c.start({ secret: 'a secret that the others do not have' }).catch(() => {})
  await vi.waitFor(async () => {
    const out = await cluster.run('status')
    expect(out).toContain('c has been down')
    expect(out).toContain(`Cannot connect to ${c.member.address}`)
    expect(out).toContain('secret')
  }, 30_000)
})

test('Ctrl-C ends a status request, and no request leaves a listener behind', async () => {
  const interrupted = new AbortController()
  const client = new Client({}, new Terminal(process, interrupted.signal))
  const endpoint = await freeAddress()
  await client.ask(endpoint)
  expect(getEventListeners(interrupted.signal, 'abort')).toEqual([])
  const pending = client.ask(endpoint)
  interrupted.abort(new Error('interrupted'))
  await expect(pending).rejects.toThrow('interrupted')
})
