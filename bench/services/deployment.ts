/** Starts three instances of an application, each with one member of quorate or of etcd. */

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError } from '../../tools/support/compile.ts'
import { buildGoProgram, bundledScript } from '../build.ts'
import { freeAddresses, type StartNode, type StartProgram } from '../node/workspace.ts'
import { parseHello, parseObject, type Worker, WorkerError } from '../worker.ts'

export interface Instance {
  readonly name: string
  readonly version: string
  readonly application: Worker
  /** For quorate, this is the application itself. */
  readonly member: Worker
  /** The application, and its etcd member if it has one. */
  readonly processes: readonly Worker[]
}

export interface Deployment {
  readonly instances: Instance[]
  /** Starts an instance that was killed, with its data. */
  readonly start: (name: string) => Promise<Instance>
  /** Starts a client of this instance's member. */
  readonly startClient: (instance: Instance, timeoutMs?: number) => Promise<Worker>
}

const timeoutMs = 60_000
/** Short, because the measured restart of etcd includes the wait for its server. */
const pollMs = 10

/**
 * Builds the etcd server and returns its path.
 * @throws UnavailableError if Go is missing or a download fails
 */
export function buildEtcd(): Promise<string> {
  return buildGoProgram('etcd', 'bench/services/etcd')
}

/** @throws UnavailableError if the download fails */
export function installEtcd3(): void {
  const cwd = 'bench/services'
  if (existsSync(`${cwd}/node_modules/etcd3`)) return
  const command =
    'npm install --prefix . --no-package-lock --ignore-scripts --no-audit --no-fund --loglevel=error'
  if (spawnSync(command, { cwd, shell: true, stdio: ['ignore', 'ignore', 'inherit'] }).status !== 0)
    throw new UnavailableError(`Cannot install etcd3 in ${cwd}`)
}

export async function deployQuorate(start: StartNode): Promise<Deployment> {
  const members = named('quorate', await freeAddresses(3))
  const deployment = await deploy(members, async (name) => {
    const application = start(bundledScript('embedded-process'), { name, members })
    const { version } = await application.receive(parseHello)
    return { name, version, application, member: application, processes: [application] }
  })
  const startClient = async ({ name }: Instance, clientTimeoutMs?: number): Promise<Worker> => {
    const client = start(bundledScript('embedded-process'), {
      name: 'client',
      clientTimeoutMs,
      members: { [name]: members[name] as string },
    })
    await client.receive(parseHello)
    return client
  }
  return { ...deployment, startClient }
}

/**
 * etcd's defaults match quorate's: an fsync before each acknowledgment, heartbeats of 100 ms and an election
 * timeout of 1 s.
 */
export async function deployEtcd(
  program: string,
  start: StartNode,
  startProgram: StartProgram,
): Promise<Deployment> {
  const addresses = await freeAddresses(6)
  const [members, peers] = [named('etcd', addresses.slice(0, 3)), named('etcd', addresses.slice(3))]
  const cluster = Object.entries(peers).map(([name, address]) => `${name}=http://${address}`)
  const startApplication = (name: string): Worker =>
    start(bundledScript('etcd-client-process'), { name, members })
  const deployment = await deploy(members, async (name) => {
    const [clientUrl, peerUrl] = [`http://${members[name]}`, `http://${peers[name]}`]
    const server = startProgram(name, (directory) => ({
      program,
      args: [
        `--name=${name}`,
        `--data-dir=${directory}`,
        // The benchmark does not compact the history, which would exceed the default quota of 2 GiB.
        '--quota-backend-bytes=8000000000',
        `--listen-client-urls=${clientUrl}`,
        `--advertise-client-urls=${clientUrl}`,
        `--listen-peer-urls=${peerUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=${cluster.join()}`,
      ],
    }))
    await waitFor(`${name} to start`, [server], () =>
      fetch(`${clientUrl}/health`, { signal: AbortSignal.timeout(1000) }).then(
        ({ ok }) => ok,
        () => false,
      ),
    )
    const application = startApplication(name)
    const { version } = await application.receive(parseHello)
    return { name, version, application, member: server, processes: [server, application] }
  })
  const startClient = async ({ name }: Instance): Promise<Worker> => {
    const client = startApplication(name)
    await client.receive(parseHello)
    return client
  }
  return { ...deployment, startClient }
}

/** Resolves with the instance whose member leads and with one whose member follows. */
export async function roles({ instances }: Deployment): Promise<{ leader: Instance; follower: Instance }> {
  const applications = instances.map(({ application }) => application)
  let leaders: Instance[] = []
  await waitFor('one leader', applications, async () => {
    const statuses = await Promise.all(applications.map((one) => one.request('status', parseObject)))
    leaders = instances.filter((_, i) => statuses[i]?.['isLeader'] === true)
    return leaders.length === 1
  })
  const leader = leaders[0] as Instance
  return { leader, follower: instances.find((instance) => instance !== leader) as Instance }
}

async function deploy(members: object, start: Deployment['start']): Promise<Omit<Deployment, 'startClient'>> {
  return { instances: await Promise.all(Object.keys(members).map(start)), start }
}

function named(service: string, addresses: readonly string[]): Record<string, string> {
  return Object.fromEntries(addresses.map((address, i) => [`${service}-${i + 1}`, address]))
}

async function waitFor(what: string, workers: Worker[], condition: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!(await condition())) {
    if (performance.now() > deadline)
      throw new WorkerError(`timed out waiting for ${what}\n${workers.map(({ stderr }) => stderr).join('')}`)
    await sleep(pollMs)
  }
}
