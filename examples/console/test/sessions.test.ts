/** Sessions of the console, as they are seen. */

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

import { answers, play } from './play.ts'

test('a write, a crash of the leader, a new leader', async () => {
  const { out, errors, failed } = await play('submit x\nstatus\nkill leader\nstatus\nquit')
  expect(out.join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    > submit x
    node 1 appends entry 3 of term 1: increment x by 1
    entry 3 is committed at tick 59: x=1
    > status
    tick 96
      node  role      term  vote  commit  applied  data  log
      1     leader    1     1     3       3        x=1   2-3: [1] (empty), [1] increment x by 1
      2     follower  1     1     3       3        x=1   2-3: [1] (empty), [1] increment x by 1
      3     follower  1     1     3       3        x=1   2-3: [1] (empty), [1] increment x by 1
    > kill leader
    node 1 is down
      tick 171: node 2 leads term 3
    > status
    tick 210
      node  role      term  vote  commit  applied  data  log
      1     down      1     1     -       -        -     2-3: [1] (empty), [1] increment x by 1
      2     leader    3     2     4       4        x=1   2-4: [1] (empty), [1] increment x by 1, [3] (empty)
      3     follower  3     2     4       4        x=1   2-4: [1] (empty), [1] increment x by 1, [3] (empty)
    > quit"
  `)
  expect({ errors, failed }).toEqual({ errors: [], failed: 0 })
})

test('a leader that is cut off commits nothing, and what it has is lost when the network is whole again', async () => {
  const script = 'partition leader ; submit y=1\nstatus\nsubmit y=2\nheal\nread y 1\nstatus'
  expect((await answers(script)).join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    the network is cut: 1 | 2 and 3
    node 1 appends entry 3 of term 1: put y=1
      tick 113: node 2 leads term 4
    entry 3 of term 1 is lost: another leader has put something else there
    tick 152
      node  role           term  vote  commit  applied  data  log
      1     pre-candidate  1     1     2       2        -     2-3: [1] (empty), [1] put y=1
      2     leader         4     2     3       3        -     2-3: [1] (empty), [4] (empty)
      3     follower       4     2     3       3        -     2-3: [1] (empty), [4] (empty)
    node 2 appends entry 4 of term 4: put y=2
    entry 4 is committed at tick 191: y=2
    the network is whole
    node 1 reads y=2, as of entry 4 (tick 272)
    tick 305
      node  role      term  vote  commit  applied  data  log
      1     follower  4     -     4       4        y=2   2-4: [1] (empty), [4] (empty), [4] put y=2
      2     leader    4     2     4       4        y=2   2-4: [1] (empty), [4] (empty), [4] put y=2
      3     follower  4     2     4       4        y=2   2-4: [1] (empty), [4] (empty), [4] put y=2"
  `)
})

test('a node is n1 too, as on the page of the visualizer', async () => {
  const { out, failed } = await play('kill n2\nrestart N2\nkill n7')
  expect(out).toContain('node 2 is down')
  expect(out).toContain('node 2 started again')
  expect(failed).toBe(1)
})

test('of several commands in a line, those before a mistake are done', async () => {
  const { out } = await play('submit a ; kill 9 ; submit b\nsubmit c;d')
  expect(out.filter((line) => line.includes('appends'))).toHaveLength(2)
  expect(out).toContain("! line 1: there is no node '9'; there are 1, 2 and 3, and 'leader' and 'follower'")
  expect(out.at(-1)).toContain(': c;d=1')
})

test('without a majority nobody leads, and a write waits until one is back', async () => {
  expect((await answers('kill follower\nkill follower\nstatus')).join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    node 2 is down
    node 3 is down
    tick 144
      node  role           term  vote  commit  applied  data  log
      1     pre-candidate  1     1     2       2        -     2-2: [1] (empty)
      2     down           1     1     -       -        -     2-2: [1] (empty)
      3     down           1     1     -       -        -     2-2: [1] (empty)"
  `)
  const lines = await answers('kill 2 ; kill 3 ; submit z ; restart\nread z')
  expect(lines.at(-1)).toContain('reads z=1, ')
})

test('a node joins, another goes, and leadership is handed over', async () => {
  const lines = await answers('add\nadd learner\nremove 2\ntransfer 4\nstatus')
  expect(lines.join('\n')).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    node 4 starts empty; node 1 appends the change as entry 3
    node 4 votes: the voters are 1, 2, 3, 4 (tick 67)
    node 5 starts empty; node 1 appends the change as entry 5
    node 5 has caught up, and is a learner (tick 112)
    node 1 appends the removal of node 2 as entry 6
    node 2 is out and switched off: the voters are 1, 3, 4 (tick 149)
    node 1 hands leadership to node 4
      tick 189: node 4 leads term 2
    tick 228
      node  role      term  vote  commit  applied  data  log
      1     follower  2     4     7       7        -     …4-7: [1] AddNode 4, [1] AddLearnerNode 5, [1] RemoveNode 2, [2] (empty)
      3     follower  2     4     7       7        -     …4-7: [1] AddNode 4, [1] AddLearnerNode 5, [1] RemoveNode 2, [2] (empty)
      4     leader    2     4     7       7        -     …4-7: [1] AddNode 4, [1] AddLearnerNode 5, [1] RemoveNode 2, [2] (empty)
      5     learner   2     -     7       7        -     …4-7: [1] AddNode 4, [1] AddLearnerNode 5, [1] RemoveNode 2, [2] (empty)"
  `)
})

test('delays hold up what is decided', async () => {
  expect((await answers('delay leader 4\nsubmit a=1\ndelay 1 2 7\ndelay off\nsubmit a=2')).join('\n'))
    .toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    messages of node 1 take 4 ticks
    node 1 appends entry 3 of term 1: put a=1
    entry 3 is committed at tick 120: a=1
    messages from node 1 to 2 take 7 ticks
    messages take 1 tick
    node 1 appends entry 4 of term 1: put a=2
    entry 4 is committed at tick 290: a=2"
  `)
})

test('events are told when they are asked for, of the kinds that are asked for', async () => {
  expect(
    (await answers('events logCommitted logAppended\nsubmit a=1\nevents off\nsubmit b=1\nevents')).join('\n'),
  ).toMatchInlineSnapshot(`
    "  tick 18: node 1 leads term 1
    events: logAppended, logCommitted
      tick 94: node 1 appends entry 3 of term 1: put a=1
    node 1 appends entry 3 of term 1: put a=1
      tick 95: node 2 appends entry 3 of term 1: put a=1
      tick 95: node 3 appends entry 3 of term 1: put a=1
      tick 96: node 1 knows that entry 3 is committed
    entry 3 is committed at tick 96: a=1
      tick 97: node 2 knows that entry 3 is committed
      tick 97: node 3 knows that entry 3 is committed
    events: off
    node 1 appends entry 4 of term 1: put b=1
    entry 4 is committed at tick 172: b=1
    events: off"
  `)
  const all = await answers('events all\ntick')
  expect(all.some((line) => line.includes('MsgHeartbeat'))).toBe(true)
  const on = await answers('events on\ntick\nsubmit q')
  expect(on.some((line) => line.includes('MsgApp'))).toBe(true)
  expect(on.some((line) => line.includes('MsgHeartbeat'))).toBe(false)
})

test('what was submitted is counted, once each, also when a node applies it again after a restart', async () => {
  const lines = await answers(
    'submit x\nsubmit x\nkill 1\nkill 2\nkill 3\nrestart\nsubmit x\nread x 1\nread x 2\nread x 3',
  )
  expect(lines.filter((line) => line.includes(' reads x=3, '))).toHaveLength(3)
})

test('values are stored and taken away; a key may hold what it likes', async () => {
  const lines = await answers(
    'submit a=b=c d\nread a\nsubmit delete a\nread a\nsubmit transfer $100 from Alice to Bob',
  )
  expect(lines.filter((line) => line.includes('node 1 reads'))).toEqual([
    expect.stringContaining('reads a=b=c d, '),
    expect.stringContaining('reads no a, '),
  ])
  expect(lines.at(-1)).toContain('transfer $100 from Alice to Bob=1')
})

test('the same seed and commands give the same session, another seed another one', async () => {
  const script = 'submit x\nkill leader\nsubmit y\nrestart\npartition follower\nstatus'
  const first = (await play(script, 5, 7)).out
  expect((await play(script, 5, 7)).out).toEqual(first)
  expect((await play(script, 5, 8)).out).not.toEqual(first)
})

test('help lists every command, and says more of each', async () => {
  const lines = await answers('help')
  const names =
    'submit read status kill restart partition heal delay add remove transfer events tick help quit'.split(
      ' ',
    )
  for (const name of names) {
    expect(lines.some((line) => line.startsWith(`  ${name}`))).toBe(true)
    expect((await answers(`help ${name}`)).at(-1)).toBeDefined()
  }
  expect(await answers('help delay')).toContain('  delay off           1 tick again, for all')
})

test('the README shows a session as it is', async () => {
  const readme = readFileSync(new URL('../README.md', import.meta.url), 'utf8')
  const shown = readme.split(/^```.*\n/m).find((block) => block.startsWith('3 nodes'))
  const { out } = await play('submit x\nkill leader')
  expect(shown).toBe(["3 nodes, seed 9; 'help' lists the commands", ...out, ''].join('\n'))
})
