/** Runs `with-addresses.ts` from the core's guide to membership. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { guidePorts } from '../../tools/support/ports.ts'
import { TestProcess } from '../../tools/support/processes.ts'
import { cluster, useProject } from './project.ts'

const ports = await guidePorts()
const cwd = join(useProject(ports.substitute), 'docs/guide')

/** The changes that the guides describe for `raw-server.ts`. In a replacement, `$&` is the replaced code. */
const serverEdits: readonly (readonly [string | RegExp, string])[] = [
  [
    'const id =',
    `import { existsSync, readFileSync } from 'node:fs'
    import { addLearner } from './add-learner.ts'
    import { compact } from './compact.ts'
    import { withAddresses } from './with-addresses.ts'
    $&`,
  ],
  ['new Counter()', 'withAddresses($&, raw, transport)'],
  ['afterReady: async () => {}', 'afterReady: () => compact(raw, storage, machine)'],

  // An added node starts without a snapshot. The test moves a node with a file.
  [/\d+ \+ id - 1/, "existsSync(`port-${id}`) ? Number(readFileSync(`port-${id}`, 'utf8')) : $&"],
  [/if \(snapshot === .*\n/, "if (snapshot !== 'temporarily-unavailable') "],

  // In place of the periodic proposal, the node evaluates each line on stdin, and prints the result.
  [
    /setInterval\(\(\) => \{\s+console\.log\('total'[^]*?1000\)/,
    `const scope = { raw, storage, transport, machine, addLearner, encode }
    const { createInterface } = await import('node:readline')
    for await (const line of createInterface(process.stdin)) {
      const result = new Function(...Object.keys(scope), 'return ' + line)(...Object.values(scope))
      loop.schedule()
      console.log(JSON.stringify(result ?? null))
    }`,
  ],
]

function writeServer(file: string): void {
  let code = readFileSync(join(cwd, 'raw-server.ts'), 'utf8')
  for (const [from, to] of serverEdits) {
    expect(code).toMatch(from)
    code = code.replace(from, to)
  }
  writeFileSync(join(cwd, file), code)
}

test('two added voters, and then two moved voters, reach each other after a restart', async () => {
  writeServer('growing-server.ts')
  for (const id of ['1', '2', '3'])
    expect(await new TestProcess([join(cwd, 'raw-init.ts'), id], { cwd }).exited).toBe(0)
  const nodes = cluster('growing-server.ts', cwd)
  const ids = [1, 2, 3, 4, 5]

  async function evaluate(id: number, expression: string): Promise<unknown> {
    const node = nodes.get(id)!
    node.stdout = ''
    node.child.stdin.write(`${expression}\n`)
    await vi.waitFor(() => expect(node.stdout).toContain('\n'), { timeout: 30_000, interval: 5 })
    return JSON.parse(node.stdout)
  }

  /** Waits until `condition` holds on a node. Until then, repeats `action`, which an election can undo. */
  async function waitFor(id: number, condition: string, action = 'null'): Promise<void> {
    const expression = `${condition} || (${action}, false)`
    await expect.poll(() => evaluate(id, expression), { timeout: 30_000, message: condition }).toBe(true)
  }
  const asLeader = (action: string): string =>
    `raw.status().role === 'leader' ? ${action} : raw.transferLeadership(raw.id)`

  nodes.start(...ids)
  for (const id of [4, 5]) {
    const add = `addLearner(raw, transport, ${id}, '127.0.0.1:${ports.raft(id - 1)}')`
    await waitFor(1, `raw.status().confState.learners.includes(${id})`, asLeader(add))
    await waitFor(id, `raw.status().confState.learners.includes(${id})`)
    const promote = `raw.proposeConfChange({ version: 2, changes: [{ type: 'AddNode', nodeId: ${id} }] })`
    await waitFor(1, `raw.status().confState.voters.includes(${id})`, asLeader(promote))
  }

  const writeMany = 'Array.from({ length: 600 }, () => raw.propose(encode(1)))'
  await waitFor(1, 'raw.status().lastIndex > 600', asLeader(writeMany))

  // The leader's first snapshot keeps the entries that a follower still lacks. Only the next snapshot, which
  // takes 500 further entries, then removes them.
  const triggerSnapshot = 'Array.from({ length: 500 }, () => raw.propose(encode(0)))'
  for (const id of ids) await waitFor(id, 'storage.firstIndex() > 100', triggerSnapshot)

  await nodes.kill(...ids)
  nodes.start(...ids)
  await waitFor(4, 'machine.inner.total >= 1_000_600', asLeader('raw.propose(encode(1_000_000))'))
  await waitFor(5, 'machine.inner.total >= 1_000_600 && raw.status().leader === 4')

  // An initial voter and an added voter move, one after the other.
  for (const id of [2, 5]) {
    const port = ports.raft(id + 4)
    const address = `127.0.0.1:${port}`
    await nodes.kill(id)
    writeFileSync(join(cwd, `port-${id}`), String(port))
    nodes.start(id)

    const context = `new TextEncoder().encode('${JSON.stringify({ [id]: address })}')`
    const update = `(transport.validateAddress(${id}, '${address}'), raw.proposeConfChange({ version: 2, changes: [{ type: 'UpdateNode', nodeId: ${id} }], context: ${context} }))`
    const isApplied = `new TextDecoder().decode(machine.snapshot()).includes('${address}')`
    await waitFor(1, isApplied, asLeader(update))
    for (const other of ids) await waitFor(other, isApplied)
  }

  await nodes.kill(...ids)
  nodes.start(...ids)
  for (const [writer, reader, amount] of [
    [2, 5, 1e9],
    [5, 2, 1e12],
  ] as const) {
    await waitFor(writer, `machine.inner.total >= ${amount}`, asLeader(`raw.propose(encode(${amount}))`))
    await waitFor(reader, `machine.inner.total >= ${amount} && raw.status().leader === ${writer}`)
  }
})

/**
 * Runs `steps` on node 2 of the guides' cluster in one process. Its transport only records the address of
 * each peer, or `released`. `restore` returns that record for a new transport, as after a restart.
 */
async function runSteps(name: string, steps: string): Promise<void> {
  const program = `
    import { deepStrictEqual as equal } from 'node:assert'
    import { createCluster, encode } from './raw-cluster.ts'
    import { Counter } from './raw-counter.ts'
    import { withAddresses } from './with-addresses.ts'

    const { members: [leader, follower], settle } = createCluster()
    function createNode() {
      const peers = {}
      const transport = { setPeer: (id, address) => (peers[id] = address), releasePeer: (id) => (peers[id] = 'released') }
      return { peers, machine: withAddresses(new Counter(), follower.raw, transport) }
    }
    const { peers, machine } = createNode()
    follower.onApplied = (ready) => ready.committedEntries.forEach((entry) => machine.apply(entry))

    function change(items, addresses, transition) {
      const changes = items.map(([type, nodeId]) => ({ type, nodeId }))
      const context = addresses && encode(JSON.stringify(addresses))
      equal(leader.raw.proposeConfChange({ version: 2, changes, context, transition }).dropped, undefined)
      settle()
    }
    function restore(node = createNode(), data = machine.snapshot()) {
      node.machine.restore({ data, confState: follower.raw.status().confState })
      return node.peers
    }
    ${steps}`
  writeFileSync(join(cwd, name), program)
  expect(await new TestProcess([join(cwd, name)]).result()).toEqual({ code: 0, out: '', error: '' })
}

test('a promotion keeps the address, and an ignored change connects to no node', () =>
  runSteps(
    'promotion.ts',
    `change([['AddLearnerNode', 4]], { 4: 'd:1' })
    change([['AddNode', 4]])
    change([['UpdateNode', 9]], { 9: 'i:1' })
    for (const actual of [peers, restore()]) equal(actual, { 4: 'd:1', 9: 'released' })`,
  ))

test.each(['implicit', 'explicit'])('a removed voter is released after an %s joint change', (transition) =>
  runSteps(
    `${transition}.ts`,
    `change([['AddNode', 4]], { 4: 'd:1' })
    const history = []
    follower.onApplied = (ready) => {
      for (const entry of ready.committedEntries) {
        machine.apply(entry)
        history.push([peers[4], restore()[4]])
      }
    }
    change([['RemoveNode', 4], ['AddLearnerNode', 5]], { 5: 'e:1' }, '${transition}')
    if ('${transition}' === 'explicit') change([])
    equal(history, [['d:1', 'd:1'], ['released', 'released']])
    equal(peers[5], 'e:1')`,
  ),
)

test('a snapshot releases the nodes that were removed before it, including an initial voter', () =>
  runSteps(
    'removal.ts',
    `change([['AddLearnerNode', 4]], { 4: 'd:1' })
    const lagging = createNode()
    equal(restore(lagging), { 4: 'd:1' })
    change([['RemoveNode', 4]])
    leader.raw.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 3 })
    settle()
    change([['AddLearnerNode', 5]], { 5: 'e:1' })
    for (const actual of [peers, restore(lagging), restore()]) equal(actual, { 3: 'released', 4: 'released', 5: 'e:1' })`,
  ))

test('the inner state is restored from snapshots with and without addresses', () =>
  runSteps(
    'inner-state.ts',
    `leader.raw.propose(encode('7'))
    settle()
    const node = createNode()
    for (const [data, total] of [[machine.snapshot(), 7], [new Uint8Array(), 0], [encode('5\\n'), 5]]) {
      restore(node, data)
      equal(node.machine.inner.total, total)
    }`,
  ))
