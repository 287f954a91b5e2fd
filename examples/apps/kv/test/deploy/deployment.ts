/** Runs the containers of the deployment files as local processes. */

import { execFile } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import type { TestProcess } from '../../../../../tools/support/processes.ts'
import { execFileSync } from '../../../../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../../../../tools/support/temporary.ts'
import { tokenVariable } from '../../token.ts'
import { TestCluster } from '../support/cluster.ts'

/** What the operator provides. */
export const credentials = { secret: 'secret-of-the-deployment', token: 'token-of-the-deployment' }

export function readDeployFile(name: string): string {
  return readFileSync(join('examples/apps/kv/deploy', name), 'utf8')
}

const dockerfile = readDeployFile('Dockerfile')

/** Node N is the container `kv-<N - 1>`. */
export function containerName(id: number): string {
  return `kv-${id - 1}`
}

/** Creates a cluster whose nodes run the bundle of the Dockerfile, in a directory without node_modules. */
export async function createCluster(size: number): Promise<TestCluster> {
  const [build, image] = [temporaryDirectory(), temporaryDirectory()]
  symlinkSync(resolve('node_modules'), join(build, 'node_modules'))
  for (const [sources] of dockerfile.matchAll(/(?<=^COPY )(?!--from).*(?= )/gm))
    for (const path of sources.split(' ')) cpSync(path, join(build, path), { recursive: true })
  for (const [args] of dockerfile.matchAll(/(?<=^RUN npx esbuild ).*/gm)) {
    execFileSync(resolve('node_modules/.bin/esbuild'), [...args.split(' '), '--log-level=error'], {
      cwd: build,
    })
  }
  for (const [path] of dockerfile.matchAll(/(?<= \/build\/)\S+/g))
    cpSync(join(build, path), join(image, path))
  expect(dockerfile).toContain('ENTRYPOINT ["node", "kv.cjs"]')

  const cluster = await TestCluster.create(size)
  cluster.program = join(image, 'kv.cjs')
  cluster.env = { [tokenVariable]: credentials.token }
  return cluster
}

export interface Container {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly volumePath: string
  /** Local addresses by the `host:port` that the container uses. Any other address stays as it is. */
  readonly addresses: Readonly<Record<string, string>>
}

/** Starts a node with the arguments and environment of a container. */
export function startContainer(cluster: TestCluster, id: number, container: Container): TestProcess {
  const { args, env } = localize(cluster, id, container)
  // A temporary directory takes the place of the volume, and may be on tmpfs.
  return cluster.startProcess(id, [...args, '--disposable'], env)
}

/**
 * Runs the image's `quorate-raft` executable in the environment of a container, and returns its output.
 * Rejects if it fails.
 */
export async function execQuorate(cluster: TestCluster, id: number, container: Container): Promise<string> {
  const { args, env } = localize(cluster, id, container)
  const file = join(
    dirname(cluster.program),
    /(?<=ln -s \/app\/)\S+(?= \/usr\/local\/bin\/quorate-raft )/.exec(dockerfile)![0],
  )
  return (await promisify(execFile)(file, args, { env: { PATH: dirname(process.execPath), ...env } })).stdout
}

/** Adds the variables of the image. Replaces only addresses and the volume path. */
function localize(cluster: TestCluster, id: number, container: Container): Pick<Container, 'args' | 'env'> {
  const replace = (text: string): string =>
    text
      .replaceAll(/[\w.-]+:\d+/g, (address) => container.addresses[address] ?? address)
      .replace(new RegExp(`(?<=^|=)${container.volumePath}$`), cluster.dataDirectory(id))
  const imageEnv = /(?<=^ENV ).*/m
    .exec(dockerfile)![0]
    .split(' ')
    .map((pair) => pair.split('=') as [string, string])
  const env = [...imageEnv, ...Object.entries(container.env)].map(
    ([name, value]) => [name, replace(value)] as const,
  )
  return { args: container.args.map(replace), env: Object.fromEntries(env) }
}
