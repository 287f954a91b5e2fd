import type { Command } from 'commander'
import { type Address, formatAddress } from '../address.ts'
import type { Membership } from '../api.ts'
import { jsonPost, type KvRequest, type KvResponse, NodeClient, parseResponse } from '../client.ts'
import {
  discoverNodes,
  findLeader,
  formatStatusTable,
  formatSummary,
  reachableStatuses,
} from './cluster-status.ts'
import { addressArg, nodeIdArg } from './options.ts'
import { clientCommand, type ClientOptions, send } from './request.ts'
import { formatTable } from './table.ts'

/** Adds `status`, `members`, `transfer` and `snapshot`. */
export function addClusterCommands(program: Command): void {
  clientCommand(program, 'status', { timeout: 2 })
    .description('show the status of every node; fails if there is no leader')
    .option('--json', 'print JSON')
    .action(printStatus)

  const members = program.command('members').description('list or change the cluster members')
  const changeCommand = (name: string): Command =>
    clientCommand(members, name, { timeout: 30 }).argument('<id>', 'node ID', nodeIdArg)

  clientCommand(members, 'list', { isDefault: true })
    .description('list the members')
    .action(async (options: ClientOptions) => {
      printMembers(await send(options, { method: 'GET', path: '/members' }))
    })

  changeCommand('add')
    .description("add a node that was started with --join, or update a member's address")
    .argument('<host:port>', 'Raft address', addressArg)
    .option('--learner', 'add the node as a non-voting member')
    .action((id: number, address: Address, options: ClientOptions & { learner?: true }) => {
      const body = { id, address: formatAddress(address), as: options.learner ? 'learner' : 'voter' }
      return changeMembers(options, jsonPost('/members', body))
    })

  changeCommand('promote')
    .description('promote a learner to voter')
    .action((id: number, options: ClientOptions) =>
      changeMembers(options, jsonPost('/members', { promote: id })),
    )

  changeCommand('remove')
    .description('remove a member; its ID cannot be used again')
    .action((id: number, options: ClientOptions) =>
      changeMembers(options, { method: 'DELETE', path: `/members/${id}` }),
    )

  clientCommand(program, 'transfer')
    .description('transfer leadership')
    .argument('[id]', 'new leader (default: the first voter that is ready)', nodeIdArg)
    .action(async (id: number | undefined, options: ClientOptions) => {
      const response = await send(options, jsonPost('/transfer', { to: id }))
      console.log(`node ${parseResponse<{ leader: number }>(response, 'leader').leader} is leader`)
    })

  clientCommand(program, 'snapshot')
    .description('take a snapshot and compact the log on every node')
    .action(snapshotAll)
}

async function printStatus({ at, timeout, json }: ClientOptions & { json?: true }): Promise<void> {
  const nodes = await discoverNodes(at, timeout * 1000)
  if (json) {
    const rows = nodes.map(({ id, address, status }) => ({
      id,
      http: address && formatAddress(address),
      status,
    }))
    console.log(JSON.stringify(rows))
  } else {
    console.log([formatSummary(nodes), '', ...formatStatusTable(nodes)].join('\n'))
    for (const { id, mismatch } of reachableStatuses(nodes))
      if (mismatch !== null) console.log(`Cluster mismatch on node ${id}: ${mismatch}`)
  }
  if (findLeader(nodes) === undefined) process.exitCode = 1
}

async function changeMembers(options: ClientOptions, request: KvRequest): Promise<void> {
  // Let the server time out first, because its error explains the cause.
  const path = `${request.path}?timeout=${options.timeout * 1000 - 500}`
  printMembers(await send(options, { ...request, path }))
}

function printMembers(response: KvResponse): void {
  const { members, joint, changed, warning } = parseResponse<Membership>(response, 'members')
  const rows = members.map(({ id, role, leader, address, http }) => [
    id,
    leader ? 'leader' : role,
    address ?? 'unknown',
    http ?? 'unknown',
  ])
  console.log(formatTable(['node', 'role', 'raft', 'http'], rows).join('\n'))
  if (joint) console.log('The cluster is in a joint configuration.')
  if (changed === false) console.log('The configuration is unchanged.')
  if (warning !== undefined) console.error(warning)
}

async function snapshotAll({ at, timeout }: ClientOptions): Promise<void> {
  for (const { id, address, status } of await discoverNodes(at, timeout * 1000)) {
    try {
      if (address === null || status === null) throw new Error('unreachable')
      const client = new NodeClient(address)
      const response = await client
        .request({ method: 'POST', path: '/snapshot' }, 60_000)
        .finally(() => client.close())
      const { index } = parseResponse<{ index: number | null }>(response, 'index')
      console.log(
        `node ${id}: snapshot ${index === null ? 'not needed, because nothing is applied' : `at index ${index}`}`,
      )
    } catch (error) {
      console.error(`node ${id}: ${(error as Error).message}`)
      process.exitCode = 1
    }
  }
}
