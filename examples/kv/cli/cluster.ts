import type { Command } from 'commander'
import { formatAddress } from '../address.ts'
import type { Membership } from '../api.ts'
import { jsonPost, type KvResponse, parseResponse } from '../client.ts'
import {
  discoverNodes,
  findForeignNodes,
  findLeader,
  findQuorumLoss,
  formatStatusTable,
  formatSummary,
} from './cluster-status.ts'
import { checkQuorum, clientCommand, type ClientOptions, send } from './request.ts'
import { formatTable } from './table.ts'

/** Adds `status`, `member` and `transfer`. */
export function addClusterCommands(program: Command): void {
  clientCommand(program, 'status', 2)
    .summary('show the status of every node')
    .description(
      'show the status of every node; fails if there is no leader, or a node belongs to another cluster',
    )
    .option('--json', 'print JSON')
    .action(printStatus)

  const member = program
    .command('member')
    .summary('list, promote or remove members')
    .description('List, promote or remove members. A new node adds itself with: start --join')
  const changeCommand = (name: string): Command =>
    clientCommand(member, name, 30).argument('<member>', 'name or ID')

  clientCommand(member, 'list')
    .description('list the members')
    .action(async (options: ClientOptions) => {
      const members = printMembers(await send(options, { method: 'GET', path: '/members' }))
      if (!members.some(({ leader }) => leader)) await checkQuorum(options.endpoints)
    })

  member
    .command('add [arguments...]', { hidden: true })
    .allowUnknownOption()
    .action(() => {
      throw new Error(
        'A new node adds itself. Run: kv start --name NAME --data DIR --listen HOST:PORT --http HOST:PORT --join RAFT_ADDRESS_OF_A_MEMBER',
      )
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
    .argument('[member]', 'name or ID of the new leader (default: the first voter that is ready)')
    .action(async (to: string | undefined, options: ClientOptions) => {
      const response = await send(options, jsonPost('/transfer', { to }))
      console.log(`node ${parseResponse<{ leader: string }>(response, 'leader').leader} is leader`)
    })
}

async function printStatus({ endpoints, timeout, json }: ClientOptions & { json?: true }): Promise<void> {
  const nodes = await discoverNodes(endpoints, timeout * 1000)
  const hasFailed = findLeader(nodes) === undefined || findForeignNodes(nodes).length > 0
  if (json) {
    const rows = nodes.map(({ name, address, status }) => ({
      name,
      http: address && formatAddress(address),
      status,
    }))
    console.log(JSON.stringify(rows))
    if (hasFailed || findQuorumLoss(nodes) !== null) console.error(formatSummary(nodes))
  } else console.log([formatSummary(nodes), '', ...formatStatusTable(nodes)].join('\n'))
  if (hasFailed) process.exitCode = 1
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

function printMembers(response: KvResponse): Membership['members'] {
  const { members } = parseResponse<Membership>(response, 'members')
  const rows = members.map(({ name, id, role, leader, address, http }) => [
    name,
    leader ? 'leader' : role,
    address ?? 'unknown',
    http ?? 'unknown',
    id,
  ])
  console.log(formatTable(['node', 'role', 'raft', 'http', 'id'], rows).join('\n'))
  return members
}
