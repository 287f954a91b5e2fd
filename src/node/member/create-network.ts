/** Creates the transports of a member, without starting them. */

import { OptionsError, redacted } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import type { Log } from '../../common/diagnostics/logger.ts'
import type { ClusterTransport } from '../../transport/cluster-transport.ts'
import { defaultCluster } from '../../transport/tcp/options.ts'
import { TcpTransport } from '../../transport/tcp/tcp-transport.ts'
import { TlsLoader } from '../../transport/tcp/tls-files.ts'
import { type DirectoryOptions, withAdvanced } from './directory.ts'
import { hasRemoteAddress, isRemoteAddress, type NetworkOptions, resolveAddresses } from './network.ts'
import { optionsOf } from './options.ts'
import { PortlessTransport } from './portless-transport.ts'
import type { MemberStore } from './store.ts'

const tcpOnlyFix =
  'It applies only to TCP. To serve clients and the quorate-raft command, pass `listen` and `secret`'

interface Network {
  readonly transport: ClusterTransport
  /** The TCP transport that `transport` is or wraps, unless `transport` replaces TCP. */
  readonly tcp?: TcpTransport
  /** Serves clients and the `quorate-raft` command if `transport` replaces TCP. */
  readonly adminPort?: TcpTransport
  /** Whether the member listens on or advertises an address other than loopback. */
  readonly isRemote: boolean
  /** Reloads the TLS files when they change, until `signal` aborts. */
  readonly watchTls?: (signal: AbortSignal) => void
}

export async function createNetwork(
  options: NetworkOptions & Pick<DirectoryOptions, 'name' | 'cluster'>,
  store: Pick<MemberStore, 'recordedPeers'>,
  log: Log,
  attachServices: (transport: TcpTransport) => void,
): Promise<Network> {
  const { name, cluster = defaultCluster } = options
  const { members, listen, advertise, secret, tls, insecure, tcp = {}, transport: custom } = options
  const isReplaced = custom !== undefined && typeof custom !== 'function'
  if (isReplaced) {
    if (!isObject(custom)) throw new OptionsError('transport', 'a transport or a function', custom)
    // A port beside that transport would not learn which certificates the cluster has revoked.
    for (const option of listen === undefined
      ? optionsOf('tcp')
      : (['advertise', 'tls', 'permissions'] as const))
      if (Reflect.get(options, option) !== undefined)
        throw new OptionsError(option, 'omitted with `transport`', redacted, tcpOnlyFix)
    if (listen === undefined) return { transport: custom, isRemote: hasRemoteAddress(options, custom) }
  }

  // Created before the first await, after which the caller may have changed `tls`.
  const tlsLoader = tls === undefined ? null : new TlsLoader(tls, cluster, name)

  const addresses = await resolveAddresses(name, options, await store.recordedPeers())
  const advertisedPort = addresses?.advertise?.port
  if (advertise === undefined && advertisedPort !== undefined && advertisedPort !== addresses?.listen.port) {
    log(
      'warn',
      `listening on ${listen}, but peers dial ${members?.[name]} from \`members\`; pass \`advertise\` to confirm or change that address`,
    )
  }

  const Transport = addresses === null ? PortlessTransport : TcpTransport
  const transport = new Transport({
    // Nodes send snapshots in requests, so only a hostile peer would make the transport buffer a MsgSnap.
    maxSnapshotBytes: 0,
    ...withAdvanced('tcp', tcp, {
      ...(addresses ?? { listen: { port: 0 }, advertise: undefined }),
      cluster,
      name,
      secret,
      insecure,
      tls: await tlsLoader?.load(),
      onError: (error: Error, peer: number | null) => void log('warn', error.message, { err: error, peer }),
    }),
  })
  // The addresses may have come from a missing environment variable, so that each server would run alone.
  if (addresses === null && (secret ?? tls) !== undefined) {
    const option = secret === undefined ? 'tls' : 'secret'
    const fix = `Pass \`members\` or \`listen\`. For a node that runs alone and opens no port, omit \`${option}\``
    throw new OptionsError(option, 'omitted on a node without any address', redacted, fix)
  }
  attachServices(transport)

  const isRemote = [addresses?.listen, addresses?.advertise].some(isRemoteAddress)
  if (isReplaced)
    return {
      transport: custom,
      adminPort: transport,
      isRemote: isRemote || hasRemoteAddress(options, custom),
    }
  return {
    transport: custom === undefined ? transport : custom(transport),
    tcp: transport,
    isRemote,
    watchTls: (signal) => void tlsLoader?.watch((credentials) => transport.setTls(credentials), log, signal),
  }
}
