/**
 * Runs the documented deployment procedures on the current Docker engine and Kubernetes context.
 *
 *   npm run test:containers [-- compose kv shop]
 *
 * Without names, it runs the scenarios whose engine is available. Kubernetes needs the images quorate-kv and
 * quorate-shop.
 */

import { spawnSync } from 'node:child_process'
import { compose } from './compose.ts'
import { kv, shop } from './kubernetes.ts'
import { runScenario, type Scenario } from './scenario.ts'

const scenarios = new Map(Object.entries({ compose, kv, shop }))
const requested = new Set(process.argv.slice(2))
const available = new Map<string, Scenario>()

for (const name of requested.size > 0 ? requested : scenarios.keys()) {
  const scenario = scenarios.get(name)
  if (scenario === undefined) {
    console.error(`Expected one of ${[...scenarios.keys()].join(', ')}, got '${name}'`)
    process.exit(2)
  }
  const { status } = spawnSync('bash', ['-c', scenario.probe])
  if (status === 0) available.set(name, scenario)
  else console.error(`${name}: cannot run, because \`${scenario.probe}\` fails`)
}
if (available.size === 0 || available.size < requested.size) process.exit(2)

for (const [name, scenario] of available) runScenario(name, scenario)
console.log(`passed: ${[...available.keys()].join(', ')}`)
