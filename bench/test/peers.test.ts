/** `npm run bench:peers`: what a peer says that cannot be is an error, and what is said of the rest is right. */

import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { aimsOf } from '../compare/aims.ts'
import { checkLoaded, PeerError, type Ran, readAllocation, readHello, readRan } from '../compare/answers.ts'
import { chartOf, readResults } from '../compare/chart.ts'
import type { Contender } from '../compare/contenders.ts'
import { readOptions } from '../compare/options.ts'
import { type PeerResult, resultsOf } from '../compare/result.ts'
import { takeTurns, type Turns } from '../compare/turns.ts'
import { median, spread } from '../statistics.ts'

const load = { nodes: 3, outstanding: 64, payloadBytes: 100 }
const good = {
  entries: 500,
  wallMicros: 2000,
  cpuMicros: 1000,
  applied: [700, 700, 700],
  payloadBytes: [70_000, 70_000, 70_000],
}

describe('what a peer says', () => {
  it('is a turn, if everything fits', () => {
    expect(readRan(JSON.stringify(good), 200, load)).toEqual(good)
  })

  it.each([
    ['no JSON', 'Segmentation fault'],
    ['no object', '[1, 2]'],
    ['nothing', '{}'],
    ['no entries', { ...good, entries: 0 }],
    ['time that runs backwards', { ...good, cpuMicros: -1 }],
    ['no number', { ...good, wallMicros: '2000' }],
    ['a node too few', { ...good, applied: [700, 700], payloadBytes: [70_000, 70_000] }],
    ['a node that has applied less', { ...good, applied: [700, 700, 699] }],
    ['payloads of another length', { ...good, payloadBytes: [70_000, 70_000, 69_999] }],
    ['a half entry', { ...good, applied: [700.5, 700.5, 700.5] }],
    ['more entries than were applied', { ...good, entries: 501 }],
  ])('is an error with %s', (_, said) => {
    const line = typeof said === 'string' ? said : JSON.stringify(said)
    expect(() => readRan(line, 200, load)).toThrow(PeerError)
  })

  it('is an error if it does not say who it is, has another number of nodes, or has allocated nothing', () => {
    expect(() => readHello('{"peer":"raft-rs","version":"","runtime":"Rust"}')).toThrow(PeerError)
    expect(() => checkLoaded('{"nodes":5}', 3)).toThrow(PeerError)
    const { applied, payloadBytes } = good
    const line = JSON.stringify({ bytesPerEntry: null, applied, payloadBytes })
    expect(() => readAllocation(line, load)).toThrow('bytesPerEntry is not a number above 0')
  })
})

describe('what is said of it', () => {
  const ran = (entries: number, cpuMicros: number, wallMicros: number): Ran => ({
    ...good,
    entries,
    cpuMicros,
    wallMicros,
  })
  const turns = (name: string, ...all: readonly Ran[]): Turns => ({
    name,
    version: '1',
    runtime: 'none',
    ran: all,
    bytesPerEntry: 10,
  })

  it('ratios are of neighbouring turns, by the processor and by the clock', () => {
    const own = turns('quorate', ran(100, 10, 10), ran(100, 20, 40), ran(100, 10, 10))
    const other = turns('other', ran(100, 30, 50), ran(100, 60, 80), ran(100, 20, 20))
    const [first, second] = resultsOf(load, [own, other])
    expect(first).toMatchObject({ peer: 'quorate', ratio: 1, wallRatio: 1, entriesPerCpuSecond: 10_000_000 })
    expect(second).toMatchObject({ bench: 'peers', ratio: 3, wallRatio: 2, ...load })
    expect(second?.entriesPerCpuSecond).toBe(3_333_333)
    expect(second?.entriesPerSecond).toBe(2_000_000)
    expect(second?.spreadPercent).toBe(50)
  })

  it('so is that of five nodes to three: a machine that slows down between two turns does not decide it', () => {
    const three = turns('quorate', ran(100, 10, 10), ran(100, 10, 10), ran(100, 20, 20))
    const five = turns('quorate', ran(100, 15, 15), ran(100, 30, 30), ran(100, 30, 30))
    expect(resultsOf({ ...load, nodes: 5 }, [five], [three])[0]?.costOfThree).toBe(1.5)
  })

  it('the median of an even number is between the two in the middle; the spread is half the range', () => {
    expect(median([4, 1, 3, 2])).toBe(2.5)
    expect(spread([9, 10, 12])).toBeCloseTo(0.15)
  })

  it('aims hold or do not hold, and those that nothing is known of are left out', () => {
    const line = (peer: string, nodes: number, entriesPerCpuSecond: number, ratio: number) =>
      ({ peer, nodes, outstanding: 64, entriesPerCpuSecond, ratio, bytesPerEntry: 301 }) as PeerResult
    const aims = aimsOf([
      line('quorate', 3, 1_000_000, 1),
      line('quorate, not coalesced', 3, 400_000, 2.5),
      line('etcd-io/raft', 3, 200_000, 5),
      line('raft-rs', 3, 1_010_000, 0.99),
      { ...line('quorate', 5, 500_000, 1), costOfThree: 2 },
    ])
    expect(aims.map(({ what, holds }) => [what, holds])).toEqual([
      ['quorate, 3 nodes, 64 outstanding', true],
      ['etcd-io/raft, 3 nodes, 64 outstanding', true],
      ['not coalesced, beside etcd-io/raft, 3 nodes, 64 outstanding', true],
      ['raft-rs, 3 nodes, 64 outstanding', false],
      ['5 nodes instead of 3, 64 outstanding', false],
      ['allocated, 3 nodes, 64 outstanding', false],
    ])
  })
})

describe('turns', () => {
  const time = { turns: 2, turnMs: 1, warmUpMs: 1, firstWarmUpMs: 1 }
  /** A peer of a few lines, which may do one thing wrong. */
  const contender = (name: string, wrong = ''): Contender => {
    const program = `
      let total = 0, nodes = 0
      const say = (answer) => console.log(JSON.stringify(answer))
      const state = () => ({ applied: Array(nodes).fill(total), payloadBytes: Array(nodes).fill(total * 100) })
      say({ peer: 'fake', version: '1', runtime: 'Node' })
      require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
        const [word, first] = line.split(' ')
        if (word === 'load') { total = 0; nodes = Number(first); return say({ nodes }) }
        if (word === 'allocation') return say({ bytesPerEntry: 7, ...state() })
        total += 10
        ${wrong}
        say({ entries: 10, wallMicros: 5, cpuMicros: 5, ...state() })
      })`
    const command = { program: process.execPath, args: ['-e', program] }
    return { name, speed: command, allocation: command }
  }

  it('everybody has as many as everybody else', async () => {
    const seen: (readonly Turns[])[] = []
    await takeTurns([contender('a'), contender('b')], [[load, { ...load, nodes: 5 }]], time, (_, turns) => {
      seen.push(turns)
    })
    expect(seen).toHaveLength(2)
    for (const turns of seen)
      expect(turns.map(({ name, ran, bytesPerEntry }) => [name, ran.length, bytesPerEntry])).toEqual([
        ['a', 2, 7],
        ['b', 2, 7],
      ])
  })

  it.each([
    ['loses an entry', 'total -= 1', /^b: 10 entries after 0 are not 9 applied/],
    ['dies', "throw new Error('no quorum')", /^b: it ended in the middle of its work[^]*no quorum/],
    ['talks', "console.log('warning')", /^b: it said what is no JSON: warning/],
  ])('are an error if somebody %s, and it is said who', async (_, wrong, message) => {
    await expect(takeTurns([contender('b', wrong)], [[load]], time, () => {})).rejects.toThrow(message)
  })

  it('are an error if somebody is not there', async () => {
    const command = { program: 'no-such-program', args: [] }
    const absent = { name: 'c', speed: command, allocation: command }
    await expect(takeTurns([absent], [[load]], time, () => {})).rejects.toThrow(/^c: it ended.*\n.*ENOENT/)
  })
})

describe('the chart', () => {
  it('is the one in the docs, made of the results beside it', () => {
    const results = readResults(readFileSync('docs/images/peers.jsonl', 'utf8'))
    expect(chartOf(results)).toBe(readFileSync('docs/images/peers.svg', 'utf8'))
  })

  it('is drawn of results, and of nothing else', () => {
    expect(() => chartOf([])).toThrow('there is nothing to draw')
    expect(() => readResults('{"peer":"paxos"}')).toThrow('line 1 is no result of this bench')
    expect(() =>
      readResults('\n{"peer":"coaty","nodes":3,"outstanding":1,"entriesPerCpuSecond":null}'),
    ).toThrow('numbers that cannot be')
  })
})

describe('the command line', () => {
  it('takes what is said', () => {
    expect(readOptions([])).toEqual({ kind: 'run', isQuick: false, isJson: false, isCoresOnly: false })
    expect(readOptions(['--quick', '--json'])).toEqual({
      kind: 'run',
      isQuick: true,
      isJson: true,
      isCoresOnly: true,
    })
    expect(readOptions(['--cores'])).toMatchObject({ isQuick: false, isCoresOnly: true })
    expect(readOptions(['--chart', 'results'])).toEqual({ kind: 'chart', file: 'results' })
    expect(readOptions(['-h'])).toEqual({ kind: 'help' })
  })

  it.each([
    [['--fast'], "Unknown option '--fast'; the options are --quick, --cores, --json, --chart, --help"],
    [['go'], /^Unexpected argument 'go'/],
  ])('%j is refused in one line', (args, message) => {
    const request = readOptions(args)
    if (request.kind !== 'error') throw new Error('it was not refused')
    expect(request.message).toMatch(message)
    expect(request.message).not.toContain('\n')
  })
})
