/** Runs the scenario against one implementation and prints the results. */

import { soak } from './soak.ts'
import { Harness } from './harness.ts'
import { type Step, steps } from './scenario.ts'
import type { Implementation } from './toolchains.ts'

type Print = (line: string) => void

const signals = [
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const

export interface RunOptions {
  readonly seed: number
  readonly verbose: boolean
  /** Duration of the soak test; null to skip it. */
  readonly minutes: number | null
}

/** Returns true if every step passes. Stops at the first failure. */
export async function runScenario(
  implementation: Implementation,
  { seed, verbose, minutes }: RunOptions,
  print: Print,
): Promise<boolean> {
  const startedAt = performance.now()
  print(`\nquorate with ${implementation.name}, seed ${seed}\n`)
  const harness = new Harness(implementation, seed, verbose ? (line) => print(`          ${line}`) : () => {})
  const allSteps = minutes === null ? steps : [...steps, soakStep(minutes)]
  const cleanups = signals.map(([signal, code]) => {
    const listener = (): void => void harness.close().finally(() => process.exit(code))
    process.once(signal, listener)
    return () => process.off(signal, listener)
  })
  try {
    for (const [i, step] of allSteps.entries())
      if (!(await runStep(harness, step, i + 1, print))) return false
    printMessages(harness, print)
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(0)
    print(`\nquorate with ${harness.foreignName}: ${allSteps.length} steps passed in ${seconds} s\n`)
    return true
  } finally {
    for (const cleanup of cleanups) cleanup()
    await harness.close()
  }
}

function soakStep(minutes: number): Step {
  return { title: () => `Soak test (${minutes} min)`, run: (harness) => soak(harness, minutes * 60_000) }
}

async function runStep(harness: Harness, step: Step, number: number, print: Print): Promise<boolean> {
  const label = `${number}`.padStart(2)
  const title = step.title(harness.foreignName)
  try {
    const summary = await step.run(harness)
    print(`ok  ${label}  ${title}\n        ${summary}`)
    return true
  } catch (error) {
    print(`FAILED  ${label}  ${title}`)
    print(error instanceof Error ? (error.stack ?? error.message) : String(error))
    return false
  }
}

function printMessages({ monitor, foreignName }: Harness, print: Print): void {
  print(`\nMessages between quorate and ${foreignName}:`)
  const printRow = (...[type = '', sent = '', received = '']: readonly (string | number)[]): void => {
    print(`  ${type}`.padEnd(20) + `${sent}`.padStart(9) + `${received}`.padStart(10))
  }
  printRow('type', 'sent', 'received')
  for (const { type, sent, received } of monitor.counts()) printRow(type, sent, received)
}
