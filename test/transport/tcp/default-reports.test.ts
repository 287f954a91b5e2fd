import { expect, onTestFinished, test, vi } from 'vitest'
import { append, heartbeat, until } from '../../support/recorder.ts'
import { skipOn } from '../../support/runtimes.ts'
import { startNode, startPair } from './nodes.ts'

function untilPrinted(expected: RegExp): Promise<void> {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  return until(
    () => expected.test(warn.mock.calls.map(([text]) => String(text)).join('\n')),
    String(expected),
  )
}

test('without onError, different secrets are printed', async () => {
  skipOn('Bun', 'Bun refuses `secret`')
  const printed = untilPrinted(/quorate: peer \d: .*same `secret`/)
  await startPair((id) => ({ onError: undefined, secret: `the secret of node ${id}` }))
  await expect(printed).resolves.toBeUndefined()
})

test('without onError, an entry that is too large is printed', async () => {
  const printed = untilPrinted(/peer 2: Cannot send a MsgApp.*`maxMessageBytes`.*blocks all later ones/)
  const [node] = await startPair(() => ({ onError: undefined, codec: undefined }))
  // Repeated, because a message is dropped before it is encoded while the transport waits to redial.
  const timer = setInterval(() => node.transport.send([append(1, 2, 17 * 2 ** 20)]), 20)
  onTestFinished(() => clearInterval(timer))
  await expect(printed).resolves.toBeUndefined()
})

test.each([
  ['a missing', undefined, /no address for node 2.*`peers`/],
  ['an invalid', { host: '127.0.0.1', port: NaN }, /peers\(2\)/],
])('without onError, %s address is printed', async (_, address, expected) => {
  const printed = untilPrinted(expected)
  const node = await startNode(1, { onError: undefined, peers: () => address })
  node.transport.send([heartbeat(1, 2)])
  await expect(printed).resolves.toBeUndefined()
})
