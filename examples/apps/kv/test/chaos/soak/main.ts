/**
 * Entry point of `npm run kv -- soak`: runs a service on the packed tarball through deployments and faults.
 */

import { InvalidArgumentError, Option } from 'commander'
import { createProgram, integerArg } from '../../../../../../tools/support/arguments.ts'
import { freeBasePort } from '../../../../../../tools/support/ports.ts'
import { basePortOption, electionOption, heartbeatOption } from '../../../cli/options.ts'
import { runProgram } from '../../../cli/program.ts'
import { clients, Deployment, type DeploymentOptions, randomInteger } from './deployment.ts'
import { type EventName, events, eventsWithoutRestart } from './events.ts'
import { Footprints } from './footprints.ts'
import { Load } from './load.ts'

interface Options extends Omit<DeploymentOptions, 'port'> {
  readonly port?: number
  readonly minutes: number
  readonly rounds: number
  readonly events: readonly EventName[]
  readonly rate: number
  readonly keys: number
}

interface Usage {
  readonly holders: number
  readonly slots: number
  readonly missedSlots: number
}

/** `scale` occurs twice, so that each round scales up and down. */
const allEvents = [...Object.keys(events), 'scale'] as EventName[]

function eventsArg(text: string): EventName[] {
  return text.split(',').flatMap((item) => {
    const [, name = '', count = '1'] = /^([a-z-]+)(?:=([1-9]\d*))?$/.exec(item) ?? []
    if (!Object.hasOwn(events, name))
      throw new InvalidArgumentError(
        `Expected NAME or NAME=COUNT, with one of ${Object.keys(events).join(', ')}.`,
      )
    return Array.from({ length: Number(count) }, () => name as EventName)
  })
}

function shuffled<T>(items: readonly T[]): T[] {
  const rest = [...items]
  return items.flatMap(() => rest.splice(randomInteger(rest.length), 1))
}

/** Waits until every part of the service works again, without any intervention. */
async function waitForRecovery(deployment: Deployment, { auditor }: Load): Promise<void> {
  const usage = (): Promise<Usage> => deployment.retry('resource', 'usage')
  const before = await usage()
  const { acknowledgedSequence } = auditor
  await deployment.waitUntilReady(deployment.processes)
  await deployment.waitForEach(
    deployment.processes,
    'to watch a new transfer',
    ({ watched }) => (watched ?? 0) > acknowledgedSequence,
  )
  await deployment.waitUntil('the lock to pass on', async () => (await usage()).holders > before.holders)
  await deployment.waitUntil('the job to run', async () => (await usage()).slots > before.slots)
}

/** Prints each event and then the checks. Returns whether all checks passed. */
async function soak(deployment: Deployment, options: Options): Promise<boolean> {
  const load = new Load(deployment, options.keys)
  const { auditor } = load
  const footprints = new Footprints()
  const counts: Record<string, number> = {}
  const start = performance.now()
  const minutes = (): number => (performance.now() - start) / 60_000
  const runEvent = async (name: EventName): Promise<void> => {
    if (auditor.violations.length > 0) throw new Error('The run ends at the first violation')
    console.log(`${minutes().toFixed(1)} min, ${auditor.counts.acknowledged} transfers: ${name}`)
    await events[name](deployment, auditor)
    await waitForRecovery(deployment, load)
    counts[name] = (counts[name] ?? 0) + 1
  }

  const checks: [description: string, hasPassed: boolean][] = []
  try {
    for (const id of clients) deployment.nodes.start(id)
    await load.start(options.rate)
    await waitForRecovery(deployment, load)
    for (let round = 0; round < options.rounds || minutes() < options.minutes / 2; round++)
      for (const name of shuffled(options.events)) await runEvent(name)
    if (options.minutes > 0) {
      // A restart hides a leak, so the second half of the run has none.
      const end = minutes() + options.minutes / 2
      while (minutes() < end)
        for (const name of shuffled(Object.keys(eventsWithoutRestart) as EventName[])) {
          await runEvent(name)
          await footprints.sample(deployment)
        }
      checks.push(...footprints.checks())
    }
    await deployment.waitForEach(deployment.processes, 'to hold the lock', ({ lockGrants }) => lockGrants > 0)
    await load.stop()
    await load.check()
    const { holders, slots, missedSlots } = await deployment.retry<Usage>('resource', 'usage')
    await deployment.waitUntil('`quorate-raft status` to succeed', () =>
      deployment.quorate('status').then(Boolean, () => false),
    )
    deployment.signal.throwIfAborted()
    checks.push(
      [`the job ran for each slot (${slots} ran, ${missedSlots} did not)`, missedSlots === 0],
      [
        `the lock had one holder at a time (${holders} holders), and no watcher missed or repeated an event`,
        true,
      ],
      ['the service recovered from every event without an operator', true],
    )
  } catch (error) {
    checks.push([(error as Error).message, false])
    await load.stop()
  }

  const releases = new Set(Array.from(auditor.journal.values(), ({ release }) => release))
  console.log(`Events: ${JSON.stringify(counts)}`)
  console.log(
    `Transfers: ${JSON.stringify(auditor.counts)}; ${auditor.sequence} applied by ${releases.size} releases`,
  )
  console.log(`Map: ${load.mapWrites} writes to ${options.keys} keys`)
  for (const violation of auditor.violations.slice(0, 10)) checks.push([violation, false])
  if (checks.every(([, hasPassed]) => hasPassed))
    checks.push([
      'each acknowledged write was applied once with the result that its caller saw, and no rejected one',
      true,
    ])
  for (const [description, hasPassed] of checks) console.log(`${hasPassed ? 'PASS' : 'FAIL'}: ${description}`)
  return checks.every(([, hasPassed]) => hasPassed)
}

await runProgram(
  createProgram('kv soak')
    .description(
      'Run a service with a bank, a map, locks, jobs, watchers and clients on the packed tarball, through deployments and faults. Needs Linux.',
    )
    .option(
      '--minutes <count>',
      'minimum duration; 0 runs only the rounds, and does not look for leaks',
      integerArg(0),
      60,
    )
    .option('--rounds <count>', 'minimum number of rounds', integerArg(1), 1)
    .addOption(
      new Option('--events <list>', 'the events of a round, such as kill-leader=10,deploy')
        .argParser(eventsArg)
        .default(allEvents, allEvents.join()),
    )
    .option('--rate <count>', 'writes per second', integerArg(1), 100)
    .option('--keys <count>', 'size of the map', integerArg(1, 9_999_999), 100_000)
    .option('--tarball <file>', 'test this tarball instead of running npm pack')
    .addOption(heartbeatOption.default(100))
    .addOption(electionOption.default(1000))
    .addOption(basePortOption())
    .option(
      '--repeat-transfers',
      'make the service send some transfers twice, to show that the check detects it',
    )
    .action(async (options: Options) => {
      const port = options.port ?? (await freeBasePort(Math.max(...clients)))
      const deployment = new Deployment({ ...options, port })
      return deployment.run(() => soak(deployment, options))
    }),
)
