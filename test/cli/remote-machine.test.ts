/** The requests through which the `quorate-raft` command reaches machines. */

import { defineMachine, map } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import type { Invocation, Values } from '../../src/cli/command.ts'
import { connect } from '../../src/cli/connect.ts'
import { findMachine, findMachines } from '../../src/cli/remote-machine.ts'
import { Terminal } from '../../src/cli/terminal.ts'
import { Member } from '../node/nodes.ts'

const machines = {
  flags: map<unknown>(),
  limits: map<unknown>(),
  other: defineMachine({ state: () => ({}), commands: {} }),
}

async function open(options: object = {}) {
  const member = await Member.create('a')
  const instance = await member.open({ stateMachine: undefined, machines, ...options } as never)
  const invoke = (values: Values = {}): Invocation => ({
    args: ['', ''],
    values: { endpoints: member.address, timeout: '30', ...values },
    terminal: new Terminal({ ...process, env: {} }, new AbortController().signal),
    confirm: () => Promise.resolve(),
  })
  return { member, instance, invoke }
}

test('finds machines by their kind, and needs a name to choose among several', async () => {
  const { invoke } = await open()
  expect((await findMachines(invoke(), 'map')).map(({ name }) => name)).toEqual(['flags', 'limits'])
  expect((await findMachine(invoke({ machine: 'limits' }), 'map')).name).toBe('limits')
  await expect(findMachine(invoke(), 'map')).rejects.toThrow('Pass --machine flags or limits')
  await expect(findMachine(invoke({ machine: 'other' }), 'map')).rejects.toThrow('No map() is named other')
  await expect(findMachine(invoke(), 'locks')).rejects.toThrow('has no locks()')
})

test('runs commands and queries with any value of the default codec, and logs the commands', async () => {
  const { member, invoke } = await open()
  const flags = await findMachine(invoke({ machine: 'flags' }), 'map')
  expect(await flags.command('set', 'k', new Set([1n]))).toBeUndefined()
  expect(await flags.query('get', 'k')).toEqual(new Set([1n]))
  expect(member.logs.warn.filter((line) => line.startsWith('admin request'))).toEqual([
    expect.stringContaining('commandMachine'),
  ])
})

test('refuses bad input before anything is proposed', async () => {
  const { member, instance, invoke } = await open({ machines: { flags: machines.flags } })
  // The leader's first command stores the initial values. An early query would propose a second one, at any
  // later time.
  await instance.waitForApplied(1)
  const start = await instance.barrier()
  // Revisions start from a time in milliseconds, multiplied by 1,000.
  const first = start - (start % 1000) + 1
  await instance.waitForApplied(first)
  const flags = await findMachine(invoke({ machine: 'flags' }), 'map')
  const { client } = await connect(invoke())
  const invalid = { code: 'ERR_INVALID_ARGUMENT' }
  await expect(flags.command('set', 1, 1)).rejects.toMatchObject(invalid)
  await expect(flags.command('constructor')).rejects.toMatchObject(invalid)
  for (const call of ['', '{}', '[]', '["none","set"]', 5 as never])
    await expect(client.call(member.address, { type: 'commandMachine', call })).rejects.toMatchObject(invalid)
  await flags.command('set', 'k', 1)
  expect(await instance.barrier()).toBe(first + 1)
})

test('a read-only member runs no command, even if it is sent as a query', async () => {
  const { invoke } = await open({ admin: 'read-only' })
  const flags = await findMachine(invoke({ machine: 'flags' }), 'map')
  await expect(flags.command('set', 'k', 1)).rejects.toThrow('read-only')
  await expect(flags.query('set', 'k', 1)).rejects.toThrow('the queries of flags are get, getEntry')
  expect(await flags.query('get', 'k')).toBeUndefined()
})
