/** Creates the transports of a member, without starting them. */

import { OptionsError, redacted } from '../../base/errors.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import type { ClusterTransport } from '../../transport/cluster-transport.ts'
import { isAddress, isLoopback, parseAddress } from '../../transport/tcp/address.ts'
import { defaultCluster, type TcpOptions } from '../../transport/tcp/options.ts'
import { TcpTransport } from '../../transport/tcp/tcp-transport.ts'
import { TlsLoader } from '../../transport/tcp/tls-files.ts'
import { type DirectoryOptions, withAdvanced } from './directory.ts'
import { type Addresses, type NetworkOptions, parseAdminAddress, resolveAddresses } from './network.ts'
import { optionsOf } from './options.ts'
import { PortlessTransport } from './portless-transport.ts'
import type { MemberStore } from './store.ts'

interface Network {
  readonly transport: ClusterTransport
  /** The TCP transport, without any wrapper. It is absent if the option `transport` replaces TCP. */
  readonly tcp?: TcpTransport
  /** Serves clients and the `quorate-raft` command if `transport` replaces TCP. */
  readonly adminPort?: TcpTransport
  /** Whether the member listens on or advertises an address other than loopback. */
  readonly isRemote: boolean
  /** Reloads the TLS files when they change, until `signal` aborts. */
  readonly watchTls?: (signal: AbortSignal) => void
}

type Options = NetworkOptions & Pick<DirectoryOptions, 'name' | 'cluster'>

/** Creates the network of a member that reaches its peers over TCP, which the option `transport` may wrap. */
export async function tcpNetwork(options: Options, store: MemberStore, log: Log): Promise<Network> {
  const { name, cluster = defaultCluster, members, listen, advertise, secret, tls, transport: wrap } = options
  if (wrap !== undefined && typeof wrap !== 'function')
    throw new OptionsError('transport', 'a transport or a function', wrap)

  // Created before the first await, after which the caller may have changed `tls`.
  const tlsLoader = tls === undefined ? null : new TlsLoader(tls, cluster, name)

  const addresses = await resolveAddresses(name, options, await store.recordedPeers())
  const advertisedPort = addresses?.advertise?.port
  if (advertise === undefined && advertisedPort !== undefined && advertisedPort !== addresses?.listen.port) {
    const advice = 'pass `advertise` to confirm or change that address'
    log('warn', `listening on ${listen}, but peers dial ${members?.[name]} from \`members\`; ${advice}`)
  }

  const tcp = createTcp(options, addresses, await tlsLoader?.load(), log)
  // Credentials without any address suggest a missing environment variable. Each server would then silently
  // form a cluster of its own.
  if (addresses === null && (secret ?? tls) !== undefined) {
    const option = secret === undefined ? 'tls' : 'secret'
    const fix = `Pass \`members\` or \`listen\`. For a node that runs alone and opens no port, omit \`${option}\``
    throw new OptionsError(option, 'omitted on a node without any address', redacted, fix)
  }
  return {
    transport: wrap === undefined ? tcp : wrap(tcp),
    tcp,
    isRemote: [addresses?.listen, addresses?.advertise].some(isRemoteAddress),
    watchTls: (signal) => void tlsLoader?.watch((credentials) => tcp.setTls(credentials), log, signal),
  }
}

/** Creates the network of a member whose `transport` replaces TCP. `listen` adds a port beside it. */
export async function customNetwork(
  transport: ClusterTransport,
  options: Options,
  store: MemberStore,
  log: Log,
): Promise<Network> {
  // `tls` is refused even with `listen`, because that port would not learn of revoked certificates.
  const refused = options.listen === undefined ? optionsOf('tcp') : ['advertise', 'tls', 'permissions']
  const option = refused.find((name) => Reflect.get(options, name) !== undefined)
  if (option !== undefined) {
    const fix =
      'It applies only to TCP. To serve clients and the quorate-raft command, pass `listen` and `secret`'
    throw new OptionsError(option, 'omitted with `transport`', redacted, fix)
  }
  if (options.listen === undefined) return { transport, isRemote: hasRemoteAddress(options, transport) }

  // Called only for its error: as with TCP, the storage of another member is refused before the port's
  // options.
  await store.recordedPeers()
  const listen = parseAdminAddress(options.listen)
  const adminPort = createTcp(options, { listen }, undefined, log)
  return { transport, adminPort, isRemote: isRemoteAddress(listen) || hasRemoteAddress(options, transport) }
}

function createTcp(options: Options, addresses: Addresses | null, tls: TcpOptions['tls'], log: Log) {
  const { name, cluster = defaultCluster, secret, insecure, tcp = {} } = options
  const Transport = addresses === null ? PortlessTransport : TcpTransport
  return new Transport({
    // Nodes send snapshots in requests, so only a hostile peer would make the transport buffer a MsgSnap.
    maxSnapshotBytes: 0,
    ...withAdvanced('tcp', tcp, {
      ...(addresses ?? { listen: { port: 0 }, advertise: undefined }),
      cluster,
      name,
      secret,
      insecure,
      tls,
      onError: (error: Error, peer: number | null) => void log('warn', error.message, { err: error, peer }),
    }),
  })
}

function isRemoteAddress(address: TcpOptions['listen'] | undefined): boolean {
  return address?.host !== undefined && !isLoopback(address.host)
}

/**
 * Returns whether a transport that replaces TCP is used beyond loopback. Addresses in another form than
 * `host:port` are ignored. The peers' addresses count too, because the transport may know its own only once
 * it has started.
 */
function hasRemoteAddress({ members, join }: NetworkOptions, transport: ClusterTransport): boolean {
  return [transport.advertisedAddress, Object.values(members ?? {}), join]
    .flat()
    .map((text) => parseAddress(String(text)))
    .some((address) => isAddress(address, false) && isRemoteAddress(address))
}
