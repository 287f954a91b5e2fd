import type { Command } from 'commander'
import { formatAddress } from '../address.ts'
import { discoverNodes, findLeader, formatStatusTable, formatSummary } from './cluster-status.ts'
import { clientCommand, type ClientOptions } from './request.ts'

export function addStatusCommand(program: Command): void {
  clientCommand(program, 'status', 2)
    .summary('show the status of every node')
    .description(
      'show the status of every node; fails if there is no leader. For a diagnosis, run `quorate-raft status`',
    )
    .option('--json', 'print JSON')
    .action(printStatus)
}

async function printStatus({ endpoints, timeout, json }: ClientOptions & { json?: true }): Promise<void> {
  const nodes = await discoverNodes(endpoints, timeout * 1000)
  const hasLeader = findLeader(nodes) !== undefined
  if (json) {
    const rows = nodes.map(({ name, address, status }) => ({
      name,
      http: address && formatAddress(address),
      status,
    }))
    console.log(JSON.stringify(rows))
    if (!hasLeader) console.error(formatSummary(nodes))
  } else console.log([formatSummary(nodes), '', ...formatStatusTable(nodes)].join('\n'))
  if (!hasLeader) process.exitCode = 1
}
