import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import { integerArg } from '../../../../tools/support/arguments.ts'
import { type Address, formatAddress } from '../address.ts'
import { fetchStatus } from '../client.ts'
import { readToken } from '../token.ts'
import { startDashboard } from './dashboard-process.ts'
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
import { requestShutdown, shutdownRequested, shutdownSignal } from './program.ts'
import { StartupOutput } from './startup-output.ts'
import { quoteArgument } from './text.ts'

const pollIntervalMs = 200
const statusTimeoutMs = 2000

interface UpOptions extends Omit<LocalClusterOptions, 'directory'> {
  readonly data?: string
}

interface NodeProcess {
  readonly name: string
  readonly http: Address
  readonly child: ChildProcess
}

export function addUpCommand(program: Command): void {
  program
    .command('up')
    .description('run a local cluster, one process per node, and its dashboard, until Ctrl-C')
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

async function up(options: UpOptions, command: Command): Promise<void> {
  const { nodes, port, data: directory = mkdtempSync(join(tmpdir(), 'quorate-kv-')) } = options
  const occupied = await findOccupiedAddress(options)
  const endpoints = nodeIds(nodes).map((id) => formatAddress(httpAddress(port, id)))
  console.log(
    `Starting ${nodes} ${nodes === 1 ? 'node' : 'nodes'} in ${directory}. Ctrl-C stops the cluster and keeps the data.`,
  )
  if (port !== defaultBasePort) console.log(`Pass --endpoints ${endpoints.join(',')} to other commands.`)

  const dashboard =
    readToken() === undefined
      ? startDashboard(port, endpoints)
      : Promise.resolve('There is no dashboard, because it cannot send the API token.')
  const output = new StartupOutput()
  const processes = nodeIds(nodes).map((id) => startNode({ ...options, directory }, id, output))
  const exited = Promise.all(processes.map(waitForExit)).finally(requestShutdown)

  // Repeat all arguments, because options such as `--nodes` must stay the same.
  const args = [...process.argv.slice(2), ...(options.data === undefined ? ['--data', directory] : [])]
  const resumeCommand = `npm run kv -- ${args.map(quoteArgument).join(' ')}`

  const isReady = await waitUntilReady(processes, output)
  if (isReady) {
    const { tokenFile } = command.optsWithGlobals<{ tokenFile?: string }>()
    console.log(`The cluster is ready. Its HTTP API is at http://${endpoints[0]}/.`)
    console.log('Try these commands in another terminal:')
    for (const line of clientCommands(options, tokenFile)) console.log(`  ${line}`)
    console.log(`To resume the cluster with its data after Ctrl-C, run:\n  ${resumeCommand}`)
    console.log(await dashboard)
  }

  const exitCodes = await exited
  if (isReady) console.log(`To resume the cluster with its data, run:\n  ${resumeCommand}`)
  if (occupied !== null && !isReady) {
    console.error(
      `${formatAddress(occupied)} is in use. The HTTP ports start at ${port}, and the Raft ports at ${raftAddress(port, 1).port}. To move both, pass another first HTTP port in --port.`,
    )
  }
  if (exitCodes.some((code) => code !== 0)) process.exitCode = exitCodes.includes(2) ? 2 : 1
}

/**
 * Returns the first address of the cluster on which another program listens. The nodes cannot be relied on to
 * report it, because a peer that dials that program may fail first, with another error.
 */
async function findOccupiedAddress({ nodes, port }: UpOptions): Promise<Address | null> {
  for (const address of nodeIds(nodes).flatMap((id) => [httpAddress(port, id), raftAddress(port, id)])) {
    const server = createServer((socket) => socket.destroy())
    try {
      await once(server.listen(address), 'listening')
      await once(server.close(), 'close')
    } catch (error) {
      // The node reports any other error.
      if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return address
    }
  }
  return null
}

/**
 * Returns commands that write a key, read it and show the status. They use flags, which work in every shell,
 * unlike `export`.
 */
function clientCommands({ nodes, port }: UpOptions, tokenFile: string | undefined): string[] {
  const endpointsOf = (addressOf: typeof httpAddress): string =>
    nodeIds(nodes)
      .map((id) => formatAddress(addressOf(port, id)))
      .join(',')
  const endpointsFlag = port === defaultBasePort ? '' : ` --endpoints ${endpointsOf(httpAddress)}`
  const tokenFlag = tokenFile === undefined ? '' : ` --token-file ${quoteArgument(tokenFile)}`
  return [
    `npm run -s kv -- put greeting hello${endpointsFlag}${tokenFlag}`,
    `npm run -s kv -- get greeting${endpointsFlag}${tokenFlag}`,
    // A fresh clone has no built `quorate-raft` command.
    `node --import tsx src/cli/main.ts status --cluster ${defaultCluster} --endpoints ${endpointsOf(raftAddress)}`,
  ]
}

function startNode(options: LocalClusterOptions, id: number, output: StartupOutput): NodeProcess {
  const name = nodeName(id)
  const args = [...process.execArgv, process.argv[1] as string, ...startArgs(options, id)]
  // Detached, so that Ctrl-C reaches only the parent, which decides how to stop the nodes.
  const child = spawn(process.execPath, args, { detached: true })
  createInterface(child.stdout).on('line', (line) => output.onStdout(line))
  createInterface(child.stderr).on('line', (line) => output.onStderr(name, line))

  // A node shuts down when its stdin closes. SIGTERM would kill it on Windows, and on any system while it is
  // still loading.
  void shutdownRequested.then(() => child.stdin.destroy())
  return { name, http: httpAddress(options.port, id), child }
}

/** Returns the exit code, or `null` if a signal has ended the node. */
async function waitForExit({ name, child }: NodeProcess): Promise<number | null> {
  await once(child, 'close')
  const { exitCode, signalCode } = child
  if (exitCode !== 0) console.error(`node ${name} exited with ${signalCode ?? `code ${exitCode}`}`)
  // Stop the cluster if a node cannot start. If a node crashes later, the others keep running.
  if (exitCode === 2) requestShutdown()
  return exitCode
}

/** Returns true once all nodes are ready, or false if the cluster shuts down before that. */
async function waitUntilReady(processes: readonly NodeProcess[], output: StartupOutput): Promise<boolean> {
  for (;;) {
    const problems = (await Promise.all(processes.map(findProblem))).filter((problem) => problem !== null)
    if (shutdownSignal.aborted) return false
    if (problems.length === 0) {
      output.onReady()
      return true
    }

    output.onNotReady(problems)
    await sleep(pollIntervalMs)
  }
}

/** Returns why a node is not ready, or `null` if it is ready. */
async function findProblem({ name, http, child }: NodeProcess): Promise<string | null> {
  if (child.exitCode !== null || child.signalCode !== null) return `node ${name} has exited`
  const status = await fetchStatus(http, statusTimeoutMs)
  // A node of another cluster may be using the port.
  if (status === null || status.pid !== child.pid)
    return `node ${name} does not report its status at ${formatAddress(http)}`
  return status.health === 'ready' ? null : `node ${name} is not ready: ${status.health}`
}
