import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, it } from 'vitest'
import { type Command, parseObject } from '../worker.ts'
import { Cluster } from './cluster.ts'
import { withWorkspace } from './workspace.ts'

const load = { inFlight: 1, payloadBytes: 100 }

/**
 * Describes a node whose status reflects one turn of 10 proposals, with the fields of `overrides` replaced. A turn takes
 * as many microseconds as it has proposals in flight.
 */
function fakeNode(overrides: object): Command {
  const source = `
    const status = { leaders: 0, commands: 10, bytes: 1000, hash: 7, cpuMicros: 1, ...${JSON.stringify(overrides)} }
    const { operations = 10, failures = 0 } = status
    require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
      if (line === 'settings') return console.log(process.argv.at(-1))
      if (line === 'status') return console.log(JSON.stringify(status))
      if (status.leaders === 0) throw new Error('not the leader')
      console.log(JSON.stringify({ operations, failures, firstError: 'refused', wallMicros: Number(line.split(' ')[2]) }))
    })`
  return { program: process.execPath, args: ['-e', source] }
}

function withCluster<T>(groups: number, nodes: object[], use: (cluster: Cluster) => Promise<T>): Promise<T> {
  return withWorkspace((start) => {
    const workers = nodes.map((overrides, i) => start(fakeNode(overrides), { name: String(i) }))
    return use(new Cluster('fake', workers, groups, 0))
  })
}

function runTurn(follower: object, leader: object = {}): Promise<unknown> {
  return withCluster(1, [follower, { leaders: 1, ...leader }], (cluster) => cluster.run(load, 1))
}

/** Runs a turn of 10 acknowledged proposals and one failed proposal on two hosts that apply `commands`. */
function runGroups(commands: number): Promise<unknown> {
  const state = { commands, bytes: commands * 100 }
  const hosts = [
    { ...state, leaders: 3, operations: 6 },
    { ...state, leaders: 1, operations: 4, failures: 1 },
  ]
  return withCluster(4, hosts, (cluster) => cluster.run({ inFlight: 40, payloadBytes: 100 }, 1))
}

it('runs a turn on the leader', async () => {
  expect(await runTurn({})).toMatchObject({ operations: 10, wallMicros: 1 })
})

it('fails if an operation fails in a cluster with one group', async () => {
  await expect(runTurn({}, { failures: 2 })).rejects.toThrow('fake: 2 operations failed: refused')
})

it.each([10, 11])('divides the load by leaders, and accepts %i applied commands', async (commands) => {
  expect(await runGroups(commands)).toMatchObject({ operations: 10, failures: 1, wallMicros: 30 })
})

it.each([9, 12])('fails if the groups apply %i commands for 10 or 11 proposals', async (commands) => {
  await expect(runGroups(commands)).rejects.toThrow('fake: timed out waiting for identical states')
})

it.each([
  ['loses a command', { commands: 9 }],
  ['truncates a command', { bytes: 999 }],
  ['applies different commands', { hash: 8 }],
])('fails if a follower %s', async (_, follower) => {
  await expect(runTurn(follower)).rejects.toThrow('fake: timed out waiting for identical states')
})

it('kills the nodes and removes their files after a failure', async () => {
  let root = ''
  let requestStatus = (): Promise<unknown> => Promise.resolve()
  const measurement = withWorkspace(async (start) => {
    const node = start(fakeNode({}), { name: 'a' })
    requestStatus = () => node.request('status', parseObject)
    root = dirname((await node.request('settings', parseObject))['directory'] as string)
    expect(existsSync(root)).toBe(true)
    throw new Error('measurement failed')
  })
  await expect(measurement).rejects.toThrow('measurement failed')
  expect(existsSync(root)).toBe(false)
  await expect(requestStatus()).rejects.toThrow('a: worker exited')
})
