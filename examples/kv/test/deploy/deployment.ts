/** Runs the containers of the deployment files as local processes. */

import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect } from 'vitest'
import type { TestProcess } from '../../../../test/support/child.ts'
import { temporaryDirectory } from '../../../../test/support/temporary.ts'
import { tokenVariable } from '../../token.ts'
import { TestCluster } from '../support/cluster.ts'

/** What the operator provides. */
export const credentials = { secret: 'secret-of-the-deployment', token: 'token-of-the-deployment' }

export function readDeployFile(name: string): string {
  return readFileSync(join('examples/kv/deploy', name), 'utf8')
}

/** Node N is the container `kv-<N - 1>`. */
export function containerName(id: number): string {
  return `kv-${id - 1}`
}

/** Creates a cluster whose nodes run the bundle of the Dockerfile, in a directory without node_modules. */
export async function createCluster(size: number): Promise<TestCluster> {
  const dockerfile = readDeployFile('Dockerfile')
  const [build, image] = [temporaryDirectory(), temporaryDirectory()]
  symlinkSync(resolve('node_modules'), join(build, 'node_modules'))
  for (const [sources] of dockerfile.matchAll(/(?<=^COPY )(?!--from).*(?= )/gm))
    for (const path of sources.split(' ')) cpSync(path, join(build, path), { recursive: true })
  const args = /(?<=^RUN npx esbuild ).*/m.exec(dockerfile)![0].split(' ')
  execFileSync(resolve('node_modules/.bin/esbuild'), [...args, '--log-level=error'], { cwd: build })
  expect(dockerfile).toContain('ENTRYPOINT ["node", "kv.cjs"]')

  const cluster = await TestCluster.create(size)
  cluster.program = join(image, 'kv.cjs')
  cluster.env = { [tokenVariable]: credentials.token }
  cpSync(join(build, 'kv.cjs'), cluster.program)
  return cluster
}

export interface Container {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly volumePath: string
  /** Local addresses by the `host:port` that the container uses. Any other address stays as it is. */
  readonly addresses: Readonly<Record<string, string>>
}

/** Starts a node with the arguments and environment of a container. Replaces only addresses and the volume path. */
export function startContainer(cluster: TestCluster, id: number, container: Container): TestProcess {
  const localize = (text: string): string =>
    text
      .replaceAll(/[\w.-]+:\d+/g, (address) => container.addresses[address] ?? address)
      .replace(new RegExp(`(?<=^|=)${container.volumePath}$`), cluster.dataDirectory(id))
  const env = Object.entries(container.env).map(([name, value]) => [name, localize(value)] as const)
  return cluster.startProcess(id, container.args.map(localize), Object.fromEntries(env))
}
