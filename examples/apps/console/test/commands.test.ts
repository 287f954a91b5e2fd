import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { commands } from '../commands/index.ts'
import { outputOf, runConsole } from './run-console.ts'

test('commits a write and elects a new leader after a crash', async () => {
  const { out, errors, failed } = await runConsole('submit x\nstatus\nkill leader\nstatus\nquit')
  expect(out.join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    > submit x
    node 1 appends entry 3 of term 1: "x"
    entry 3 is committed at tick 59: "x"
    > status
    tick 96
      node  role      term  vote  commit  applied
      1     leader    1     1     3       3
      2     follower  1     1     3       3
      3     follower  1     1     3       3
      log of nodes 1, 2 and 3:
        2  term 1  (empty)
        3  term 1  "x"
      state of nodes 1, 2 and 3:
        "x"
    > kill leader
    node 1 is down
      tick 171: node 2 leads term 3
    > status
    tick 210
      node  role      term  vote  commit  applied
      1     down      1     1     -       -
      2     leader    3     2     4       4
      3     follower  3     2     4       4
      log of node 1:
        2  term 1  (empty)
        3  term 1  "x"
      log of nodes 2 and 3:
        2  term 1  (empty)
        3  term 1  "x"
        4  term 3  (empty)
      state of nodes 2 and 3:
        "x"
    > quit"
  `)
  expect({ errors, failed }).toEqual({ errors: [], failed: 0 })
})

test('overwrites the uncommitted entry of an isolated leader', async () => {
  const script = 'partition leader ; submit y=1\nstatus\nsubmit y=2\nheal\nread y 1\nstatus'
  expect((await outputOf(script)).join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    network partitioned: 1 | 2 and 3
    node 1 appends entry 3 of term 1: put y=1
      tick 113: node 2 leads term 4
    entry 3 of term 1 is lost: a different entry was committed at that index
    tick 152
      node  role           term  vote  commit  applied
      1     pre-candidate  1     1     2       2
      2     leader         4     2     3       3
      3     follower       4     2     3       3
      log of node 1:
        2  term 1  (empty)
        3  term 1  put y=1
      log of nodes 2 and 3:
        2  term 1  (empty)
        3  term 4  (empty)
      state of nodes 1, 2 and 3: empty
    node 2 appends entry 4 of term 4: put y=2
    entry 4 is committed at tick 191: put y=2
    network healed
    node 1 reads y=2, as of entry 4 (tick 272)
    tick 307
      node  role      term  vote  commit  applied
      1     follower  4     -     4       4
      2     leader    4     2     4       4
      3     follower  4     2     4       4
      log of nodes 1, 2 and 3:
        2  term 1  (empty)
        3  term 4  (empty)
        4  term 4  put y=2
      state of nodes 1, 2 and 3:
        y=2"
  `)
})

test('accepts node IDs in the form n1', async () => {
  const { out, failed } = await runConsole('kill n2\nrestart N2\nkill n7')
  expect(out).toContain('node 2 is down')
  expect(out).toContain('node 2 restarted')
  expect(failed).toBe(1)
})

test('stops a line at the first failed command', async () => {
  const { out } = await runConsole('submit a ; kill 9 ; submit b\nsubmit c;d')
  expect(out.filter((line) => line.includes('appends'))).toHaveLength(2)
  expect(out).toContain("! line 1: unknown node '9'; choose from leader, follower, 1, 2, 3")
  expect(out.at(-1)).toContain(': "c;d"')
})

test('loses the leader without a quorum and commits a pending write when the quorum returns', async () => {
  expect((await outputOf('kill follower\nkill follower\nstatus')).join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    node 2 is down
    node 3 is down
    tick 144
      node  role           term  vote  commit  applied
      1     pre-candidate  1     1     2       2
      2     down           1     1     -       -
      3     down           1     1     -       -
      log of nodes 1, 2 and 3:
        2  term 1  (empty)
      state of node 1: empty"
  `)
  const lines = await outputOf('kill 2 ; kill 3 ; submit z=1 ; restart\nread z')
  expect(lines.at(-1)).toContain('reads z=1, ')
})

test('adds a voter and a learner, removes a node and transfers leadership', async () => {
  const lines = await outputOf('add\nadd learner\nremove 2\ntransfer 4\nstatus')
  expect(lines.join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    node 4 starts empty; node 1 appends the change as entry 3
    node 4 is promoted: the voters are 1, 2, 3, 4 (tick 67)
    node 5 starts empty; node 1 appends the change as entry 5
    node 5 has caught up as a learner (tick 112)
    node 1 appends the removal of node 2 as entry 6
    node 2 is removed and stopped: the voters are 1, 3, 4 (tick 149)
    node 1 transfers leadership to node 4
      tick 189: node 4 leads term 2
    tick 228
      node  role      term  vote  commit  applied
      1     follower  2     4     7       7
      3     follower  2     4     7       7
      4     leader    2     4     7       7
      5     learner   2     -     7       7
      log of nodes 1, 3, 4 and 5:
        … (the log starts at index 2)
        4  term 1  AddNode 4
        5  term 1  AddLearnerNode 5
        6  term 1  RemoveNode 2
        7  term 2  (empty)
      state of nodes 1, 3, 4 and 5: empty"
  `)
})

test('delays commits by the link latency', async () => {
  expect((await outputOf('delay leader 4\nsubmit a=1\ndelay 1 2 7\ndelay off\nsubmit a=2')).join('\n'))
    .toMatchInlineSnapshot(`
      "  tick 18: node 1 leads term 1
      messages to and from node 1 take 4 ticks
      node 1 appends entry 3 of term 1: put a=1
      entry 3 is committed at tick 120: put a=1
      messages from node 1 to 2 take 7 ticks
      messages take 1 tick
      node 1 appends entry 4 of term 1: put a=2
      entry 4 is committed at tick 290: put a=2"
    `)
})

test('prints only the selected event types', async () => {
  expect(
    (await outputOf('events logCommitted logAppended\nsubmit a=1\nevents off\nsubmit b=1\nevents')).join(
      '\n',
    ),
  ).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    events: logAppended, logCommitted
      tick 94: node 1 appends entry 3 of term 1: put a=1
    node 1 appends entry 3 of term 1: put a=1
      tick 95: node 2 appends entry 3 of term 1: put a=1
      tick 95: node 3 appends entry 3 of term 1: put a=1
      tick 96: node 1 commits entry 3
    entry 3 is committed at tick 96: put a=1
      tick 97: node 2 commits entry 3
      tick 97: node 3 commits entry 3
    events: off
    node 1 appends entry 4 of term 1: put b=1
    entry 4 is committed at tick 172: put b=1
    events: off"
  `)
  const all = await outputOf('events all\ntick')
  expect(all.some((line) => line.includes('MsgHeartbeat'))).toBe(true)
  const on = await outputOf('events on\ntick\nsubmit q')
  expect(on.some((line) => line.includes('MsgApp'))).toBe(true)
  expect(on.some((line) => line.includes('MsgHeartbeat'))).toBe(false)
})

test('applies each text once after a restart replays the log', async () => {
  const { session } = await runConsole('submit x\nsubmit x\nkill 1\nkill 2\nkill 3\nrestart\nsubmit y')
  expect(session.cluster.nodes.map(({ store }) => store.texts().join())).toEqual(['x,x,y', 'x,x,y', 'x,x,y'])
})

test('shows submitted text in the log and the state of every node', async () => {
  const script = `submit "CREATE TABLE users"\nsubmit "INSERT INTO users VALUES (1, 'Alice')"  \nstatus\nquit`
  expect((await outputOf(script, 5)).join('\n')).toMatchInlineSnapshot(`
    "  tick 14: node 5 leads term 1
    node 5 appends entry 3 of term 1: "CREATE TABLE users"
    entry 3 is committed at tick 55: "CREATE TABLE users"
    node 5 appends entry 4 of term 1: "INSERT INTO users VALUES (1, 'Alice')"
    entry 4 is committed at tick 94: "INSERT INTO users VALUES (1, 'Alice')"
    tick 131
      node  role      term  vote  commit  applied
      1     follower  1     5     4       4
      2     follower  1     5     4       4
      3     follower  1     5     4       4
      4     follower  1     5     4       4
      5     leader    1     5     4       4
      log of nodes 1, 2, 3, 4 and 5:
        2  term 1  (empty)
        3  term 1  "CREATE TABLE users"
        4  term 1  "INSERT INTO users VALUES (1, 'Alice')"
      state of nodes 1, 2, 3, 4 and 5:
        "CREATE TABLE users"
        "INSERT INTO users VALUES (1, 'Alice')""
  `)
})

test.each([
  ['transfer $100 from Alice to Bob', ['transfer $100 from Alice to Bob']],
  ['UPDATE t SET a=1', ['UPDATE t SET a=1']],
  [`"  two  spaces "`, ['  two  spaces ']],
  [`'single "double"'`, ['single "double"']],
  [String.raw`"say \"hi\" C:\temp\\"`, ['say "hi" C:\\temp\\']],
  ['"a=1" ; submit "delete a"', ['a=1', 'delete a']],
  ['"BEGIN ; COMMIT" ; submit next', ['BEGIN ; COMMIT', 'next']],
  [`it's ; submit Bob's`, [`it's`, `Bob's`]],
  ['"héllo 世界 👨‍👩‍👧 # no comment"', ['héllo 世界 👨‍👩‍👧 # no comment']],
])('submit %s replicates %j', async (input, texts) => {
  const { session } = await runConsole(`submit ${input}`)
  expect(session.cluster.nodes.map(({ store }) => store.texts())).toEqual([texts, texts, texts])
})

test.each([
  ['words', 'lorem ipsum dolor '.repeat(20).trim(), ' ', 1],
  ['one long word', 'x'.repeat(300), '', 1],
  ['wide characters', '世👍🏽'.repeat(60), '', 2],
])('status wraps a text of %s at 80 columns, and loses nothing', async (_name, text, separator, width) => {
  const { out } = await runConsole(`submit ${text}\nstatus`)
  const lines = out.slice(out.indexOf('> status'))

  for (const line of lines) {
    const characters = Array.from(new Intl.Segmenter().segment(line), ({ segment }) => segment)
    const widths = characters.map((character) => (/^[ -~]$/.test(character) ? 1 : width))
    expect(
      widths.reduce((sum, columns) => sum + columns),
      line,
    ).toBeLessThanOrEqual(80)
  }
  // Once in the log, and once in the state.
  const unwrapped = lines.map((line) => line.trimStart()).join(separator)
  expect(unwrapped.split(`"${text}"`)).toHaveLength(3)
})

test('status fits 80 columns with nine nodes that have long IDs', async () => {
  const ids = Array.from({ length: 8 }, (_, index) => 999_999_990 + index)
  const script = [...ids.map((id) => `add ${id}`), `transfer ${ids[0]}`, 'partition 1', 'status']
  const { out, failed } = await runConsole(script.join('\n'), 1)
  const lines = out.slice(out.indexOf('> status'))

  expect(failed).toBe(0)
  expect(lines.filter((line) => line.length > 80)).toEqual([])
  // In the table, in the entries that add and promote the node, and in the headings of the log and the state.
  expect(lines.join(' ').split(String(ids[7]))).toHaveLength(6)
})

test('stores and deletes values', async () => {
  const lines = await outputOf('submit a=b=c d\nread a\nsubmit a="x ; y"\nread a\nsubmit delete a\nread a')
  expect(lines.filter((line) => line.includes('node 1 reads'))).toEqual([
    expect.stringContaining('reads a=b=c d, '),
    expect.stringContaining('reads a=x ; y, '),
    expect.stringContaining('reads no a, '),
  ])
})

test('produces the same output only for the same seed', async () => {
  const script = 'submit x\nkill leader\nsubmit y\nrestart\npartition follower\nstatus'
  const first = (await runConsole(script, 5, 7)).out
  expect((await runConsole(script, 5, 7)).out).toEqual(first)
  expect((await runConsole(script, 5, 8)).out).not.toEqual(first)
})

test('help lists and describes every command within 80 columns', async () => {
  const lines = await outputOf('help')
  const names =
    'submit read status kill restart partition heal delay add remove transfer events tick help quit'.split(
      ' ',
    )
  for (const name of names) {
    expect(lines.some((line) => line.startsWith(`  ${name}`))).toBe(true)
    const help = await outputOf(`help ${name}`)
    expect(help[1]).toMatch(new RegExp(`^${name}`))
    expect([...lines, ...help].filter((line) => line.length > 80)).toEqual([])
  }
  const unwrapped = lines.join(' ').replaceAll(/ +/g, ' ')
  for (const { usage, summary } of commands) expect(unwrapped).toContain(`${usage} ${summary}`)
  expect(await outputOf('help delay')).toContain('  delay off       resets every link to 1 tick')
})

test('the README transcript matches the real output', async () => {
  const readme = readFileSync(new URL('../README.md', import.meta.url), 'utf8')
  const transcript = readme.split(/^```.*\n/m).find((block) => block.startsWith('3 nodes'))
  const { out } = await runConsole(transcript!.match(/(?<=^> ).*/gm)!.join('\n'))
  expect(transcript).toBe(["3 nodes, seed 9; 'help' lists the commands", ...out, ''].join('\n'))
})

test.each([
  '# first\nsubmit a=1\n  # second\nread a',
  'submit a=1 # one ; kill 1\nread a\t# it\'s "1"',
  'submit a = 1\nread a',
  'submit a = "1" ; # one\nread a',
])('comments and spaces change neither a value nor the time: %j', async (script) => {
  expect(await outputOf(script)).toEqual(await outputOf('submit a=1\nread a'))
})

test.each([
  ['a="x # y" # z', 'x # y'],
  ['a=#fff', '#fff'],
])('keeps the # in the value of %s', async (put, value) => {
  expect((await outputOf(`submit ${put}\nread a`)).at(-1)).toContain(`reads a=${value},`)
})
