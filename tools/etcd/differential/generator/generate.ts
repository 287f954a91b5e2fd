/** Generates a script deterministically from a seed. */

import type { Folder } from '../../conformance/recorded.ts'
import { command, type Script, type Step } from '../script.ts'
import { interactionSteps } from './interaction.ts'
import { arbitraryChanges } from './membership-steps.ts'
import { Rng } from './rng.ts'

const generators: Readonly<Record<Folder, (rng: Rng) => readonly Step[]>> = {
  interaction: interactionSteps,
  quorum: quorumSteps,
  confchange: confChangeSteps,
}

/** The maximum number of scripts per run. It keeps the script seeds of different runs distinct. */
export const maxScripts = 1_000_000

/** Derives a script's seed from the seed of the run and the script's 0-based number. */
export function scriptSeed(seed: number, number: number): number {
  return seed * maxScripts + number
}

/** Generates the script for a script seed. */
export function generate(seed: number): Script {
  const rng = new Rng(seed)
  const folder = rng.weighted<Folder>([
    [90, 'interaction'],
    [5, 'quorum'],
    [5, 'confchange'],
  ])
  return { folder, steps: generators[folder](rng) }
}

/** Generates a `quorum` script. Its commands are independent of each other. */
function quorumSteps(rng: Rng): readonly Step[] {
  return Array.from({ length: rng.int(5, 30) }, () => quorumStep(rng))
}

function quorumStep(rng: Rng): Step {
  const incoming = randomVoters(rng, rng.chance(4) ? 0 : rng.int(1, 7))
  const words = [`cfg=(${incoming.join(',')})`]
  const ids = new Set(incoming)
  if (rng.chance(10)) words.push('cfgj=zero')
  else if (rng.chance(50)) {
    const outgoing = randomVoters(rng, rng.int(1, 7))
    for (const id of outgoing) ids.add(id)
    words.push(`cfgj=(${outgoing.join(',')})`)
  }
  // The script format omits empty lists.
  const args = words.filter((word) => !word.endsWith('=()'))
  const isVote = rng.chance(50)
  const values = [...ids].map(() => (isVote ? rng.pick(['y', 'y', 'n', '_']) : randomIndex(rng)))
  if (values.length > 0) args.push(`${isVote ? 'votes' : 'idx'}=(${values.join(',')})`)
  return command([isVote ? 'vote' : 'committed', ...args].join(' '))
}

function randomVoters(rng: Rng, count: number): readonly number[] {
  const ids = rng.shuffled(Array.from({ length: 9 }, (_, i) => i + 1)).slice(0, count)
  return rng.chance(85) ? ids.toSorted((a, b) => a - b) : ids.map((id) => (rng.chance(20) ? id + 20 : id))
}

function randomIndex(rng: Rng): string {
  if (rng.chance(20)) return '_'
  return String(rng.chance(85) ? rng.int(1, 12) : rng.int(1, 100_000))
}

/** Generates a `confchange` script, which starts with an empty configuration. */
function confChangeSteps(rng: Rng): readonly Step[] {
  const steps: Step[] = []
  // The first voter must be added by a simple change.
  if (rng.chance(95)) steps.push(command('simple', `v${rng.int(1, 4)}`))
  const length = rng.int(6, 40)
  while (steps.length < length) steps.push(confChangeStep(rng))
  return steps
}

function confChangeStep(rng: Rng): Step {
  const changes = rng.chance(60) ? arbitraryChanges(rng).slice(0, 1) : arbitraryChanges(rng)
  const input = changes.map(([letter, id]) => `${letter}${id}`).join(' ')
  return rng.weighted([
    [45, command('simple', input)],
    [30, command(enterJointCommand(rng), input)],
    [35, command('leave-joint')],
    [0.5, command('no-such-command', input)],
    [0.5, command('simple', rng.pick(['v', 'x1', 'v1 w', 'vx']))],
  ])
}

function enterJointCommand(rng: Rng): string {
  return rng.chance(50) ? `enter-joint autoleave=${rng.pick(['true', 'false'])}` : 'enter-joint'
}
