/** Derives the options of the TCP transport from the addresses of a member and its peers. */

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { isIP } from 'node:net'
import { OptionsError } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import type { ClusterTransport } from '../../transport/cluster-transport.ts'
import {
  insecureError,
  isAddress,
  isLoopback,
  isWildcard,
  lookupAll,
  parseAddress,
  type PeerAddress,
} from '../../transport/tcp/address.ts'
import type { TcpOptions } from '../../transport/tcp/options.ts'
import type { TlsFiles } from '../../transport/tcp/tls-files.ts'
import type { ClientPermissions } from '../clients/permission-table.ts'

/**
 * How a member reaches its peers. Addresses have the form `host:port`, such as `app-0.app:7100` or
 * `[::1]:7100`.
 */
export interface NetworkOptions {
  /**
   * The address to listen on. Use `0.0.0.0:7100` for all interfaces. A node without any address opens no
   * port, so neither clients nor the `quorate-raft` command can reach it.
   * @defaultValue the advertised address, or for a host name, its port on all interfaces
   *
   * @remarks
   * If the advertised address has a host name other than `localhost`, the default is the advertised port on
   * all interfaces, with IPv4 and IPv6. That rule does not apply with `insecure`. A node without any address
   * refuses `secret` and `tls`.
   */
  readonly listen?: string | undefined
  /**
   * The address at which the other members reach this member. A member that listens on all interfaces needs
   * this option unless it has `members` or `join`. If the address has changed since the previous start, the
   * member updates its address in the cluster.
   * @defaultValue `members[name]`, or else the address of `listen`
   *
   * @remarks
   * If `listen` stands for all interfaces, the default is the IP address from which this server reaches its
   * peers. The first peer with a route decides the address. The member skips a peer that has the member's own
   * port and whose name resolves to a loopback address, because that peer is the member itself. It does not
   * skip `localhost`, and skips no peer if all peers resolve to loopback addresses. A member that finds no
   * route to any peer at a restart refuses to start, instead of guessing.
   */
  readonly advertise?: string | undefined
  /**
   * The initial members of a new cluster, as addresses by name. Pass the same value to all initial members,
   * at every start. The cluster forms once all initial members are running. A node that is not listed, or has
   * lost its directory, joins through these addresses. Must not be empty.
   */
  readonly members?: Readonly<Record<string, string>> | undefined
  /**
   * Addresses of running members, of which one must be reachable at the first start. A DNS name stands for
   * all its addresses. Must not be empty.
   *
   * A node is standalone if it has no `join`, and `members` is omitted or lists only the node itself. It
   * bootstraps a cluster of one, which accepts no other member until the node is restarted with peers.
   */
  readonly join?: readonly string[] | undefined
  /**
   * A random string of at least 16 characters that all members share. The secret authenticates and encrypts
   * the members' connections. Non-loopback addresses require this option, `tls` or `insecure`.
   *
   * With a list of up to four secrets, two members can connect if they have any secret in common. To change
   * the secret, do one rolling restart with `[oldSecret, newSecret]`, and then another with `newSecret`.
   */
  readonly secret?: string | readonly string[] | undefined
  /** The files for mutual TLS, as an alternative to `secret`. The files are reloaded when they change. */
  readonly tls?: TlsFiles | undefined
  /**
   * Limits each client to reading or writing certain machines, by the name in its certificate. The option
   * requires `tls`. Each member enforces its own option, so nothing is protected until all members have it.
   * @defaultValue every client may read and write every machine
   *
   * @remarks
   * A client that is not listed cannot connect to this member, and any other access fails with
   * `ERR_PERMISSION_DENIED`. Members and operators are not affected.
   *
   * The option may name only the machines of this member, and no client whose name has a colon.
   */
  readonly permissions?: ClientPermissions | undefined
  /**
   * Allows plaintext on non-loopback addresses. Any host that can reach the port can then read and write the
   * log.
   * @defaultValue false
   */
  readonly insecure?: boolean | undefined
  /**
   * Whether the `quorate-raft` command may operate the cluster through this member's port, with the same
   * `secret` or a certificate from the same CA. With `'read-only'`, the command can only show the cluster and
   * its data, and take backups.
   *
   * To restrict the command, pass the option to all members. It does not restrict clients or members, so
   * anyone with the `secret` or a member's certificate can still change the data.
   * @defaultValue true
   */
  readonly admin?: boolean | 'read-only' | undefined
  /** Advanced options of the TCP transport. */
  readonly tcp?:
    | Omit<
        TcpOptions,
        'cluster' | 'name' | 'listen' | 'advertise' | 'peers' | 'secret' | 'tls' | 'insecure' | 'onError'
      >
    | undefined
  /**
   * A transport to use instead of TCP, or a function that wraps the TCP transport, for example to delay
   * messages.
   *
   * A replacement defines the form of the addresses in `members` and `join`. The replacement must
   * authenticate peers and reject other clusters itself. Its `stop` method may be called before `start`, and
   * more than once.
   *
   * With a replacement, `listen` opens a port only for clients and the `quorate-raft` command, to which
   * `secret`, `insecure`, `admin` and `tcp` apply. The members do not know those ports of each other, so give
   * clients and the command all of them as endpoints. `advertise`, `tls` and `permissions` must be omitted,
   * because revocations would not reach that port.
   */
  readonly transport?: ClusterTransport | ((tcp: ClusterTransport) => ClusterTransport) | undefined
}

export type Addresses = Pick<TcpOptions, 'listen' | 'advertise'>

/** An address, with the option that it came from. */
interface Setting extends PeerAddress {
  readonly option: string
  readonly text: unknown
}

/**
 * Returns `null` if the options have no address.
 * @param recordedPeers - the addresses of the other members at the previous start, or `null` for a new member
 * @throws OptionsError if an address is invalid, or peers could not reach this node
 * @throws TransportError (`ERR_TRANSPORT_INSECURE`) if a non-loopback address is used without authentication
 */
export async function resolveAddresses(
  name: string,
  options: NetworkOptions,
  recordedPeers: readonly string[] | null,
): Promise<Addresses | null> {
  const peers = parsePeers(options)
  const givenAdvertise =
    options.advertise === undefined
      ? peers.find(({ option }) => option === `members.${name}`)
      : parseReachable('advertise', options.advertise)
  const listen = options.listen === undefined ? givenAdvertise : parse('listen', options.listen, true)
  if (listen === undefined) {
    if (peers.length === 0) return null
    const listed = Object.keys(options.members ?? {}).find((one) => one.toLowerCase() === name.toLowerCase())
    if (listed !== undefined) {
      const fix = `Names are case-sensitive, and \`members\` lists ${listed}. Use one spelling in both options`
      throw new OptionsError('name', 'listed in `members`', name, fix)
    }
    const fix = `Pass the address at which the members can reach node ${name}`
    throw new OptionsError('listen', 'set on a node that joins a cluster', undefined, fix)
  }

  // Without an advertised address, peers dial `listen`, which they cannot do if it is a wildcard.
  const needsAdvertise = givenAdvertise === undefined && isWildcard(listen.host)
  const advertise = needsAdvertise
    ? await deriveAdvertise(name, listen, peers, recordedPeers)
    : givenAdvertise

  const remote = [listen, advertise, ...peers].find(
    (setting) => setting !== undefined && !isLoopback(setting.host),
  )
  if (remote !== undefined) {
    assertAuthenticated(options, remote)
    if (advertise === undefined && isLoopback(listen.host)) await assertPeerIsLocal(remote, listen)
  }

  return { listen: addressToBind(options, listen), advertise: advertise && bare(advertise) }
}

/** Parses the address of the port for clients and the command. It is not published, so port 0 is refused. */
export function parseAdminAddress(listen: string): PeerAddress {
  return bare(parse('listen', listen, false))
}

/** Returns the addresses in `members` and `join`, which may include the address of this node. */
function parsePeers({ members = {}, join = [] }: NetworkOptions): Setting[] {
  if (!isObject(members) || Array.isArray(members))
    throw new OptionsError('members', 'an object of addresses by name', members)
  if (!Array.isArray(join)) throw new OptionsError('join', 'an array of addresses', join)

  return [
    ...Object.entries(members).map(([member, address]) => parseReachable(`members.${member}`, address)),
    ...join.map((address, index) => parseReachable(`join[${index}]`, address)),
  ]
}

/**
 * Returns `listen` with its wildcard replaced by the IP address from which this server reaches its peers.
 * @throws OptionsError if there is no such address, or the port is not fixed
 */
async function deriveAdvertise(
  name: string,
  listen: Setting,
  peers: readonly Setting[],
  recordedPeers: readonly string[] | null,
): Promise<Setting> {
  if (listen.port !== 0 && peers.length > 0) {
    const known = [...peers, ...(recordedPeers ?? []).map(parseAddress)]
    const resolved = await Promise.all(known.map(({ host }) => lookupAll(host).catch(() => [])))
    // The peers' names may not resolve until the first node is up. A new member then guesses the default
    // route, by routing to addresses that are reserved for documentation (RFC 5737, RFC 3849). A restarted
    // member must not guess, because that could replace an address that has worked.
    const guesses = recordedPeers === null ? ['192.0.2.1', '2001:db8::1'] : []
    // The list may include this node, under a host name that resolves to loopback here. That entry is
    // skipped, because it would yield a loopback address. A literal loopback address is kept, because it
    // shows a cluster on one server.
    const others = resolved.filter((hosts, i) => {
      const { host, port } = known[i] as PeerAddress
      const isThisNode = port === listen.port && !isLoopback(host) && hosts.some(isLoopback)
      return !isThisNode
    })
    const isOneServer = resolved.every((hosts) => hosts.some(isLoopback))
    const targets = (isOneServer ? resolved : others).flat()
    const host = await sourceAddress(listen.host, [...targets, ...guesses])
    if (host !== null) return { ...listen, host }
  }

  const expected = `set, because \`listen\` is ${String(listen.text)} and peers cannot connect to that address`
  const fix = `Pass this server's host name or IP address and the port, such as "${name}.internal:${listen.port}"`
  throw new OptionsError('advertise', expected, undefined, fix)
}

function assertAuthenticated({ secret, tls, insecure }: NetworkOptions, remote: Setting): void {
  if (secret === undefined && tls === undefined && insecure !== true)
    throw insecureError(`use \`${remote.option}\``, remote.host)
}

/** A peer can reach a node that listens on loopback only if the peer's name resolves to loopback too. */
async function assertPeerIsLocal(peer: Setting, listen: Setting): Promise<void> {
  const isLocal = await lookupAll(peer.host).then(
    (hosts) => hosts.every(isLoopback),
    () => false,
  )
  if (!isLocal) {
    const fix = 'Listen on an address of this server, or pass `advertise` if a proxy forwards the connections'
    throw new OptionsError('listen', `an address that ${peer.host} can reach`, listen.text, fix)
  }
}

function addressToBind(options: NetworkOptions, listen: Setting): PeerAddress {
  // On its own server, a host name may resolve to a loopback address, to a former address, or not at all.
  const isHostName = isIP(listen.host) === 0 && !isLoopback(listen.host)
  const usesAllInterfaces = options.listen === undefined && isHostName && options.insecure !== true
  return usesAllInterfaces ? { host: '::', port: listen.port } : bare(listen)
}

/** Returns the local address of the route to the first target that has one, or `null`. */
async function sourceAddress(wildcard: string, targets: readonly string[]): Promise<string | null> {
  for (const target of targets) {
    if (isIP(wildcard) === 4 && isIP(target) !== 4) continue
    // Connecting a UDP socket only selects a route and sends nothing, so the port, 9, is arbitrary.
    const socket = createSocket(isIP(target) === 4 ? 'udp4' : 'udp6')
    try {
      // Without `exclusive`, the workers of node:cluster would share the socket.
      await once(socket.bind({ exclusive: true }), 'listening')
      socket.connect(9, target)
      await once(socket, 'connect')
      return socket.address().address
    } catch {
      // There is no route to this target.
    } finally {
      socket.close()
    }
  }
  return null
}

function parse(option: string, text: unknown, allowAnyPort: boolean): Setting {
  const address = parseAddress(typeof text === 'string' ? text : '')
  if (isAddress(address, allowAnyPort)) return { ...address, option, text }
  throw new OptionsError(option, '"host:port"', text, 'Use a form like "10.0.0.1:7100" or "[::1]:7100"')
}

function parseReachable(option: string, text: unknown): Setting {
  const setting = parse(option, text, false)
  if (!isWildcard(setting.host)) return setting
  const fix = 'Use a host name or a specific IP address'
  throw new OptionsError(option, 'an address that peers can connect to', text, fix)
}

function bare({ host, port }: PeerAddress): PeerAddress {
  return { host, port }
}
