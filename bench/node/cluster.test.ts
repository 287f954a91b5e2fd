import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, it } from 'vitest'
import { type Command, parseObject } from '../worker.ts'
import { Cluster } from './cluster.ts'
import { withWorkspace } from './workspace.ts'

const load = { inFlight: 1, payloadBytes: 100 }

/** Describes a node whose status reflects one turn of 10 proposals, with the fields of `overrides` replaced. */
function fakeNode(overrides: object): Command {
  const source = `
    const status = { isLeader: false, commands: 10, bytes: 1000, hash: 7, cpuMicros: 1, ...${JSON.stringify(overrides)} }
    require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
      if (line === 'settings') return console.log(process.argv.at(-1))
      if (line !== 'status' && !status.isLeader) throw new Error('not the leader')
      console.log(JSON.stringify(line === 'status' ? status : { operations: 10, wallMicros: 5 }))
    })`
  return { program: process.execPath, args: ['-e', source] }
}

function runTurn(follower: object): Promise<unknown> {
  return withWorkspace((start) => {
    const nodes = [
      start(fakeNode(follower), { name: 'a' }),
      start(fakeNode({ isLeader: true }), { name: 'b' }),
    ]
    return new Cluster('fake', nodes, 0).run(load, 1)
  })
}

it('runs a turn on the leader', async () => {
  expect(await runTurn({})).toEqual({ operations: 10, wallMicros: 5 })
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
