/** Entry point of `npm run kv -- replace`. */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createProgram, integerArg } from '../../../examples/arguments.ts'
import { formatAddress } from '../../../examples/kv/address.ts'
import { dataDirectory, httpAddress, raftAddress } from '../../../examples/kv/cli/local-node.ts'
import { basePortOption } from '../../../examples/kv/cli/options.ts'
import { runProgram } from '../../../examples/kv/cli/program.ts'
import { checkLinearizability } from '../../linearizability/index.ts'
import { type ClusterOptions, ProcessCluster } from '../process-cluster.ts'
import { Workload } from '../workload.ts'
import type { MemberOptions, MemberState } from './member-process.ts'

interface Options extends ClusterOptions {
  readonly groups: number
  readonly rounds: number
  readonly clients: number
}

/** Each node number is a slot behind a load balancer. Each machine in it has a new name, IP address and directory. */
class AutoscalingGroup extends ProcessCluster {
  readonly #groups: number
  /** The number of the current machine in each slot. */
  readonly #machines = new Map<number, number>()
  #lastMachine = 0
  #version = 1

  constructor(options: Options) {
    super(options, 'tools/chaos/replace/member-process.ts')
    this.#groups = options.groups
  }

  protected spawn(id: number): ChildProcessWithoutNullStreams {
    const { directory, port, nodes, electionMs } = this.options
    const machine = ++this.#lastMachine
    const zone = join(directory, 'zone.json')
    const raftPort = raftAddress(port, 1).port
    this.#machines.set(id, machine)
    writeFileSync(`${zone}.new`, JSON.stringify(Array.from(this.#machines.values(), (n) => `127.0.1.${n}`)))
    renameSync(`${zone}.new`, zone)
    const member: MemberOptions = {
      name: `m${machine}`,
      directory: dataDirectory(directory, id),
      listen: `127.0.1.${machine}:${raftPort}`,
      join: `members.test:${raftPort}`,
      httpPort: httpAddress(port, id).port,
      zone,
      size: nodes,
      groups: this.#groups,
      version: this.#version,
      electionTimeoutMs: electionMs,
    }
    return spawn(process.execPath, [this.program, JSON.stringify(member)], { detached: true })
  }

  /** Waits until the cluster tolerates a failure again, and the current machines have all replicas. */
  waitUntilReady(): Promise<void> {
    const names = Array.from(this.#machines.values(), (machine) => `m${machine}`)
    return this.#waitForAll(
      `${names.join(', ')} to be the working voters`,
      ({ health, cluster, groups }) =>
        health === 'ready' &&
        cluster.members.every(({ name, role }) => role === 'learner' || names.includes(name)) &&
        cluster.failureTolerance === Math.floor((names.length - 1) / 2) &&
        groups.every((hosts) => hosts?.every((host) => names.includes(host)) === true),
    )
  }

  /** Replaces the machines under load, and returns whether the history is linearizable. */
  async test({ rounds, clients }: Options): Promise<boolean> {
    const workload = new Workload(this.addresses, { keys: 2 * clients }, Math.random)
    let isDone = false
    const load = workload.run(clients, () => isDone)
    try {
      for (let round = 1; round <= rounds; round++)
        await this.#replaceAll(round, round === Math.ceil(rounds / 2), workload)
      await this.#waitForAll(
        'version 2 to be in use, and the dead members to be removed',
        ({ cluster, newCommands }) => newCommands > 0 && cluster.members.length === this.ids.length,
      )
    } finally {
      isDone = true
      await load
    }
    const isReadable = await workload.readAll(this.signal)
    workload.close()
    const { verdict, keys } = checkLinearizability(workload.recorder.operations())
    const hasPassed = isReadable && verdict === 'linearizable'
    const outcome = isReadable ? `the history of ${keys} keys is ${verdict}` : 'some keys cannot be read'
    console.log(`${hasPassed ? 'PASS' : 'FAIL'}: ${outcome}; operations: ${JSON.stringify(workload.counts)}`)
    return hasPassed
  }

  async #replaceAll(round: number, isUpgrade: boolean, workload: Workload): Promise<void> {
    if (isUpgrade) this.#version = 2
    for (const id of this.ids) {
      const [dead, start, { writes }] = [this.#machines.get(id), performance.now(), workload]
      await this.wipe(id)
      this.start(id)
      await this.waitUntilReady()
      await this.waitUntil('writes', () => workload.writes > writes)
      const seconds = ((performance.now() - start) / 1000).toFixed(1)
      const replacement = `m${this.#lastMachine} (version ${this.#version})`
      console.log(
        `round ${round}: ${replacement} replaced m${dead} in ${seconds} s, during ${workload.writes - writes} writes`,
      )
    }
  }

  #waitForAll(description: string, isReached: (state: MemberState) => boolean): Promise<void> {
    const probe = async (address: string): Promise<boolean> => {
      const response = await fetch(`http://${address}/status`, { signal: AbortSignal.timeout(2000) })
      return isReached((await response.json()) as MemberState)
    }
    return this.waitUntil(description, async () => {
      const results = await Promise.all(
        this.addresses.map((one) => probe(formatAddress(one)).catch(() => false)),
      )
      return results.every(Boolean)
    })
  }
}

await runProgram(
  createProgram('kv replace')
    .description(
      'Replace every machine under load with kill -9, upgrade the application once, and check linearizability. Needs the loopback addresses 127.0.1.x, as on Linux.',
    )
    .option('--rounds <count>', 'how often each machine is replaced', integerArg(1, 20), 3)
    .option('--nodes <count>', 'number of machines', integerArg(3, 5), 3)
    .option(
      '--groups <count>',
      'run hosts with this many groups instead of single nodes',
      integerArg(0, 1000),
      0,
    )
    .option('--clients <count>', 'concurrent clients', integerArg(1, 256), 16)
    .option('--election-ms <ms>', 'election timeout', integerArg(100), 1000)
    .addOption(basePortOption(8400))
    .action((options: Options) => {
      const group = new AutoscalingGroup(options)
      return group.run(() => group.test(options))
    }),
)
