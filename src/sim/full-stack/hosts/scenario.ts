/** Runs hosts with several groups. */

import type { Rng } from '../../env/rng.ts'
import type { Application } from '../application.ts'
import type { Clients } from '../clients.ts'
import { Copies } from '../copies.ts'
import { Load } from '../load.ts'
import { startNemesis } from '../nemesis.ts'
import { commonCoverage, type Scenario } from '../scenario.ts'
import type { World } from '../world.ts'
import { Departures } from './departures.ts'
import { HostDeployment } from './deployment.ts'
import type { Groups } from './groups.ts'
import { Healing } from './healing.ts'
import { startMaintenance } from './maintenance.ts'
import { Operator } from './operator.ts'

/** Situations that a large batch of runs must reach. */
export const requiredCoverage: readonly string[] = [
  ...commonCoverage,
  'backup from a replaced member',
  'catalog restored at a start',
  'catalog snapshot installed',
  'corrupt replica replaced',
  'dead host evicted',
  'dead host re-replicated',
  'group created',
  'group created before its hosts',
  'group created from a backup',
  'group deleted',
  'group dormant after a restart',
  'group recreated',
  'group spread over zones',
  'host drained',
  'host exited during a move',
  'host left',
  'host removed',
  'host removed during faults',
  'hosts left together',
  'hosts replaced one after another',
  'replacement interrupted',
  'leaders balanced',
  'lease read on a replaced quiesced leader',
  'log deleted',
  'move cancelled',
  'move completed',
  'move redirected',
  'peers moved while a replica was down',
  'placement ordered after a removal',
  'power loss after relocation',
  'quiesced group called during faults',
  'quiesced leader isolated',
  'quiesced leader paused',
  'quiesced leader restarted',
  'quiesced leader stopped',
  'quiesced leader turned off',
  'recovered from load: manyGroups',
  'replica on a host that joined',
  'replica stopped',
  'restore of a group interrupted',
  'revoked host replaced',
  'several hosts lost',
  'state machine failed',
  'wiped host rebuilt',
]

export function hostScenario(world: World, app: Application): Scenario {
  const deployment = new HostDeployment(world, app)
  const { groups } = deployment
  const operator = new Operator(deployment)
  const departures = new Departures(deployment, operator)
  return {
    async run() {
      operator.start()
      const { load } = world.config
      if (load !== null) return new Load(deployment).run(load, () => groups.active)
      const copies = new Copies(deployment)
      copies.start()
      startMaintenance(deployment, operator)
      departures.start()
      for (let i = 0; i < world.config.clients; i++)
        world.spawn(runClient(groups, world.rng.fork('client', i)))
      const allClients: Pick<Clients, 'burst' | 'probeAllNodes'> = {
        burst(count, rng, computer) {
          const { active } = groups
          for (const [i, { clients }] of active.entries())
            clients.burst(Math.ceil(count / active.length), rng.fork('group', i), computer)
        },
        probeAllNodes(rng) {
          for (const { clients } of groups.active) clients.probeAllNodes(rng)
        },
      }
      startNemesis(deployment, allClients)
      deployment.rollout.start(deployment.all, allClients)
      await world.sleep(world.config.faultPhaseMs)
      await copies.stop()
      deployment.rollout.finish(deployment.all)
      await new Healing(deployment, operator, departures).run()
    },
    histories: () => groups.all.map(({ history }) => history),
    discard() {
      for (const { process } of deployment.all)
        for (const { machine } of process?.replicas.values() ?? []) machine.discard()
    },
  }
}

/** Calls one group at a time, with pauses in which it can quiesce. Older groups get most calls, so some others stay idle. */
async function runClient(groups: Groups, rng: Rng): Promise<void> {
  const { world } = groups
  let turn = 0
  const sleep = (meanMs: number): Promise<boolean> =>
    world.sleep(rng.exponential(meanMs)).then(() => world.faults.isActive)
  while (await sleep(8 * world.config.thinkMs)) {
    const { active } = groups
    const group = active[rng.below(1 + rng.below(active.length))]
    if (group === undefined) continue
    for (let count = rng.between(1, 16); count > 0 && (await sleep(20)); count--) {
      if (group.isQuiesced) world.cover('quiesced group called during faults')
      group.clients.burst(1, rng.fork('turn', turn++))
    }
  }
}
