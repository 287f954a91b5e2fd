import { expect, it } from 'vitest'

import { command, commandsOf, nameOf, type Script } from './script.ts'
import { shrink, sizeOf, withoutNode } from './shrink.ts'

function script(...lines: readonly string[]): Script {
  return {
    folder: 'interaction',
    steps: lines.map((line) => command(...(line.split('\n') as [string, string?]))),
  }
}

function linesOf(candidate: Script): readonly string[] {
  return commandsOf(candidate).map(({ text, input }) => (input === '' ? text : `${text}\n${input}`))
}

/** Creates a predicate that requires these commands in this order. */
function containsInOrder(...names: readonly string[]): (candidate: Script) => Promise<boolean> {
  return (candidate) => {
    const remaining = [...names]
    for (const next of commandsOf(candidate)) if (nameOf(next) === remaining[0]) remaining.shift()
    return Promise.resolve(remaining.length === 0)
  }
}

const longScript = script(
  'add-nodes 3 voters=(1,2,3) index=10 prevote=true inflight=2',
  'campaign 1',
  'stabilize 1 2 3 log-level=none',
  'propose 1 a',
  'propose-conf-change 1 v1=true\nr3 v4',
  'deliver-msgs 1 2 drop=(3)',
  'raft-state',
  'status 3',
)

it('removes every step that the failure does not need', async () => {
  const shrunk = await shrink(longScript, containsInOrder('campaign', 'deliver-msgs'), 1000)
  // The predicate ignores arguments, so they are removed too.
  expect(linesOf(shrunk)).toEqual(['campaign', 'deliver-msgs'])
})

it('removes nodes, options, list elements and configuration changes', async () => {
  const reproduces = (candidate: Script): Promise<boolean> => {
    const text = linesOf(candidate).join('\n')
    return Promise.resolve(
      /add-nodes \d.*prevote=true/.test(text) && /\bl?r\d/.test(text) && /drop/.test(text),
    )
  }
  expect(linesOf(await shrink(longScript, reproduces, 1000))).toEqual([
    'add-nodes 1 prevote=true',
    'propose-conf-change\nr1',
    'deliver-msgs drop=1',
  ])
})

it('returns a minimal script unchanged', async () => {
  const size = sizeOf(longScript)
  const shrunk = await shrink(longScript, (candidate) => Promise.resolve(sizeOf(candidate) >= size), 1000)
  expect(shrunk).toEqual(longScript)
})

it('stops when the budget is spent', async () => {
  let tried = 0
  const neverReproduces = (): Promise<boolean> => {
    tried++
    return Promise.resolve(false)
  }
  expect(await shrink(longScript, neverReproduces, 7)).toEqual(longScript)
  expect(tried).toBe(7)
})

it('keeps the commands of a step together', async () => {
  const [timeout, tick] = ['set-randomized-election-timeout 1 timeout=3', 'tick-election 1'].map((text) => ({
    text,
    input: '',
  }))
  const withTwoCommandStep: Script = {
    folder: 'interaction',
    steps: [[timeout!, tick!], ...script('raft-state').steps],
  }
  const shrunk = await shrink(withTwoCommandStep, containsInOrder('tick-election'), 1000)
  expect(commandsOf(shrunk).map(nameOf)).toEqual(['set-randomized-election-timeout', 'tick-election'])
})

it('removes all references to a node and renumbers the others', () => {
  const before = script(
    'add-nodes 4 voters=(1,2,4) learners=(3) index=2',
    'campaign 2',
    'campaign 3',
    'propose 4 2',
    'stabilize',
    'stabilize 2 3',
    'stabilize 2',
    'deliver-msgs 1 type=MsgApp drop=(2,3)',
    'transfer-leadership from=1 to=3',
    'transfer-leadership from=1 to=2',
    'report-unreachable 1 2',
    'propose-conf-change 1\nr2 v5 l3',
    'propose-conf-change 1\nr2',
    'propose-conf-change 1',
    'compact 3 2',
    'raft-state',
  )
  expect(linesOf(withoutNode(before, 2)!)).toEqual([
    'add-nodes 3 voters=(1,3) learners=2 index=2',
    'campaign 2',
    'propose 3 2',
    'stabilize',
    'stabilize 2',
    'deliver-msgs 1 type=MsgApp drop=2',
    'transfer-leadership from=1 to=2',
    'propose-conf-change 1\nv4 l2',
    'propose-conf-change 1',
    'compact 2 2',
    'raft-state',
  ])
  expect(withoutNode(before, 5)).toBeNull()
})
