/** What happens to the service. The planned changes follow the steps of docs/guide/operations.md. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { LockSnapshot } from 'quorate-raft/machines'
import { nodeName } from '../../../cli/local-node.ts'
import { allLinks } from '../proxy.ts'
import type { Auditor } from './auditor.ts'
import { clients, type Deployment, extraMembers, newSecret, pick } from './deployment.ts'

type Event = (deployment: Deployment, auditor: Auditor) => Promise<void>

/** Some outages outlast a lease of 10 s, and the entries that the leader keeps after a snapshot. */
const outage = ({ signal }: Deployment): Promise<void> =>
  sleep(pick([2000, 6000, 15_000]), undefined, { signal })

/** Picks the leader, the holder of the lock or any process. */
async function pickTarget(deployment: Deployment): Promise<number> {
  const leader = await deployment.leader()
  const { held } = await deployment.retry<LockSnapshot>('locks', 'query')
  const holder = deployment.processes.find((id) => nodeName(id) === held[0]?.member)
  return pick([leader, holder ?? leader, pick(deployment.processes)])
}

async function rollingRestart(deployment: Deployment): Promise<void> {
  for (const id of deployment.processes) {
    await deployment.stop(id, 'SIGTERM')
    deployment.nodes.start(id)
    await deployment.waitUntilReady([id])
  }
}

async function crash(deployment: Deployment, ids: readonly number[]): Promise<void> {
  await Promise.all(ids.map((id) => deployment.stop(id, 'SIGKILL')))
  for (const id of ids) deployment.nodes.start(id)
}

/** These events restart no process, so a leak accumulates across them. */
export const eventsWithoutRestart = {
  async pause(deployment) {
    const id = await pickTarget(deployment)
    deployment.nodes.get(id)?.pause()
    await outage(deployment)
    deployment.nodes.get(id)?.resume()
  },
  async partition(deployment) {
    const id = await pickTarget(deployment)
    const links = allLinks(deployment.processes).filter(({ from, to }) => from === id || to === id)
    deployment.proxy.setLinks(links, { mode: pick(['reset', 'stalled'] as const) })
    await outage(deployment)
    deployment.proxy.setLinks(links, { mode: 'open' })
  },
  async backup(deployment, { acknowledgedSequence, violations }) {
    const file = join(deployment.options.directory, 'service.backup')
    await deployment.quorate('backup', file)
    const fields = await deployment.quorate('machine', 'rows', 'bank', 'fields', '--backup', file)
    const sequence = Number(/^sequence +(\d+)/m.exec(fields)?.[1])
    if (sequence >= acknowledgedSequence) rmSync(file)
    else violations.push(`${file} has ${sequence} of ${acknowledgedSequence} acknowledged transfers`)
  },
} satisfies Record<string, Event>

export const events = {
  ...eventsWithoutRestart,
  'kill-leader': async (deployment) => crash(deployment, [await deployment.leader()]),
  'kill-client': (deployment) => crash(deployment, [pick(clients)]),
  'kill-members': (deployment) => crash(deployment, deployment.members),
  async deploy(deployment, { journal }) {
    deployment.editCode()
    await rollingRestart(deployment)
    await deployment.waitUntil(`a transfer by release ${deployment.release}`, () =>
      Array.from(journal.values()).some(({ release }) => release === deployment.release),
    )
  },
  async 'rotate-secret'(deployment) {
    const secret = newSecret()
    deployment.secret = [...deployment.secret, secret]
    await rollingRestart(deployment)
    deployment.secret = [secret]
    await rollingRestart(deployment)
  },
  /** Alternates between three and five voters. */
  async scale(deployment) {
    if (deployment.members.length === deployment.ids.length) {
      deployment.members = [...deployment.ids, ...extraMembers]
      for (const id of extraMembers) deployment.nodes.start(id)
      await deployment.waitUntilReady()
      await deployment.quorate('voters', '5')
      return
    }
    await deployment.quorate('voters', '3')
    deployment.members = deployment.ids
    for (const id of extraMembers) {
      await deployment.quorate('member', 'remove', nodeName(id), '--yes')
      await deployment.stop(id, 'SIGTERM')
    }
    for (const id of extraMembers) await deployment.wipe(id)
  },
  /** A member calls `leave()`, and returns with an empty disk. */
  async replace(deployment) {
    const id = pick(deployment.members)
    await deployment.stop(id, 'SIGUSR2')
    await deployment.wipe(id)
    deployment.nodes.start(id)
  },
} satisfies Record<string, Event>

export type EventName = keyof typeof events
