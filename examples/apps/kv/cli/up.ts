import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Command } from 'commander'
import { integerArg } from '../../../arguments.ts'
import { formatAddress } from '../address.ts'
import {
  httpAddress,
  type LocalClusterOptions,
  nodeIds,
  nodeName,
  raftAddress,
  startArgs,
} from './local-node.ts'
import {
  basePortOption,
  defaultBasePort,
  defaultCluster,
  electionOption,
  faultsOption,
  heartbeatOption,
  leasesOption,
  transportOption,
} from './options.ts'
import { requestShutdown, shutdownRequested } from './program.ts'

const visualizerUrl = 'http://127.0.0.1:7117/'

export function addUpCommand(program: Command): void {
  program
    .command('up')
    .description('run a local cluster, one process per node, until Ctrl-C')
    .option('--nodes <count>', 'number of nodes', integerArg(1, 9), 5)
    .addOption(basePortOption(defaultBasePort))
    .option('--data <directory>', 'data directory (default: a new temporary directory)')
    .addOption(transportOption)
    // The defaults of `start`. With a shorter election timeout, any visible delay would prevent elections.
    .addOption(faultsOption().implies({ heartbeatMs: 100, electionMs: 1000 }))
    .addOption(heartbeatOption)
    .addOption(electionOption)
    .addOption(leasesOption)
    .action(up)
}

async function up(options: Omit<LocalClusterOptions, 'directory'> & { data?: string }): Promise<void> {
  const { nodes, port, data: directory = mkdtempSync(join(tmpdir(), 'quorate-kv-')) } = options
  const endpoints = nodeIds(nodes).map((id) => formatAddress(httpAddress(port, id)))
  console.log(
    `Starting ${nodes} ${nodes === 1 ? 'node' : 'nodes'} in ${directory}. Ctrl-C stops the cluster and keeps the data.`,
  )
  console.log(`Live view: npm run visualizer, then ${visualizerUrl}#live=${endpoints.join(',')}`)
  if (port !== defaultBasePort) console.log(`Pass --endpoints ${endpoints.join(',')} to other commands.`)
  const raft = nodeIds(nodes).map((id) => formatAddress(raftAddress(port, id)))
  console.log(
    `For the quorate-raft command: export QUORATE_CLUSTER=${defaultCluster} QUORATE_ENDPOINTS=${raft.join(',')}`,
  )

  const thisProgram = [...process.execArgv, process.argv[1] as string]
  const exitCodes = await Promise.all(
    nodeIds(nodes).map(async (id) => {
      const args = [...thisProgram, ...startArgs({ ...options, directory }, id)]
      // Detached, so that Ctrl-C reaches only the parent, which decides how to stop the nodes.
      const child = spawn(process.execPath, args, { detached: true })
      createInterface(child.stdout).on('line', console.log)
      createInterface(child.stderr).on('line', console.error)
      void shutdownRequested.then(() => child.kill('SIGTERM'))
      await once(child, 'close')
      const { exitCode, signalCode } = child
      if (exitCode !== 0)
        console.error(`node ${nodeName(id)} exited with ${signalCode ?? `code ${exitCode}`}`)
      // Stop the cluster if a node cannot start. If a node crashes later, the others keep running.
      if (exitCode === 2) requestShutdown()
      return exitCode
    }),
  )
  if (exitCodes.some((code) => code !== 0)) process.exitCode = exitCodes.includes(2) ? 2 : 1
}
