/** The scenario interface and runner. */

import { RaftError } from 'quorate-raft'
import { Cluster, type ClusterOptions } from './cluster.ts'
import { ScenarioContext } from './context.ts'
import type { Events } from './events.ts'
import { ExpectationError } from './expect.ts'
import type { DemoNode } from './node.ts'
import type { RealTimeContext } from './real-time.ts'

/** A narrated script that checks its own outcome. */
export interface Scenario {
  readonly name: string
  /** A one-line description. */
  readonly summary: string
  /** The initial cluster size. `reason` explains why other sizes are rejected. */
  readonly nodes: { readonly default: number; readonly allowed: readonly number[]; readonly reason: string }
  readonly raft?: ClusterOptions['raft']
  run(demo: ScenarioContext): void
  /**
   * The same events on `RaftNode`, for `--real-time` and `--data`. The logs may hold the entries of earlier
   * runs.
   */
  readonly runInRealTime?: (demo: RealTimeContext) => Promise<void>
}

export interface ScenarioResult {
  readonly scenario: string
  readonly nodes: number
  readonly seed: number
  readonly ticks: number
  /** The number of checks that passed. */
  readonly checks: number
  readonly passed: boolean
  /** The first failed check or Raft error. */
  readonly failure: string | null
}

/** An output format. */
export interface Output {
  begin?(scenario: Scenario, nodes: number, seed: number): void
  listen?(events: Events): void
  step?(text: string): void
  end(nodes: readonly DemoNode[], result: ScenarioResult): void
}

/** Runs a scenario. A failed check or a RaftError is reported in the result. */
export function runScenario(scenario: Scenario, nodes: number, seed: number, output: Output): ScenarioResult {
  const ids = Array.from({ length: nodes }, (_, i) => i + 1)
  const cluster = new Cluster({ ids, seed, raft: scenario.raft ?? {} })
  const demo = new ScenarioContext(cluster, (text) => output.step?.(text))
  output.begin?.(scenario, nodes, seed)
  output.listen?.(cluster.events)
  const failure = catchFailure(() => {
    scenario.run(demo)
    demo.finish()
  })
  const result: ScenarioResult = {
    scenario: scenario.name,
    nodes,
    seed,
    ticks: cluster.now,
    checks: demo.checks,
    passed: failure === null,
    failure,
  }
  output.end(cluster.nodes, result)
  return result
}

function catchFailure(run: () => void): string | null {
  try {
    run()
    return null
  } catch (error) {
    // Any other error is a bug in the example, so keep its stack trace.
    if (error instanceof ExpectationError || error instanceof RaftError) return error.message
    throw error
  }
}
