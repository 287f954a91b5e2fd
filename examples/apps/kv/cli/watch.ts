import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import { integerArg } from '../../../../tools/support/arguments.ts'
import type { Address } from '../address.ts'
import { discoverNodes, findLeader, mergeEndpoints, reachableStatuses } from './cluster-status.ts'
import { formatDashboard, formatLogLine } from './dashboard.ts'
import { endpointsOption, tokenFileOption } from './options.ts'
import { requestShutdown, shutdownRequested, shutdownSignal } from './program.ts'
import { Sampler } from './sampler.ts'

// ANSI escape sequences. The first two also hide and show the cursor.
const enterAlternateScreen = '\u001B[?1049h\u001B[?25l'
const leaveAlternateScreen = '\u001B[?25h\u001B[?1049l'
const cursorHome = '\u001B[H'
const clearToLineEnd = '\u001B[K'
const clearToScreenEnd = '\u001B[J'

const ctrlC = '\u0003'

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

async function watch(options: { endpoints: Address[]; seconds?: number }): Promise<void> {
  const { seconds = Infinity } = options
  let { endpoints } = options
  const sampler = new Sampler()
  let nodes = await discoverNodes(endpoints, 2000)

  const { stdout } = process
  // Restore the terminal at once, even while a request to a stalled node is pending.
  if (stdout.isTTY) void shutdownRequested.then(takeOverTerminal())

  try {
    for (let second = 1; ; second++) {
      const start = performance.now()
      // Remember discovered nodes, in case the initial endpoints go down.
      endpoints = mergeEndpoints(nodes, endpoints)
      nodes = await discoverNodes(endpoints, 700).catch(() =>
        nodes.map(({ name, address }) => ({ name, address, status: null })),
      )
      if (shutdownSignal.aborted) break
      sampler.add(reachableStatuses(nodes), performance.now())
      if (stdout.isTTY) draw(formatDashboard(nodes, sampler.samples, new Date(), stdout.columns))
      else console.log(formatLogLine(nodes, sampler.samples, new Date()))
      const delayMs = Math.max(start + 1000 - performance.now(), 0)
      if (second === seconds || !(await sleep(delayMs, true, { signal: shutdownSignal }).catch(() => false)))
        break
    }
  } finally {
    requestShutdown()
  }

  if (findLeader(nodes) === undefined) process.exitCode = 1
}

/** Switches to the alternate screen and reads single keys. Returns a function that restores the terminal. */
function takeOverTerminal(): () => void {
  const { stdin, stdout } = process
  stdout.write(enterAlternateScreen)
  // In raw mode, Ctrl-C arrives as a key instead of a signal.
  if (stdin.isTTY) {
    stdin.setRawMode(true).on('data', (keys) => {
      if (keys.includes('q') || keys.includes(ctrlC)) requestShutdown()
    })
  }
  return () => {
    if (stdin.isTTY) stdin.setRawMode(false).pause()
    stdout.write(leaveAlternateScreen)
  }
}

function draw(lines: readonly string[]): void {
  const visible = [...lines.slice(0, Math.max(process.stdout.rows - 1, 1)), 'Press q to quit.']
  process.stdout.write(cursorHome + visible.join(`${clearToLineEnd}\n`) + clearToScreenEnd)
}
