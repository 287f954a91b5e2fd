/** `up`: a whole cluster on this machine, a process for each node, until it is interrupted. */

import type { ChildProcess } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { pageAddress } from '../../visualizer/served-at.ts'
import { CommandLineError } from '../arguments.ts'
import { nodeArguments, paceFlags, paceFrom, startAgain } from '../local/local-nodes.ts'
import { plainProgram } from '../local/program.ts'
import type { Command, ExitCode, Terminal } from './command.ts'

export const up: Command = {
  names: [],
  flags: {
    nodes: { type: 'string' },
    port: { type: 'string' },
    data: { type: 'string' },
    ...paceFlags,
  },
  summary: 'run a cluster of processes on this machine; Ctrl-C stops it',
  help: [
    '--nodes 5            how many, from 1 to 9',
    '--port 8000          node 1 answers clients at the port after it, and nodes at the port 1000 beyond that',
    '--data DIR           where the data is; else a new folder among the temporary ones',
    '--heartbeat-ms, --election-ms   as of start',
    'Exit code 2 if a node cannot start, and the others are stopped then; 1 if one has failed later.',
  ],
  async run(args, terminal) {
    const count = args.number('nodes', 5, 1, 9)
    const port = args.number('port', 8000, 1, 60_000)
    const directory = args.text('data') ?? mkdtempSync(join(tmpdir(), 'quorate-kv-'))
    const more = paceFrom(args)
    const program = await plainProgram(directory).catch((error: unknown) => {
      throw new CommandLineError(`Nothing can be put into ${directory}: ${(error as Error).message}`)
    })
    const processes = Array.from({ length: count }, (_, i) =>
      run(i + 1, [...nodeArguments({ id: i + 1, count, port, directory }), ...more], program, terminal),
    )
    terminal.out(`${count} nodes, with their data in ${directory}; Ctrl-C stops them, and the data stays`)
    const clientsAt = processes.map((_, i) => `127.0.0.1:${port + i + 1}`).join(',')
    terminal.out(`See them at work: npm run visualizer, then ${pageAddress}#live=${clientsAt}`)
    if (port !== 8000) terminal.out(`Other commands find them with --at 127.0.0.1:${port + 1}`)
    const onStop = (): void => {
      // A second signal would end a node without its handing over.
      for (const { child } of processes) if (!child.killed) child.kill('SIGTERM')
    }
    if (terminal.stop.aborted) onStop()
    terminal.stop.addEventListener('abort', onStop)
    const codes = await Promise.all(
      processes.map(async ({ ended }) => {
        const code = await ended
        if (code === 2) onStop()
        return code
      }),
    )
    if (codes.includes(2)) return 2
    return codes.some((code) => code !== 0) ? 1 : (0 satisfies ExitCode)
  },
}

function run(
  id: number,
  args: readonly string[],
  program: readonly string[],
  terminal: Terminal,
): { child: ChildProcess; ended: Promise<number | null> } {
  const child = startAgain([...args, '--tethered'], program)
  if (child.stdout !== null) relay(child.stdout, terminal.out)
  if (child.stderr !== null) relay(child.stderr, terminal.error)
  const ended = new Promise<number | null>((resolve) => {
    child.on('error', (error) => {
      terminal.error(`node ${id} cannot be started: ${error.message}`)
      resolve(2)
    })
    child.on('exit', (code, signal) => {
      if (code !== 0) terminal.error(`node ${id} ended with ${signal ?? `exit code ${code}`}`)
      resolve(code)
    })
  })
  return { child, ended }
}

function relay(from: Readable, to: (line: string) => void): void {
  createInterface({ input: from }).on('line', to)
}
