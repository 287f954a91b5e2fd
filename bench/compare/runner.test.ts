import { expect, it } from 'vitest'
import { type Measurement, measureVariants, type Variant } from './runner.ts'

/** Describes a minimal worker that executes the code in `fault` before each run response. */
function fakeVariant(name: string, fault = ''): Variant {
  const source = `
    let total = 0, nodes = 0
    const respond = (response) => console.log(JSON.stringify(response))
    const state = () => ({ applied: Array(nodes).fill(total), payloadBytes: Array(nodes).fill(total * 100) })
    respond({ version: '1', runtime: 'Node' })
    require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
      const [command, arg] = line.split(' ')
      if (command === 'load') { total = 0; nodes = Number(arg); return respond({ nodes }) }
      if (command === 'allocation') return respond({ bytesPerEntry: 7, ...state() })
      total += 10
      ${fault}
      respond({ entries: 10, wallMicros: 5, cpuMicros: 5, ...state() })
    })`
  const command = { program: process.execPath, args: ['-e', source] }
  return { name, throughput: command, allocation: command }
}

async function measure(...variants: Variant[]): Promise<Measurement[]> {
  const schedule = { turns: 2, turnMs: 1, warmUpMs: 1, initialWarmUpMs: 1 }
  const measurements: Measurement[] = []
  for await (const level of measureVariants(variants, [64], schedule)) measurements.push(...level)
  return measurements
}

it('runs the same number of turns for every variant and cluster size', async () => {
  const measurements = await measure(fakeVariant('a'), fakeVariant('b'))
  expect(
    measurements.map(({ name, workload, turns, bytesPerEntry }) => [
      name,
      workload.nodes,
      turns.length,
      bytesPerEntry,
    ]),
  ).toEqual([
    ['a', 3, 2, 7],
    ['a', 5, 2, 7],
    ['b', 3, 2, 7],
    ['b', 5, 2, 7],
  ])
})

it.each([
  ['loses an entry', 'total -= 1', /^b: expected 10 applied entries, got 9/],
  ['crashes', "throw new Error('no quorum')", /^b: worker exited unexpectedly[^]*no quorum/],
  ['logs to stdout', "console.log('warning')", /^b: response is not JSON: warning/],
])('fails with the variant name when a worker %s', async (_, fault, message) => {
  await expect(measure(fakeVariant('b', fault))).rejects.toThrow(message)
})

it('fails when the worker executable is missing', async () => {
  const command = { program: 'no-such-program', args: [] }
  await expect(measure({ name: 'c', throughput: command, allocation: command })).rejects.toThrow(
    /^c: worker exited.*\n.*ENOENT/,
  )
})
