import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import type { TcpTlsOptions } from 'quorate/tcp'
import { type Address, formatAddress } from '../address.ts'
import type { HttpServer } from '../server/http.ts'
import type { Service, ServiceOptions } from '../server/service.ts'
import {
  addressArg,
  defaultBasePort,
  electionOption,
  heartbeatOption,
  integerArg,
  nodeIdArg,
  peersArg,
  type TimingOptions,
} from './options.ts'
import { CommandFailure, requestShutdown, shutdownRequested, shutdownSignal } from './program.ts'

export interface StartOptions extends TimingOptions {
  readonly id: number
  readonly peers: ReadonlyMap<number, Address>
  readonly data: string
  readonly http?: Address
  readonly advertiseHttp?: Address
  readonly allowHost?: readonly string[]
  readonly join: boolean
  readonly cluster: string
  readonly listen?: Address
  readonly dial?: ReadonlyMap<number, Address>
  readonly snapshotEntries: number
  readonly snapshotRate: number
  readonly segmentMb: number
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly insecure: boolean
  readonly exitWithParent?: true
}

export function addStartCommand(program: Command): Command {
  return program
    .command('start')
    .description('run one node')
    .requiredOption('--id <id>', 'node ID; never reuse one after its data is lost', nodeIdArg)
    .requiredOption(
      '--peers <id=host:port,...>',
      'Raft addresses, including that of this node; the same on all initial voters',
      peersArg,
    )
    .requiredOption('--data <directory>', 'directory for the log and snapshots')
    .option('--http <host:port>', 'HTTP bind address (default: 127.0.0.1, port 8000 + ID)', addressArg)
    .option('--advertise-http <host:port>', 'HTTP address to publish (default: --http)', addressArg)
    .option('--allow-host <name,...>', 'additional names to accept in the Host header', (text) =>
      text.split(','),
    )
    .option('--join', 'wait to be added to an existing cluster instead of bootstrapping', false)
    .option('--cluster <name>', 'cluster name; peers with another name are rejected', 'kv')
    .option('--listen <host:port>', 'Raft bind address (default: from --peers)', addressArg)
    .option('--dial <id=host:port,...>', 'reach these peers through other addresses', peersArg)
    .addOption(heartbeatOption)
    .addOption(electionOption)
    .option('--snapshot-entries <count>', 'entries between snapshots', integerArg(1), 10_000)
    .option('--snapshot-rate <MiB/s>', 'maximum rate of a snapshot transfer to a follower', integerArg(1), 32)
    .option('--segment-mb <MiB>', 'size of a preallocated WAL segment', integerArg(1, 1024), 64)
    .option('--tls-ca <file>', 'CA certificate for mutual TLS between nodes (PEM)')
    .option('--tls-cert <file>', 'certificate of this node (PEM)')
    .option('--tls-key <file>', 'private key of this node (PEM)')
    .option('--insecure', 'allow Raft traffic without TLS on non-loopback addresses', false)
    .option('--exit-with-parent', 'shut down when stdin closes')
    .action(start)
}

async function start(options: StartOptions): Promise<void> {
  const {
    id,
    http = { host: '127.0.0.1', port: defaultBasePort + id },
    advertiseHttp = http,
    allowHost = [],
  } = options
  const serviceOptions = toServiceOptions(options)
  // Load the server on demand, so that client commands start quickly.
  const { announce, startService } = await import('../server/service.ts')
  const { startHttpServer } = await import('../server/http.ts')
  const { monitorConnectivity } = await import('../server/diagnostics.ts')

  let service: Service | undefined
  let server: HttpServer
  try {
    service = await startService(serviceOptions)
    // The node can fail while the HTTP server is starting. That error is reported below.
    service.node.stopped.catch(requestShutdown)
    server = await startHttpServer(service, http, [http.host, advertiseHttp.host, ...allowHost])
  } catch (error) {
    await service?.stop()
    throw new Error(`node ${id} cannot start: ${describeError(error)}`, { cause: error })
  }
  console.log(`node ${id} listening on http://${formatAddress(advertiseHttp)}, data in ${options.data}`)
  void announce(service, formatAddress(advertiseHttp), shutdownSignal)
  monitorConnectivity(service, shutdownSignal)
  if (options.exitWithParent) process.stdin.on('end', requestShutdown).resume()

  await shutdownRequested
  if (options.exitWithParent) process.stdin.destroy()
  server.drain()
  try {
    await Promise.all([service.node.stopped, service.stop()])
  } catch (error) {
    throw new CommandFailure(`node ${id} failed: ${describeError(error)}`, { cause: error })
  } finally {
    await server.close()
  }
  console.log(`node ${id} stopped`)
}

function toServiceOptions(options: StartOptions): ServiceOptions {
  const { id, peers, heartbeatMs, electionMs } = options
  if (!peers.has(id)) throw new Error(`--peers must include node ${id} itself`)
  if (electionMs < 3 * heartbeatMs) throw new Error('--election-ms must be at least 3 times --heartbeat-ms')
  return {
    ...options,
    directory: options.data,
    heartbeatIntervalMs: heartbeatMs,
    electionTimeoutMs: electionMs,
    maxSnapshotRate: options.snapshotRate * 2 ** 20,
    segmentSize: options.segmentMb * 2 ** 20,
    tls: readTlsFiles(options),
    logger: ({ level, message }) => {
      if (level !== 'debug') console.error(`[node ${id}] ${level}: ${message}`)
    },
  }
}

function readTlsFiles({ tlsCa, tlsCert, tlsKey }: StartOptions): TcpTlsOptions | undefined {
  if (tlsCa === undefined && tlsCert === undefined && tlsKey === undefined) return undefined
  if (tlsCa === undefined || tlsCert === undefined || tlsKey === undefined)
    throw new Error('--tls-ca, --tls-cert and --tls-key must be used together')
  return { ca: readFileSync(tlsCa), cert: readFileSync(tlsCert), key: readFileSync(tlsKey) }
}

function describeError(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  return code === undefined || message.includes(code) ? message : `${code}: ${message}`
}
