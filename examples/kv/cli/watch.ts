import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import type { Address } from '../address.ts'
import { discoverNodes, findLeader, mergeEndpoints, reachableStatuses } from './cluster-status.ts'
import { formatDashboard, formatLogLine } from './dashboard.ts'
import { endpointsOption, integerArg, tokenFileOption } from './options.ts'
import { shutdownSignal } from './program.ts'
import { Sampler } from './sampler.ts'

// ANSI escape sequences. The first two also hide and show the cursor.
const enterAlternateScreen = '\u001B[?1049h\u001B[?25l'
const leaveAlternateScreen = '\u001B[?25h\u001B[?1049l'
const cursorHome = '\u001B[H'
const clearToLineEnd = '\u001B[K'
const clearToScreenEnd = '\u001B[J'

export function addWatchCommand(program: Command): void {
  program
    .command('watch')
    .summary('show a live dashboard')
    .description(
      'Show a live dashboard, or one line per second if stdout is not a terminal. Exits with 1 if the last sample has no leader.',
    )
    .addOption(endpointsOption)
    .addOption(tokenFileOption)
    .option('--seconds <count>', 'exit after this time', integerArg(1))
    .action(watch)
}

async function watch({
  endpoints,
  seconds = Infinity,
}: {
  endpoints: Address[]
  seconds?: number
}): Promise<void> {
  const { stdout } = process
  const sampler = new Sampler()
  let nodes = await discoverNodes(endpoints, 2000)
  if (stdout.isTTY) stdout.write(enterAlternateScreen)
  try {
    for (let second = 1; second <= seconds && !shutdownSignal.aborted; second++) {
      // Remember discovered nodes, in case the initial endpoints go down.
      endpoints = mergeEndpoints(nodes, endpoints)
      nodes = await discoverNodes(endpoints, 700).catch(() =>
        nodes.map(({ name, address }) => ({ name, address, status: null })),
      )
      sampler.add(reachableStatuses(nodes), performance.now())
      if (stdout.isTTY) {
        const lines = formatDashboard(nodes, sampler.samples, stdout.columns).slice(
          0,
          Math.max(stdout.rows - 2, 1),
        )
        stdout.write(
          cursorHome + [...lines, 'Press Ctrl-C to exit.'].join(`${clearToLineEnd}\n`) + clearToScreenEnd,
        )
      } else console.log(formatLogLine(nodes, sampler.samples.at(-1), new Date()))
      if (second < seconds) await sleep(1000, null, { signal: shutdownSignal }).catch(() => null)
    }
  } finally {
    if (stdout.isTTY) stdout.write(leaveAlternateScreen)
  }
  if (findLeader(nodes) === undefined) process.exitCode = 1
}
