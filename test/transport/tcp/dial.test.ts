import { Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { TransportContext } from '../../../src/transport/tcp/context.ts'
import { dial } from '../../../src/transport/tcp/dial.ts'
import { resolveTcpOptions } from '../../../src/transport/tcp/options.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { TestProcess } from '../../../tools/support/processes.ts'
import { spawnSync } from '../../../tools/support/sync-processes.ts'
import { bundleProgram } from '../../support/bundle.ts'
import { skipOn, skipSecretOnBun } from '../../support/runtimes.ts'
import { local, startNode } from './nodes.ts'

const selfDial = bundleProgram(new URL('self-dial-process.ts', import.meta.url))
const unshareFlags = ['--map-root-user', '--net']
const canUnshare = spawnSync('unshare', [...unshareFlags, 'true']).status === 0

const securityOptions: Record<string, () => object | Promise<object>> = {
  'in plaintext': () => ({}),
  'with a secret': () => ({ secret: 'a secret of enough length' }),
  'with certificates': async () => ({ tls: await (await TestCa.create()).issue('URI:quorate://test/1') }),
}

test.for(Object.entries(securityOptions))(
  "a dial %s that reaches its own socket leaves the peer's port free",
  async ([, optionsOf], { skip }) => {
    skip(!canUnshare, 'requires permission to run unshare')
    const options = await optionsOf()
    skipSecretOnBun(options)
    if ('tls' in options) skipOn('Bun', 'on Bun, a TLS dial to its own socket blocks the port for a minute')

    const port = '40000'
    const setUp = `ip link set lo up && echo ${port} ${port} >/proc/sys/net/ipv4/ip_local_port_range`
    const child = new TestProcess([selfDial, port, JSON.stringify(options)], {
      commandPrefix: ['unshare', ...unshareFlags, 'sh', '-c', `${setUp} && exec "$0" "$@"`],
    })
    onTestFinished(() => void child.kill())

    expect(await child.result()).toEqual({ code: 0, out: 'listening\n', error: '' })
  },
)

test('a dial opens no socket after its timeout', async () => {
  const { port } = await startNode(2)
  const context = new TransportContext(resolveTcpOptions({ cluster: 'test', listen: { port: 0 } }))
  const connect = vi.spyOn(Socket.prototype, 'connect')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => {
    vi.useRealTimers()
    connect.mockRestore()
  })

  // After a pause of the process, the timer fires before the immediate that opens the socket.
  const done = vi.fn<(result: unknown) => void>()
  dial(context, local(port), 'control', done)
  vi.runOnlyPendingTimers()
  await turn()

  expect(done.mock.calls).toMatchObject([[{ message: expect.stringContaining('timed out') as unknown }]])
  expect(connect).not.toHaveBeenCalled()
})

test('a dial fails temporarily and sends nothing if the connection is reset before `connect` is emitted', async () => {
  const { port } = await startNode(2)
  const context = new TransportContext(resolveTcpOptions({ cluster: 'test', listen: { port: 0 } }))
  const connect = vi.spyOn(Socket.prototype, 'connect')
  onTestFinished(() => connect.mockRestore())

  const result = new Promise((resolve) => dial(context, local(port), 'discovery', resolve))
  await turn()
  // A real reset rarely arrives at this very moment. It leaves the socket without a remote address.
  const socket = connect.mock.contexts[0] as Socket
  Object.defineProperty(socket, 'remoteAddress', { value: undefined })

  expect(await result).toMatchObject({ code: 'ERR_TRANSPORT_CONNECTION', isPermanent: false })
  expect(socket.bytesWritten).toBe(0)
})
