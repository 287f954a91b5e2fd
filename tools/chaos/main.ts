/** Entry point of `npm run kv -- chaos`. */

import { fork } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import {
  basePortOption,
  electionOption,
  heartbeatOption,
  integerArg,
  positiveNumberArg,
  type TimingOptions,
} from '../../examples/kv/cli/options.ts'
import { createProgram, runProgram } from '../../examples/kv/cli/program.ts'
import { secretVariable } from '../../examples/kv/cli/start.ts'
import { LocalCluster } from '../../examples/kv/harness/local-cluster.ts'
import type { SetLinks } from './proxy.ts'
import { type ChaosOptions, formatReport, passed, runChaos } from './run.ts'

async function chaos(
  options: ChaosOptions & TimingOptions & { nodes: number; port: number; json?: true },
): Promise<void> {
  const { nodes, port, seed, history, json } = options
  // Report an unwritable path before the run.
  if (history !== undefined) writeFileSync(history, '')
  const log = json ? (): void => {} : console.log
  // The proxy needs plaintext.
  Reflect.deleteProperty(process.env, secretVariable)
  const proxy = fork(new URL('proxy-process.ts', import.meta.url), [`${nodes}`, `${port}`], {
    detached: true,
  })
  try {
    const members = await new Promise<string>((resolve, reject) => {
      proxy.once('message', resolve)
      proxy.once('exit', (code) => reject(new Error(`The proxy exited with code ${code}`)))
    })
    const setLinks: SetLinks = (...args) => void proxy.send(args)
    const extraArgs = (): string[] => [members, '--snapshot-entries=2000']
    await LocalCluster.run({ ...options, extraArgs }, async (cluster) => {
      log(`${nodes} nodes in ${cluster.options.directory}, seed ${seed}`)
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
      integerArg(0, 2 ** 32 - 1),
      Date.now() % 1_000_000,
    )
    .addOption(basePortOption(8400))
    .addOption(heartbeatOption)
    .addOption(electionOption)
    .option('--history <file>', 'write the history to this file, for `npm run linearizability`')
    .option('--json', 'print the report as JSON')
    .action(chaos),
)
