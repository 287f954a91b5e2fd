/** `bench`: how fast is it, for how long, and how long does it stand still without its leader? */

import { type Address, type Arguments, CommandLineError } from '../arguments.ts'
import { type Aim, formatAim, killsAims, soakAims } from '../bench/aims.ts'
import { formatKills, runKills } from '../bench/kills.ts'
import { formatReport, measure, putRequests } from '../bench/measure.ts'
import { formatSoak, runSoak } from '../bench/soak.ts'
import { type LocalOptions, paceFlags, paceFrom } from '../local/local-nodes.ts'
import { atFlag, nodesFrom, unanswered } from './ask.ts'
import { lookAround } from './cluster.ts'
import type { Command, ExitCode, Terminal } from './command.ts'
import { inScratch } from './scratch.ts'

export const bench: Command = {
  names: [],
  flags: {
    ...atFlag,
    ...paceFlags,
    connections: { type: 'string' },
    seconds: { type: 'string' },
    bytes: { type: 'string' },
    keys: { type: 'string' },
    leader: { type: 'boolean' },
    kills: { type: 'string' },
    soak: { type: 'boolean' },
    minutes: { type: 'string' },
    rate: { type: 'string' },
    'join-mb': { type: 'string' },
    port: { type: 'string' },
    json: { type: 'boolean' },
  },
  summary: 'put values as fast as they are taken, and print rate and latencies',
  help: [
    '--connections 64     so many at a time, each waiting for its answer, over all nodes in turn',
    '--seconds 10         for so long',
    '--bytes 100          of a value',
    '--keys 1000          different keys',
    '--leader             only ask the leader',
    '--json               as JSON',
    '--at HOST:PORT,...   nodes to ask',
    '',
    'With a cluster of its own, of three nodes:',
    '--kills 200          kill the leader so often under load, and say how long writes stand still',
    '--soak               a steady load for long: does memory stay flat, and the log bounded?',
    '--minutes 30         for so long; may be a fraction',
    '--rate 5000          puts a second',
    '--join-mb 0          put so many MiB first; in the end a fourth node joins under the load',
    '--connections N      16 with --kills, 256 with --soak',
    '--port 8600          as of up: the ports after it must be free',
    '--heartbeat-ms, --election-ms   as of start',
    'Both say of each aim whether it holds: exit code 1 if one does not, 2 if the nodes cannot start.',
  ],
  run(args, terminal) {
    if (args.has('soak')) return inScratch('bench', terminal, (directory) => soak(args, terminal, directory))
    if (args.text('kills') !== undefined)
      return inScratch('bench', terminal, (directory) => kills(args, terminal, directory))
    return load(args, terminal)
  },
}

async function load(args: Arguments, terminal: Terminal): Promise<ExitCode> {
  const options = {
    connections: args.number('connections', 64, 1, 4096),
    seconds: args.number('seconds', 10, 1, 86_400),
    rate: null,
    stop: terminal.stop,
  }
  const valueBytes = args.number('bytes', 100, 0, 1024 * 1024)
  const keys = args.number('keys', 1000, 1, 100_000)
  try {
    const seen = await lookAround(nodesFrom(args), 2000)
    const up = seen.filter(({ status }) => status !== null)
    const leader = up.filter(({ status }) => status?.role === 'leader')
    const nodes = (args.has('leader') ? leader : up).flatMap(({ address }) => address ?? [])
    if (nodes.length === 0) {
      terminal.error('Nobody leads: try again in a moment')
      return 1
    }
    const requests = putRequests(nodes[0] as Address, keys, valueBytes)
    const report = await measure({ ...options, nodes, requests })
    tell(args, terminal, report, formatReport(report, nodes))
    return report.puts > 0 ? 0 : 1
  } catch (error) {
    return unanswered(terminal, error)
  }
}

async function kills(args: Arguments, terminal: Terminal, directory: string): Promise<ExitCode> {
  const electionTimeoutMs = args.number('election-ms', 150, 1, 600_000)
  const report = await runKills({
    ...local(args, terminal, directory),
    kills: args.number('kills', 200, 1, 100_000),
    connections: args.number('connections', 16, 1, 4096),
    patienceMs: Math.max(30_000, 20 * electionTimeoutMs),
  })
  return judge(args, terminal, { ...report, aims: killsAims(report, electionTimeoutMs) }, formatKills(report))
}

async function soak(args: Arguments, terminal: Terminal, directory: string): Promise<ExitCode> {
  const minutes = Number(args.text('minutes') ?? '30')
  if (!(minutes > 0 && minutes <= 100_000))
    throw new CommandLineError(`Expected --minutes to be a number > 0, got '${args.text('minutes')}'`)
  const joinMegabytes = args.number('join-mb', 0, 0, 100_000)
  const report = await runSoak({
    ...local(args, terminal, directory),
    minutes,
    rate: args.number('rate', 5000, 1, 1_000_000),
    connections: args.number('connections', 256, 1, 4096),
    joinMegabytes,
  })
  return judge(args, terminal, { ...report, aims: soakAims(report, joinMegabytes) }, formatSoak(report))
}

function judge(
  args: Arguments,
  terminal: Terminal,
  report: { readonly aims: readonly Aim[] },
  lines: readonly string[],
): ExitCode {
  tell(args, terminal, report, [...lines, ...report.aims.map(formatAim)])
  return report.aims.some(({ holds }) => holds === false) ? 1 : 0
}

/** A cluster of its own. */
function local(
  args: Arguments,
  terminal: Terminal,
  directory: string,
): LocalOptions & { stop: AbortSignal; tell: (line: string) => void } {
  const say = (line: string): void => {
    if (!args.has('json')) terminal.out(line)
  }
  say(`3 nodes; logs and data are in ${directory}`)
  return {
    nodes: 3,
    port: args.number('port', 8600, 1, 60_000),
    directory,
    pace: paceFrom(args),
    stop: terminal.stop,
    tell: say,
  }
}

function tell(args: Arguments, terminal: Terminal, report: unknown, lines: readonly string[]): void {
  if (args.has('json')) terminal.out(JSON.stringify(report))
  else for (const line of lines) terminal.out(line)
}
