import type { Command } from 'commander'
import { formatAddress } from '../address.ts'
import type { Membership } from '../api.ts'
import { jsonPost, type KvResponse, NodeClient, parseResponse } from '../client.ts'
import { discoverNodes, findLeader, formatStatusTable, formatSummary } from './cluster-status.ts'
import { clientCommand, type ClientOptions, send } from './request.ts'
import { formatTable } from './table.ts'

/** Adds `status`, `members`, `transfer` and `snapshot`. */
export function addClusterCommands(program: Command): void {
  clientCommand(program, 'status', { timeout: 2 })
    .description('show the status of every node; fails if there is no leader')
    .option('--json', 'print JSON')
    .action(printStatus)

  const members = program
    .command('members')
    .description('list, promote or remove members; a new node adds itself with start --join')
  const changeCommand = (name: string): Command =>
    clientCommand(members, name, { timeout: 30 }).argument('<name>', 'member name')

  clientCommand(members, 'list', { isDefault: true })
    .description('list the members')
    .action(async (options: ClientOptions) => {
      printMembers(await send(options, { method: 'GET', path: '/members' }))
    })

  changeCommand('promote')
    .description('promote a learner to voter')
    .action((name: string, options: ClientOptions) =>
      changeMembers(options, 'POST', `${encodeURIComponent(name)}/promote`),
    )

  changeCommand('remove')
    .description('remove a member; it can join again with an empty data directory')
    .action((name: string, options: ClientOptions) =>
      changeMembers(options, 'DELETE', encodeURIComponent(name)),
    )

  clientCommand(program, 'transfer')
    .description('transfer leadership')
    .argument('[name]', 'new leader (default: the first voter that is ready)')
    .action(async (to: string | undefined, options: ClientOptions) => {
      const response = await send(options, jsonPost('/transfer', { to }))
      console.log(`node ${parseResponse<{ leader: string }>(response, 'leader').leader} is leader`)
    })

  clientCommand(program, 'snapshot')
    .description('take a snapshot and compact the log on every node')
    .action(snapshotAll)
}

async function printStatus({ endpoints, timeout, json }: ClientOptions & { json?: true }): Promise<void> {
  const nodes = await discoverNodes(endpoints, timeout * 1000)
  if (json) {
    const rows = nodes.map(({ name, address, status }) => ({
      name,
      http: address && formatAddress(address),
      status,
    }))
    console.log(JSON.stringify(rows))
  } else console.log([formatSummary(nodes), '', ...formatStatusTable(nodes)].join('\n'))
  if (findLeader(nodes) === undefined) process.exitCode = 1
}

async function changeMembers(
  options: ClientOptions,
  method: 'POST' | 'DELETE',
  resource: string,
): Promise<void> {
  // Let the server time out first, because its error explains the cause.
  const path = `/members/${resource}?timeout=${options.timeout * 1000 - 500}`
  printMembers(await send(options, { method, path }))
}

function printMembers(response: KvResponse): void {
  const rows = parseResponse<Membership>(response, 'members').members.map(
    ({ name, id, role, leader, address, http }) => [
      name,
      leader ? 'leader' : role,
      address ?? 'unknown',
      http ?? 'unknown',
      id,
    ],
  )
  console.log(formatTable(['node', 'role', 'raft', 'http', 'id'], rows).join('\n'))
}

async function snapshotAll({ endpoints, timeout }: ClientOptions): Promise<void> {
  for (const { name, address, status } of await discoverNodes(endpoints, timeout * 1000)) {
    try {
      if (address === null || status === null) throw new Error('unreachable')
      const client = new NodeClient(address)
      const response = await client
        .request({ method: 'POST', path: '/snapshot' }, 60_000)
        .finally(() => client.close())
      const { index } = parseResponse<{ index: number | null }>(response, 'index')
      console.log(
        `node ${name}: snapshot ${index === null ? 'not needed, because nothing is applied' : `at index ${index}`}`,
      )
    } catch (error) {
      console.error(`node ${name}: ${(error as Error).message}`)
      process.exitCode = 1
    }
  }
}
