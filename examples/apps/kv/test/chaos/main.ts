/** Entry point of `npm run kv -- chaos`. */

import { fork } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { createProgram, integerArg, seedArg } from '../../../../../tools/support/arguments.ts'
import { freeBasePort } from '../../../../../tools/support/ports.ts'
import {
  basePortOption,
  electionOption,
  heartbeatOption,
  leasesOption,
  positiveNumberArg,
  secretVariable,
  type TimingOptions,
} from '../../cli/options.ts'
import { runProgram } from '../../cli/program.ts'
import { Kv } from './kv.ts'
import { membersFlag, type SetLinks } from './proxy.ts'
import { type ChaosOptions, formatReport, passed, runChaos } from './run.ts'

async function chaos(
  options: ChaosOptions & TimingOptions & { nodes: number; port?: number; leases?: true; json?: true },
): Promise<void> {
  const { nodes, seed, history, leases, json } = options
  const port = options.port ?? (await freeBasePort(nodes))
  // Report an unwritable path before the run.
  if (history !== undefined) writeFileSync(history, '')
  const log = json ? (): void => {} : console.log
  // The proxy needs plaintext.
  Reflect.deleteProperty(process.env, secretVariable)
  const proxy = fork(new URL('proxy-process.ts', import.meta.url), [`${nodes}`, `${port}`], {
    detached: true,
  })
  try {
    const members = await new Promise<Record<string, string>>((resolve, reject) => {
      proxy.once('message', resolve)
      proxy.once('exit', (code) => reject(new Error(`The proxy exited with code ${code}`)))
    })
    const setLinks: SetLinks = (...args) => void proxy.send(args)
    const cluster = new Kv({ ...options, port }, [membersFlag(members), '--snapshot-entries=2000'])
    await cluster.run(async () => {
      log(
        `${nodes} nodes ${leases ? 'with' : 'without'} leases in ${cluster.options.directory}, seed ${seed}`,
      )
      const report = await runChaos(cluster, setLinks, options, log)
      console.log(json ? JSON.stringify(report) : formatReport(report))
      return passed(report)
    })
  } finally {
    proxy.kill()
  }
}

await runProgram(
  createProgram('kv chaos')
    .description('Start a KV cluster, inject faults under load, and check linearizability and convergence.')
    .option('--minutes <number>', 'duration', positiveNumberArg, 1)
    .option('--nodes <count>', 'number of nodes', integerArg(3, 9), 5)
    .option('--clients <count>', 'concurrent clients', integerArg(1, 256), 128)
    .option(
      '--seed <integer>',
      'random seed; timing still varies between runs',
      seedArg,
      Date.now() % 1_000_000,
    )
    .addOption(basePortOption())
    .addOption(heartbeatOption)
    .addOption(electionOption)
    .addOption(leasesOption)
    .option('--history <file>', 'write the history to this file, for tools/chaos/linearizability')
    .option('--stale-reads', 'read local state, to show that the check detects a violation')
    .option('--json', 'print the report as JSON')
    .action(chaos),
)
