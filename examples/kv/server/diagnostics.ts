/** Explains connectivity problems to the operator. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { TcpPeerStatus } from 'quorate/tcp'
import { type Address, formatAddress, parseAddress } from '../address.ts'
import { fetchStatus } from '../client.ts'
import type { Service } from './service.ts'

/** Longer than the transport's connect timeout. */
const checkIntervalMs = 4000
/** Short enough to respond within the 500 ms that the CLI waits beyond the server's timeout. */
const probeTimeoutMs = 200

/** Logs a warning if the node stays leaderless, or if the cluster has an outdated address for it. */
export function monitorConnectivity({ node, transport, options }: Service, signal: AbortSignal): void {
  const { id, peers, logger } = options
  const warn = (message: string): void => logger({ level: 'warn', node: id, message })
  const ownAddress = formatAddress(peers.get(id) as Address)
  let leaderlessChecks = 0
  let warnedAboutAddress = false

  const timer = setInterval(() => {
    leaderlessChecks = node.leader === null && node.status().state !== 'removed' ? leaderlessChecks + 1 : 0
    // The first leaderless check may coincide with a normal election.
    if (leaderlessChecks === 2) {
      const unreachable = transport
        .status()
        .flatMap((peer) =>
          peer.isConnected || peer.address === null
            ? []
            : `node ${peer.id} at ${formatAddress(peer.address)}`,
        )
      if (unreachable.length > 0)
        warn(
          `no leader; cannot reach ${unreachable.join(', ')}. Check that they are running and that --peers is correct`,
        )
    }
    const configured = node.addresses().get(id) ?? ownAddress
    if (node.leader !== null && configured !== ownAddress && !warnedAboutAddress) {
      warnedAboutAddress = true
      warn(
        `the configuration lists this node at ${configured}. Update it with: members add ${id} ${ownAddress}`,
      )
    }
  }, checkIntervalMs).unref()
  signal.addEventListener('abort', () => clearInterval(timer))
}

/** Describes the leader's failure to connect to node `id`. Returns `undefined` if no failure is known. */
export async function describeConnectFailure(service: Service, id: number): Promise<string | undefined> {
  const deadline = performance.now() + probeTimeoutMs
  do {
    const peer = (await leaderPeers(service)).find((status) => status.id === id)
    if (peer === undefined || peer.address === null || peer.isConnected) break
    if (peer.lastError !== null)
      return `Cannot reach node ${id} at ${formatAddress(peer.address)} (${peer.lastError})`
    // The first connection attempt is still in progress.
    await sleep(20)
  } while (performance.now() < deadline)
  return undefined
}

/** Returns the leader's view of its peers. Followers send nothing to a new member, so theirs is of no use. */
async function leaderPeers({ node, store, transport }: Service): Promise<readonly TcpPeerStatus[]> {
  const { leader } = node
  if (leader === null) return []
  if (leader === node.id) return transport.status()
  const address = parseAddress(store.httpAddresses.get(leader) ?? '')
  const status = address === null ? null : await fetchStatus(address, probeTimeoutMs)
  return status?.id === leader ? status.peers : []
}
