/** Takes online backups, and verifies each one by starting a node from it. */

import { describeCause } from '../../../src/base/errors.ts'
import type { Upgrade } from '../../../src/cluster/api/effects.ts'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { RaftNode } from '../../../src/cluster/raft-node.ts'
import type { MinimalClusterTransport } from '../../../src/transport/cluster-transport.ts'
import type { LogImage } from '../common/checkers/context.ts'
import type { Rng } from '../common/env/rng.ts'
import { codec } from './application.ts'
import type { RunningProcess } from './computer.ts'
import type { Deployment } from './deployment.ts'
import { Disk } from './disk.ts'
import type { History } from './history.ts'
import { ObservedMachine, taggedCodec } from './observed-machine.ts'
import { consume, overwriting } from './owned-bytes.ts'
import { toRandom, type World } from './world.ts'

const timeoutMs = 3_000
/** The number of the temporary computer in messages. */
const scratchComputer = 0

const noPeers: MinimalClusterTransport = {
  start: () => Promise.resolve(),
  send() {},
  request: () => Promise.reject(new Error('a restored node has no peers')),
  stop: () => Promise.resolve(),
}

/** Reads a backup slowly. Returns `null` if it fails, or if the reader abandons it. */
async function readBackup(
  world: World,
  process: RunningProcess,
  rng: Rng,
  consistency: 'linearizable' | 'local',
): Promise<Uint8Array[] | null> {
  const chunks: Uint8Array[] = []
  world.note(`the operator takes a ${consistency} backup of node ${process.number}`)
  const backup = process.node.backup({ consistency, timeoutMs })
  try {
    for (;;) {
      const isAbandoned = rng.below(30) === 0
      const next = await process.call('backup()', 2 * timeoutMs, async () =>
        isAbandoned ? backup.return?.() : backup.next(),
      )
      if (isAbandoned) return null
      if (next?.done !== false) return chunks
      chunks.push(consume(next.value))
      await world.sleep(rng.exponential(10))
    }
  } catch (error) {
    // The node stores a backup in a snapshot file first.
    if (!process.computer.disk.explainsFailedSnapshot(error)) throw error
    world.exempt('fault: snapshot or backup failed')
    return null
  }
}

/** A complete backup must include every call that preceded it, unless it is local. */
export async function checkBackup(deployment: Deployment, process: RunningProcess, rng: Rng): Promise<void> {
  const { world } = deployment
  const { commands } = process.history as History
  // Only a local backup starts on a node that is waiting for the leader's snapshot.
  const isLocal = rng.fork('consistency').below(2) === 0
  const floor = isLocal ? 0 : commands.observed
  const chunks = await readBackup(world, process, rng, isLocal ? 'local' : 'linearizable')
  if (chunks === null) return
  const clock = world.time.createClock()
  const random = toRandom(rng.fork('restore'))
  const disk = new Disk(world, scratchComputer)
  const owner = { number: scratchComputer, clock, rng, database: disk.database, commands: () => commands }
  const machine = new ObservedMachine(world, deployment.app, owner)
  // Timers and the code of a member would add to the commands of the cluster.
  // The node runs no command, so it may hold a version with which a machine would be paused.
  const integration = machine.stateMachine['quorate:integration']
  const { effects } = integration
  const stateMachine = {
    ...machine.stateMachine,
    'quorate:integration': {
      ...integration,
      effects: effects && { ...effects, upgrade: withoutReverting(effects.upgrade) },
      attach: () => null,
      checkHoldVersion(version: number) {
        try {
          integration.checkHoldVersion(version)
        } catch {
          world.exempt('releases: holdVersion not checked for a backup')
        }
      },
    },
  }
  try {
    const storage = await disk.open()
    const used = world.identifiers.highest
    await restoreBackup(storage, { id: 1, backup: chunks, random, clock })
    world.identifiers.skipped((disk.image as LogImage).last, used)
    const node = await RaftNode.start({
      id: 1,
      clock,
      random,
      storage,
      stateMachine,
      transport: noPeers,
      codecs: { command: overwriting(taggedCodec), result: overwriting(codec) },
      // An activation would add to the commands of the cluster.
      holdVersion: 1,
      logger: false,
    })
    // The observed machine has compared the restored state with the state of the cluster at the same
    // position.
    world.identifiers.applied(await node.barrier(), node.status().applied)
    world.identifiers.committed((disk.image as LogImage).last)
    await node.stop()
  } catch (error) {
    const problem = `the backup of node ${process.number} cannot be restored: ${describeCause(error)}`
    world.violated('Backup', problem, error)
  }
  if (machine.committedPosition < floor)
    world.violated(
      'Backup',
      `the backup of node ${process.number} lacks a command that completed before it began`,
    )
  world.cover('backup verified')
}

/**
 * Like an activation, reverting the version of a pending migration would add to the commands of the cluster.
 */
function withoutReverting(upgrade: Upgrade): Upgrade {
  return Object.assign(upgrade, { confirmedVersion: () => Infinity })
}
