/** Runs one cluster of single nodes. */

import type { Application } from '../application.ts'
import { Clients } from '../clients.ts'
import { Copies } from '../copies.ts'
import { Load } from '../load.ts'
import { clientCoverage } from '../machines/remote-clients.ts'
import { startNemesis } from '../nemesis.ts'
import { commonCoverage, type Scenario } from '../scenario.ts'
import type { World } from '../world.ts'
import { NodeDeployment } from './deployment.ts'
import { Healing } from './healing.ts'
import { Operator } from './operator.ts'
import { Orchestrator } from './orchestrator.ts'
import { startCorruption } from './repair.ts'

/** Situations that a large batch of runs must reach. */
export const requiredCoverage: readonly string[] = [
  ...commonCoverage,
  ...clientCoverage,
  'all replicas deleted',
  'bootstrapped by expected size',
  'checksum computed',
  'cluster mismatch reported',
  'concurrent scale-in with leave()',
  'concurrent scale-in with stop()',
  'conflict truncated',
  'corrupt member replaced',
  'evicted member rejoined',
  'fatal: WalError ERR_WAL_CORRUPT',
  'fatal: LogLostError ERR_LOG_LOST',
  'forged input from a removed node',
  'forged input from a revoked name',
  'forged input from a stranger',
  'idempotency key reused',
  'identifiers skipped past an earlier restore or recovery',
  'leader task started',
  'leadership transferred',
  'leave() refused',
  'lost member replaced',
  'membership changed: add',
  'membership changed: promote',
  'membership changed: remove',
  'membership changed: replace',
  'membership changed: voterCount',
  'mismatch with an unreachable initial member',
  'name in use',
  'name revoked',
  'node evacuated',
  'node learned of its removal',
  'node left',
  'power loss during a repair',
  'rejection repeated for a retry',
  'retry after an unknown outcome',
  'rollout completed: surge',
  'rollout completed: switch off',
  'rollout completed: terminate',
  'separate cluster bootstrapped',
  'switched off after its removal',
  'voter exchanged',
  'wiped node is a member under its name',
  'zone outage tolerated',
]

export function nodeScenario(world: World, app: Application): Scenario {
  const deployment = new NodeDeployment(world, app)
  const clients = new Clients(deployment)
  const operator = new Operator(deployment)
  return {
    async run() {
      operator.start()
      const { load } = world.config
      const cluster = {
        clients,
        get running() {
          return deployment.running
        },
        get leaders() {
          return deployment.leaders
        },
      }
      if (load !== null) return new Load(deployment).run(load, () => [cluster])
      const copies = new Copies(deployment)
      const orchestrator = new Orchestrator(deployment, operator)
      orchestrator.start()
      copies.start()
      clients.start()
      startCorruption(deployment)
      startNemesis(deployment, clients)
      deployment.rollout.start(deployment.all, clients)
      await world.sleep(world.config.faultPhaseMs)
      await copies.stop()
      deployment.rollout.finish(deployment.all)
      await new Healing(deployment, operator, orchestrator, clients).run()
      operator.checkRefusals()
      operator.voters.checkCounts()
    },
    histories: () => deployment.histories,
    discard() {
      for (const { process } of deployment.all) process?.machine.discard()
    },
  }
}
