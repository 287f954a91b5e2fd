/** What a state machine does to a command, and a caller to a result, stays with them. */

import { bytesCodec, MemStorage, type NodeId, RaftNode, type StateMachine } from 'quorate'
import { MemNetwork, MemTransport } from 'quorate/testing'
import { expect, onTestFinished, test } from 'vitest'

/** Works on what it gets in place, and gives it back. */
class Reverser implements StateMachine<Uint8Array, Uint8Array> {
  readonly seen: string[] = []

  apply(command: Uint8Array): Uint8Array {
    command.reverse()
    this.seen.push(Buffer.from(command).toString())
    return command
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify(this.seen))
  }

  restore(snapshot: Uint8Array): void {
    this.seen.splice(0, Infinity, ...(JSON.parse(Buffer.from(snapshot).toString() || '[]') as string[]))
  }
}

async function start(network: MemNetwork, id: NodeId) {
  const machine = new Reverser()
  const node = await RaftNode.start({
    id,
    stateMachine: machine,
    storage: new MemStorage(),
    transport: new MemTransport(network),
    bootstrap: id === 1 ? { voters: [1] } : undefined,
    codecs: { command: bytesCodec, result: bytesCodec },
  })
  onTestFinished(() => node.stop({ timeoutMs: 1 }))
  return { node, machine }
}

test('with bytes as commands, a state machine may work on them: the log is as it was, and who comes later reads the same', async () => {
  const network = new MemNetwork()
  const first = await start(network, 1)
  await first.node.propose(Buffer.from('abc'))
  const second = await start(network, 2)
  await first.node.changeMembership({ add: 2 })
  await second.node.waitForApplied((await first.node.propose(Buffer.from('xyz'))).index)
  expect(first.machine.seen).toEqual(['cba', 'zyx'])
  expect(second.machine.seen).toEqual(first.machine.seen)
})

test('a caller may do what he likes with a result: whoever repeats the command gets what it was', async () => {
  const { node } = await start(new MemNetwork(), 1)
  const requestId = { session: await node.openSession(), sequence: 1, acknowledged: 0 }
  for (let i = 0; i < 3; i++) {
    const { result } = await node.propose(Buffer.from('ab'), { requestId })
    expect(Buffer.from(result).toString()).toBe('ba')
    result.fill(0)
  }
})
