import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { runCli } from '../cli.ts'
import { scenarios } from '../scenarios/index.ts'

async function run(...args: readonly string[]): Promise<readonly string[]> {
  const lines: string[] = []
  const write = (line: string): void => void lines.push(line)
  expect(await runCli(args, scenarios, { out: write, error: write, colorize: (_, text) => text })).toBe(0)
  return lines
}

interface Block {
  readonly nodes: readonly number[]
  readonly text: string
}

const blockPattern = /^ {4}tick \d+, nodes? (.+?): Ready after .*\n(?: {6}.*\n)+/gm

function blocksOf(lines: readonly string[]): readonly Block[] {
  return [...lines.join('\n').matchAll(blockPattern)].map(([text, nodes = '']) => ({
    nodes: nodes.split(/, | and /).map(Number),
    text,
  }))
}

const stepNumbers = (text: string, pattern: RegExp): number[] => (text.match(pattern) ?? []).map(Number)

describe.each(['basic', 'lagging-follower', 'drop-leader'])('%s --ready', (name) => {
  test('shows the steps of each Ready in order, and ends each with advance', async () => {
    const blocks = blocksOf(await run(name, '--ready'))
    const steps = blocks.map(({ text }) => stepNumbers(text, /(?<=^ {6})\d/gm).join(''))
    for (const numbers of steps) expect(numbers).toMatch(/^1?2?3?4?5$/)
    expect(new Set(steps.join(''))).toEqual(new Set('12345'))
  })

  test('shows every message other than a heartbeat that the network has carried', async () => {
    const sent = (await run(name, '--json'))
      .map((line) => JSON.parse(line) as { type: string; message: string; node: number; to: number })
      .filter(({ type, message }) => type === 'messageSent' && !message.startsWith('MsgHeartbeat'))
      .map(({ node, message, to }) => `${node} ${message} ${to}`)
    const shown = blocksOf(await run(name, '--ready')).flatMap(({ nodes, text }) =>
      [...text.matchAll(/ (Msg(?!Heartbeat)\w+) \(.*\) to nodes? (.+)/g)].flatMap(([, message, to = '']) =>
        nodes.flatMap((node) => to.split(/, | and /).map((peer) => `${node} ${message} ${peer}`)),
      ),
    )
    expect(shown.toSorted()).toEqual(sent.toSorted())
  })

  test('counts idle heartbeats, and keeps the default output', async () => {
    const lines = await run(name, '--ready')
    const folded = /^ {4}Not shown: \d+ Readys? with only heartbeats.*\n/gm
    expect(lines.join('\n')).toMatch(folded)
    const rest = lines.join('\n').replaceAll(blockPattern, '').replaceAll(folded, '').split('\n')
    const legendLines = 5
    expect(rest.toSpliced(3, legendLines)).toEqual(await run(name))
  })
})

test('basic --ready follows a write from propose to apply on every node, in about two screens', async () => {
  const lines = await run('basic', '--ready')
  const blocks = blocksOf(lines)
  const nodesWith = (pattern: RegExp): number[] =>
    blocks.flatMap(({ nodes, text }) => (pattern.test(text) ? nodes : []))
  expect(nodesWith(/after propose\(put greeting=hello\)\n +2 store +entry 3 .*with fsync/)).toEqual([2])
  expect(nodesWith(/2 store +entry 3 .*\n +3 send after write +MsgAppResp \(match index 3\)/)).toEqual([1, 3])
  expect(nodesWith(/4 apply +entry 3 \(put greeting=hello\)/)).toEqual([2, 1, 3])
  expect(lines.length).toBeLessThanOrEqual(110)
})

test('basic --ready explains why only one of the two granted votes has a block', async () => {
  const text = (await run('basic', '--ready')).join('\n')
  expect(text.match(/MsgVoteResp \(granted/g)).toHaveLength(2)
  expect(text.match(/after step\(MsgVoteResp/g)).toHaveLength(1)
  expect(text).toMatch(/A call without work.* shows no block/)
})

test('basic --ready explains the log index 1 before its first block shows it', async () => {
  const text = (await run('basic', '--ready')).join('\n')
  expect(text).toMatch(/index 1, which is the snapshot .* bootstrapped[^]*last log index 1,/)
})

test.each([
  ['read-index', /1 send at once +MsgHeartbeat \(.*read round[^]*5 advance +a read is confirmed at index/],
  ['snapshot-catch-up', /2 store +snapshot at index.*\n.*\n +4 apply +snapshot at index/],
])('%s --ready shows what its scenario is about', async (name, pattern) => {
  expect((await run(name, '--ready')).join('\n')).toMatch(pattern)
})

test('drainReady and the guide number the same steps', () => {
  const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8')
  const [section = ''] = /^## The Ready loop\n[^]*?^## /m.exec(read('../../../docs/guide/raw-node.md')) ?? []
  const guide = section.match(/^\d\. \*\*\w+/gm) ?? []
  const source = read('../node.ts').match(/(?<=\/\/ )\d\. \w+/g)
  expect(source).toEqual(['1. Send', '2. Store', '3. Send', '4. Restore', '5. Call'])
  expect(guide.map((step) => step.replace('**', ''))).toEqual(source)
})
