/** Finds the machines of a cluster by kind, such as `locks`, and calls their commands and queries. */

import { parseValue, stringifyValue } from '../common/encoding/codecs.ts'
import type { Client } from './client.ts'
import { connectionOptions, type Invocation, type OptionName } from './command.ts'
import { connect } from './connect.ts'
import { CommandError, usageError } from './errors.ts'

/** The options of a command that uses {@link findMachines}. */
export const machineOptions: readonly OptionName[] = ['machine', ...connectionOptions]

export interface RemoteMachine {
  readonly name: string
  query<Result>(method: string, ...args: unknown[]): Promise<Result>
  command<Result>(method: string, ...args: unknown[]): Promise<Result>
}

export async function machinesAt(client: Client, endpoint: string, kind: string): Promise<RemoteMachine[]> {
  const machines = await client.call(endpoint, { type: 'listMachines' })
  return machines
    .filter((machine) => machine.kind === kind)
    .map(({ name }) => {
      const caller =
        (type: 'queryMachine' | 'commandMachine') =>
        async <Result>(method: string, ...args: unknown[]): Promise<Result> => {
          const call = stringifyValue([name, method, ...args])
          return parseValue(await client.call(endpoint, { type, call })) as Result
        }
      return { name, query: caller('queryMachine'), command: caller('commandMachine') }
    })
}

/**
 * Returns the machines of one kind, or only the one that `--machine` names.
 * @throws CommandError if there is none
 */
export async function findMachines(invocation: Invocation, kind: string): Promise<RemoteMachine[]> {
  const { machine: wantedName } = invocation.values
  const { client, views } = await connect(invocation)
  const all = await machinesAt(client, views[0].endpoint, kind)
  const selected = all.filter(({ name }) => name === (wantedName ?? name))
  if (selected.length > 0) return selected
  throw new CommandError(
    'ERR_REFUSED',
    all.length === 0
      ? `The \`machines\` option of the members has no ${kind}()`
      : `No ${kind}() is named ${wantedName}. Pass --machine ${all.map(({ name }) => name).join(' or ')}`,
  )
}

/**
 * Like {@link findMachines}, for a command that changes one machine.
 * @throws CommandError if there are several
 */
export async function findMachine(invocation: Invocation, kind: string): Promise<RemoteMachine> {
  const machines = await findMachines(invocation, kind)
  if (machines.length === 1) return machines[0] as RemoteMachine
  const names = machines.map(({ name }) => name).join(' or ')
  throw usageError(`The members have more than one ${kind}(). Pass --machine ${names}`)
}
