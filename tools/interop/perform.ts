/** Plays the story with one implementation, and prints how it goes. */

import { soak } from './soak.ts'
import { Stage } from './stage.ts'
import { type Step, steps } from './story.ts'
import type { Implementation } from './toolchains.ts'

type Print = (line: string) => void

const signals = [
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const

/** What was asked for. */
export interface Performance {
  readonly seed: number
  readonly verbose: boolean
  /** How long to go on at random once the story is told; null for not at all. */
  readonly minutes: number | null
}

/** Answers whether all went well. */
export async function perform(
  implementation: Implementation,
  { seed, verbose, minutes }: Performance,
  print: Print,
): Promise<boolean> {
  const began = performance.now()
  print(`\nquorate with ${implementation.name}, seed ${seed}\n`)
  const stage = new Stage(implementation, seed, verbose ? (line) => print(`          ${line}`) : () => {})
  const all = minutes === null ? steps : [...steps, atRandom(minutes)]
  const leave = signals.map(([signal, code]) => {
    const listener = (): void => void stage.close().finally(() => process.exit(code))
    process.once(signal, listener)
    return () => process.off(signal, listener)
  })
  try {
    for (const [at, step] of all.entries()) if (!(await play(stage, step, at + 1, print))) return false
    printMessages(stage, print)
    const seconds = ((performance.now() - began) / 1000).toFixed(0)
    print(`\nquorate with ${stage.other}: ${all.length} steps passed in ${seconds} s\n`)
    return true
  } finally {
    for (const forget of leave) forget()
    await stage.close()
  }
}

function atRandom(minutes: number): Step {
  return { title: () => `${minutes} minutes at random`, play: (stage) => soak(stage, minutes * 60_000) }
}

async function play(stage: Stage, step: Step, number: number, print: Print): Promise<boolean> {
  const head = `${number}`.padStart(2)
  const title = step.title(stage.other)
  try {
    const how = await step.play(stage)
    print(`ok  ${head}  ${title}\n        ${how}`)
    return true
  } catch (error) {
    print(`FAILED  ${head}  ${title}`)
    print(error instanceof Error ? (error.stack ?? error.message) : String(error))
    return false
  }
}

function printMessages({ witness, other }: Stage, print: Print): void {
  print(`\nMessages between quorate and ${other}:`)
  const row = (...[type = '', sent = '', received = '']: readonly (string | number)[]): void => {
    print(`  ${type}`.padEnd(20) + `${sent}`.padStart(9) + `${received}`.padStart(10))
  }
  row('type', 'sent', 'received')
  for (const { type, sent, received } of witness.table()) row(type, sent, received)
}
