/** What cannot be done is said, and nothing changes; whatever is typed, the cluster stays one. */

import fc from 'fast-check'
import { expect, test } from 'vitest'

import { play } from './play.ts'

test.each([
  ['foo', "there is no command 'foo'; there are submit, read, "],
  ['submit', 'usage: submit COMMAND'],
  ['read', 'usage: read KEY [NODE]'],
  ['read a 1 2', 'usage: read KEY [NODE]'],
  ['status 4', "there is no node '4'; there are 1, 2 and 3, and 'leader' and 'follower'"],
  ['kill', 'usage: kill NODE'],
  ['kill 0', "there is no node '0'"],
  ['kill -1', "there is no node '-1'"],
  ['kill 1e0', "there is no node '1e0'"],
  ['kill 99999999999999999999', "there is no node '99999999999999999999'"],
  [`kill ${'9'.repeat(300)}`, `there is no node '${'9'.repeat(40)}…'`],
  ['restart', 'no node is down'],
  ['restart 2', "node 2 runs; 'kill 2' first"],
  ['partition', 'usage: partition SIDE [SIDE...]'],
  ['partition 1,2,3', 'with all nodes on one side nothing is cut'],
  ['partition 1,2 2,3', 'node 2 cannot be on two sides'],
  ['partition 1,,2', "there is no node ''"],
  ['heal 1', 'usage: heal'],
  ['delay', 'usage: delay'],
  ['delay 0', "a delay is a whole number from 1 to 100, not '0'"],
  ['delay 101', "a delay is a whole number from 1 to 100, not '101'"],
  ['delay 1.5', "a delay is a whole number from 1 to 100, not '1.5'"],
  ['delay 1 1 5', 'a node sends itself no messages'],
  ['delay 1 2 3 4', 'usage: delay'],
  ['add 3', 'id 3 was used already; the next one is 4'],
  ['add 0', "an id is a whole number from 1 to 999999999, not '0'"],
  ['add x', "an id is a whole number from 1 to 999999999, not 'x'"],
  ['add 4 5', 'usage: add [ID] [learner]'],
  ['transfer', 'usage: transfer NODE'],
  ['transfer leader', 'node 1 does not hand over to node 1: it leads already'],
  ['events tea', "there is no kind 'tea'; there are roleChanged, "],
  ['tick 0', "a time is a whole number from 1 to 10000, not '0'"],
  ['tick 1000000000', "a time is a whole number from 1 to 10000, not '1000000000'"],
  ['help foo', "there is no command 'foo'"],
  ['quit now', 'usage: quit'],
  ['x'.repeat(1001), 'a line has up to 1000 characters, not 1001'],
  ['submit \u001b[31mred', 'a line has no control characters'],
])('%s: %s', async (line, message) => {
  const { out, failed, errors, session } = await play(`\n# nothing\n${line}\nsubmit after`)
  expect(out.find((each) => each.startsWith('!'))).toMatch(/^! line 3: /)
  expect(out.find((each) => each.startsWith('!'))).toContain(message)
  expect(failed).toBe(1)
  expect(errors).toEqual(['1 of the commands could not be done'])
  // Nothing has changed, and what follows is done.
  for (const node of session.cluster.nodes) expect(node.store.pairs()).toEqual([['after', '1']])
})

test.each([
  ['kill 2', 'node 2 is down already'],
  ['read a 2', "node 2 is down; 'restart 2' brings it back"],
  ['transfer 2', "node 2 is down; 'restart 2' brings it back"],
])('on a node that is down, %s: %s', async (line, message) => {
  const { out } = await play(`kill 2\n${line}`)
  expect(out.at(-1)).toBe(`! line 2: ${message}`)
})

test.each(['submit x', 'read x', 'transfer 3', 'add', 'remove 3'])(
  'without a leader, %s says so',
  async (line) => {
    const { out } = await play(`kill 1\nkill 2\n${line}`)
    expect(out.at(-1)).toBe("! line 3: nobody leads; 'status' shows who runs, and 'tick' lets time pass")
  },
)

test('the last voter is not removed, and a tenth node not added', async () => {
  expect((await play('remove 1', 1)).out.at(-1)).toMatch(/^! line 1: node 1 does not change the members: /)
  expect((await play('add', 9)).out.at(-1)).toBe('! line 1: there are 9 nodes already, which is the most')
})

test('whatever is typed, in whatever order: nothing breaks, and in the end all nodes hold the same', async () => {
  const target = fc.constantFrom('leader', 'follower', '1', '2', '3', '4', '5')
  const line = fc.oneof(
    fc.constantFrom(
      'submit x',
      'submit y=1',
      'submit delete y',
      'read x',
      'restart',
      'heal',
      'add',
      'add learner',
    ),
    fc.constantFrom('delay 3', 'delay 12', 'delay off', 'events on', 'events off', 'status', 'tick 7'),
    fc
      .tuple(
        fc.constantFrom('kill', 'restart', 'transfer', 'remove', 'partition', 'read x', 'delay 1'),
        target,
      )
      .map((words) => words.join(' ')),
    fc.tuple(target, target).map(([a, b]) => `partition ${a},${b}`),
  )
  const runs = fc.asyncProperty(
    fc.array(line, { maxLength: 25 }),
    fc.nat(1000),
    fc.integer({ min: 1, max: 5 }),
    async (lines, seed, nodes) => {
      const end = 'delay off\nheal\nrestart\ntick 200\nsubmit end\n'
      const { session } = await play(`${lines.join('\n')}\n${end}`, nodes, seed)
      const { cluster } = session
      for (const { winners } of cluster.elections.all()) expect(winners.length).toBeLessThanOrEqual(1)
      const stores = cluster.nodes.map(({ store }) => JSON.stringify(store.pairs()))
      expect(new Set(stores).size).toBe(1)
      expect(stores[0]).toContain('["end","1"]')
    },
  )
  await fc.assert(runs, { numRuns: Number(process.env['QUORATE_RUNS'] ?? 15) })
}, 600_000)
