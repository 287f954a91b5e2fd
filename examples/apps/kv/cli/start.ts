import { readFileSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { integerArg } from '../../../../tools/support/arguments.ts'
import { type Address, formatAddress, isLoopback, isWildcard, parseAddress } from '../address.ts'
import { noFaults } from '../server/faults/injector.ts'
import type { HttpServer } from '../server/http.ts'
import { Listener } from '../server/listener.ts'
import type { Service, ServiceOptions } from '../server/service.ts'
import { readToken, tokenVariable } from '../token.ts'
import { withHttpTransport } from './http-peers.ts'
import {
  addressArg,
  defaultBasePort,
  defaultCluster,
  faultsOption,
  leasesOption,
  listArg,
  membersArg,
  secretVariable,
  tokenFileOption,
  type TimingOptions,
  type TransportName,
  transportOption,
} from './options.ts'
import { CommandFailure, requestShutdown, shutdownRequested } from './program.ts'

interface StartOptions
  extends
    Pick<
      ServiceOptions,
      'name' | 'cluster' | 'members' | 'join' | 'listen' | 'advertise' | 'leases' | 'faults' | 'appVersion'
    >,
    Partial<TimingOptions> {
  readonly data: string
  readonly disposable?: boolean
  readonly learner?: true
  readonly voters?: number
  readonly transport: TransportName
  readonly http: Address
  readonly advertiseHttp?: Address
  readonly allowHost?: readonly string[]
  readonly snapshotEntries: number
  readonly snapshotRate: number
  readonly segmentMb: number
  readonly secretFile?: string
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly verbose?: true
  readonly exitWithParent?: true
}

export function addStartCommand(program: Command): Command {
  return program
    .command('start')
    .description('run one node; without --members and --join, a new node creates a cluster alone')
    .requiredOption('--name <name>', 'member name, unique in the cluster')
    .requiredOption('--data <directory>', 'directory for the log and snapshots')
    .option('--disposable', "accept --data on tmpfs or in a container's own layer, where it will be lost")
    .addOption(
      new Option(
        '--members <name=host:port,...>',
        'Raft addresses of the initial members, the same on all; other nodes join them',
      )
        .env('QUORATE_KV_MEMBERS')
        .argParser(membersArg),
    )
    .option('--join <host:port,...>', 'Raft addresses of running members to join', listArg)
    .option('--learner', 'never become a voter automatically')
    .option(
      '--voters <count>',
      'number of voters of a new cluster (default: 3, or all of a longer --members)',
      integerArg(1),
    )
    .addOption(transportOption)
    .option(
      '--listen <host:port>',
      'Raft bind address (default: --advertise); with --transport http, only for `quorate-raft`',
    )
    .option('--advertise <host:port>', 'Raft address to publish (default: from --members, or --listen)')
    .addOption(
      new Option('--http <host:port>', 'HTTP bind address')
        .argParser(addressArg)
        .default({ host: '127.0.0.1', port: defaultBasePort }, '127.0.0.1:8000'),
    )
    .option(
      '--advertise-http <host:port>',
      'HTTP address to publish (default: --http, with the Raft host instead of 0.0.0.0)',
      addressArg,
    )
    .option('--allow-host <name,...>', 'additional names to accept in the Host header', listArg)
    .addOption(tokenFileOption)
    .option('--cluster <name>', 'cluster name; peers with a different name are rejected', defaultCluster)
    .option('--heartbeat-ms <ms>', 'heartbeat interval (default: 100)', integerArg(1))
    .option('--election-ms <ms>', 'election timeout, the same on all nodes (default: 1000)', integerArg(1))
    .addOption(leasesOption)
    .option('--snapshot-entries <count>', 'entries between snapshots', integerArg(1), 10_000)
    .option('--snapshot-rate <MiB/s>', 'maximum rate of a snapshot transfer to a follower', integerArg(1), 32)
    .option('--segment-mb <MiB>', 'size of a WAL segment', integerArg(1, 1024), 64)
    .option(
      '--secret-file <file>',
      `file with the secret that authenticates the nodes (default: $${secretVariable})`,
    )
    .option('--tls-ca <file>', 'CA certificate for mutual TLS between nodes, instead of a secret (PEM)')
    .option('--tls-cert <file>', 'certificate of this node (PEM)')
    .option('--tls-key <file>', 'private key of this node (PEM)')
    .option(
      '--app-version <1|2>',
      'version 1 lacks deletion by prefix; use it to try an upgrade (default: 2)',
      integerArg(1, 2),
    )
    .addOption(faultsOption())
    .option('--verbose', 'also log elections, membership changes and snapshots')
    .option('--exit-with-parent', 'shut down when stdin closes')
    .action(start)
}

async function start(options: StartOptions): Promise<void> {
  const { name, http, allowHost = [] } = options
  // Load the server on demand, so that client commands start quickly.
  const { announce, startService } = await import('../server/service.ts')
  const { startHttpServer } = await import('../server/http.ts')
  if (options.exitWithParent) process.stdin.on('end', requestShutdown).resume()

  let service: Service | undefined
  let listener: Listener | undefined
  let server: HttpServer
  let advertiseHttp: Address
  // A join cannot be cancelled, and the log survives an abrupt exit.
  void shutdownRequested.then(() => service ?? process.exit())

  try {
    const serviceOptions = toServiceOptions(options)
    const token = readToken()
    if (token === undefined && !isLoopback(http.host)) {
      throw new Error(
        `the HTTP address ${formatAddress(http)} is not a loopback address, so the API needs a token. Set ${tokenVariable}, or pass --token-file`,
      )
    }
    if (options.faults && !isLoopback(http.host))
      throw new Error(`--faults requires a loopback HTTP address, got ${formatAddress(http)}`)
    advertiseHttp = advertisedHttpAddress(options)
    const overHttp =
      options.transport === 'http'
        ? withHttpTransport(serviceOptions, { http, advertiseHttp, token })
        : undefined
    listener = await Listener.open(http, overHttp?.transport)
    service = await startService(overHttp ?? serviceOptions)
    // The node can fail while the HTTP server is starting. That error is reported below.
    service.node.stopped.catch(requestShutdown)
    server = await startHttpServer(service, listener, [http.host, advertiseHttp.host, ...allowHost], token)
  } catch (error) {
    if (options.exitWithParent) process.stdin.destroy()
    await service?.node.stop()
    listener?.server.close().closeAllConnections()
    throw new Error(`node ${name} cannot start: ${describeError(error)}`, { cause: error })
  }

  console.log(`node ${name} listening on http://${formatAddress(advertiseHttp)}, data in ${options.data}`)
  void announce(service, formatAddress(advertiseHttp))

  await shutdownRequested
  if (options.exitWithParent) process.stdin.destroy()
  await server.drain()
  // Stopping a node requires its clock to run.
  service.injector?.update(noFaults)
  try {
    await Promise.all([service.node.stopped, service.node.stop()])
  } catch (error) {
    throw new CommandFailure(`node ${name} failed: ${describeError(error)}`, { cause: error })
  } finally {
    await server.close()
  }
  console.log(`node ${name} stopped`)
}

/** Returns the HTTP address that the node publishes. Throws if clients could not connect to it. */
function advertisedHttpAddress({
  name,
  http,
  advertiseHttp,
  advertise,
  members,
  listen,
}: StartOptions): Address {
  const raft = parseAddress(advertise ?? members?.[name] ?? listen ?? '')
  const address =
    advertiseHttp ?? (raft !== null && isWildcard(http.host) ? { ...http, host: raft.host } : http)
  if (isWildcard(address.host)) {
    throw new Error(
      `clients cannot connect to ${formatAddress(address)}; pass a host name or a specific IP address in --advertise-http`,
    )
  }
  return address
}

function toServiceOptions(options: StartOptions): ServiceOptions {
  const { name, cluster, listen, secretFile } = options
  // Not an argument, because other users of the host can read the command line.
  const secret = secretFile === undefined ? process.env[secretVariable] : readFileSync(secretFile, 'utf8')

  const { tlsCa: ca, tlsCert: cert, tlsKey: key } = options
  const tls = ca !== undefined && cert !== undefined && key !== undefined ? { ca, cert, key } : undefined
  if (tls === undefined && (ca ?? cert ?? key) !== undefined)
    throw new Error('--tls-ca, --tls-cert and --tls-key must be used together')

  return {
    name,
    cluster,
    members: options.members,
    join: options.join,
    advertise: options.advertise,
    listen,
    tls,
    secret,
    leases: options.leases,
    faults: options.faults,
    appVersion: options.appVersion,
    directory: options.data,
    disposable: options.disposable,
    role: options.learner ? 'learner' : 'voter',
    voterCount: options.voters,
    heartbeatIntervalMs: options.heartbeatMs,
    electionTimeoutMs: options.electionMs,
    snapshots: { everyEntries: options.snapshotEntries, maxRate: options.snapshotRate * 2 ** 20 },
    wal: { segmentSize: options.segmentMb * 2 ** 20 },
    logger: options.verbose ? console : undefined,
  }
}

function describeError(error: unknown): string {
  const { code, message, fix = '' } = error as NodeJS.ErrnoException & { fix?: string }
  if (code === 'ERR_TRANSPORT_INSECURE')
    return message.replace(fix, `Set ${secretVariable}, or pass --secret-file or the --tls options`)
  if (fix.includes('`disposable: true`')) return message.replace('`disposable: true`', '--disposable')
  if (code === 'ERR_JOIN' && /quorate handshake|not a quorate node/.test(message))
    return `${message}. If the cluster uses --transport http, this node must use it too`
  return code === undefined || message.includes(code) ? message : `${code}: ${message}`
}
