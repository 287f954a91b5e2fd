/** The requests through which the `quorate` command reaches machines. */

import { defineMachine, map } from 'quorate/machines'
import { expect, test } from 'vitest'
import type { Invocation, Values } from '../../src/cli/command.ts'
import { findMachine, findMachines, findReplica } from '../../src/cli/remote-machine.ts'
import { Terminal } from '../../src/cli/terminal.ts'
import { type Host, Member, type Node } from '../server/nodes.ts'

const machines = {
  flags: map<unknown>(),
  limits: map<unknown>(),
  other: defineMachine({ state: () => ({}), commands: {} }),
}

async function open(options: object = {}, method: 'open' | 'openHost' = 'open') {
  const member = await Member.create('a')
  const instance = await member[method]({ stateMachine: undefined, machines, ...options } as never)
  const invoke = (values: Values = {}): Invocation => ({
    args: ['', ''],
    values: { endpoints: member.address, timeout: '30', ...values },
    terminal: new Terminal({ ...process, env: {} }, new AbortController().signal),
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
  const { instance, invoke } = await open()
  const flags = await findMachine(invoke({ machine: 'flags' }), 'map')
  const { client, endpoint } = await findReplica(invoke())
  await flags.query('get', 'k')
  const lastIndex = () => (instance as Node).status().lastIndex
  const before = lastIndex()
  expect(before).toBeGreaterThan(0)
  const invalid = { code: 'ERR_INVALID_ARGUMENT' }
  await expect(flags.command('set', 1, 1)).rejects.toMatchObject(invalid)
  await expect(flags.command('constructor')).rejects.toMatchObject(invalid)
  for (const call of ['', '{}', '[]', '["none","set"]', 5 as never])
    await expect(client.call(endpoint, { type: 'commandMachine', call })).rejects.toMatchObject(invalid)
  expect(lastIndex()).toBe(before)
})

test('a read-only member runs no command, even if it is sent as a query', async () => {
  const { invoke } = await open({ admin: 'read-only' })
  const flags = await findMachine(invoke({ machine: 'flags' }), 'map')
  await expect(flags.command('set', 'k', 1)).rejects.toThrow('read-only')
  await expect(flags.query('set', 'k', 1)).rejects.toThrow('the queries of flags are get, list')
  expect(await flags.query('get', 'k')).toBeUndefined()
})

test('on hosts, reaches the machines of the group that --group names', async () => {
  const { instance, invoke } = await open({}, 'openHost')
  for (const name of ['g', 'h']) await (instance as Host).createGroup(name)
  await expect(findMachines(invoke(), 'map')).rejects.toThrow('Pass --group')
  const flagsOf = (group: string) => findMachine(invoke({ machine: 'flags', group }), 'map')
  await (await flagsOf('g')).command('set', 'k', 1)
  expect(await (await flagsOf('g')).query('get', 'k')).toBe(1)
  expect(await (await flagsOf('h')).query('get', 'k')).toBeUndefined()
})
