/** Starts the parts of a node. */

import { Admin } from './admin.ts'
import { defaultWriteTimeoutMs, Driver } from '../driver/driver.ts'
import {
  assertNoOtherCluster,
  assignId,
  completeStartup,
  describeCluster,
  joinCluster,
  soleMemberCluster,
  watchPeers,
} from './join.ts'
import type { RaftNodeOptions, ResolvedNodeOptions } from '../api/options.ts'
import { serveRequest } from './rpc-server.ts'

export interface NodeParts {
  readonly driver: Driver
  readonly admin: Admin
}

/** Starts a node that has its id, and that another node adds to the membership unless it is a founder. */
export async function startReplica(options: ResolvedNodeOptions): Promise<NodeParts> {
  const driver = await Driver.open(options)
  const admin = new Admin(driver)
  await driver.start({
    handleRequest: (peer, request, peerName) => serveRequest(driver, admin, peer, request, peerName),
    describe: () => describeCluster(driver),
  })
  return { driver, admin }
}

/** Starts a node that founds or joins its cluster by itself. See `RaftNode.start`. */
export async function startMember(
  options: ResolvedNodeOptions,
  { members, join }: Pick<RaftNodeOptions<never, never, never, never>, 'members' | 'join'>,
): Promise<NodeParts> {
  const resolved = await assignId(options)
  const isNew = resolved.storage.lastIndex() === 0
  const clusterOfOne = soleMemberCluster(resolved)
  if (clusterOfOne !== null) await assertNoOtherCluster(resolved, clusterOfOne)
  let hasStarted = false
  const { driver, admin } = await startReplica({
    ...resolved,
    onStopped: () => (hasStarted ? resolved.onStopped() : undefined),
  })
  try {
    // Two such nodes that start at the same time both pass the first check. Now that this one listens, at least one of them
    // finds the other before either accepts a request.
    if (clusterOfOne !== null) await assertNoOtherCluster(resolved, clusterOfOne)
    else if (resolved.name !== null && resolved.founders === null && driver.cluster === null)
      await joinCluster(driver)
  } catch (error) {
    await driver.stop(0, defaultWriteTimeoutMs)
    // A fatal error is the cause of any other.
    await driver.stopped
    throw error
  }
  hasStarted = true
  void completeStartup(driver, admin)
  if (resolved.name !== null) void watchPeers(driver)
  // An empty list of peers may come from a missing environment variable or DNS record.
  if (
    isNew &&
    resolved.seeds.length === 0 &&
    (join ?? members) !== undefined &&
    !Object.hasOwn(members ?? {}, resolved.name ?? '')
  )
    driver.log('warn', 'created a cluster alone, because `members` and `join` list no peers')
  return { driver, admin }
}
