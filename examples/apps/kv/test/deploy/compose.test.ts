import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { nodeIds } from '../../cli/local-node.ts'
import type { TestCluster } from '../support/cluster.ts'
import {
  type Container,
  containerName,
  createCluster,
  credentials,
  execQuorate,
  readDeployFile,
  startContainer,
} from './deployment.ts'

interface Service {
  readonly command: string
  readonly environment: Record<string, string>
  readonly networks: { readonly raft: { readonly aliases: [string] } }
  readonly ports: string[]
  readonly volumes: [string]
}

const { services, networks } = parse(readDeployFile('docker-compose.yml'), { merge: true }) as {
  services: Record<string, Service>
  networks: Record<string, unknown>
}
const ids = nodeIds(Object.keys(services).length)
const serviceOf = (id: number): Service => services[containerName(id)]!

function containerOf(cluster: TestCluster, id: number): Container {
  const { command, environment, volumes } = serviceOf(id)
  const shell: Record<string, string> = {
    QUORATE_SECRET: credentials.secret,
    QUORATE_KV_TOKEN: credentials.token,
  }
  // Only the form `${NAME:?message}`, which has no default.
  const interpolate = (value: string): string =>
    value.replace(/^\$\{(\w+):\?.*\}$/, (_, name: string) => shell[name]!)
  const env = Object.entries(environment).map(([name, value]) => [name, interpolate(value)] as const)
  const addresses: Record<string, string> = { '0.0.0.0:8000': `0.0.0.0:${cluster.httpPort(id)}` }
  for (const peer of ids) {
    addresses[`${serviceOf(peer).networks.raft.aliases[0]}:9000`] = cluster.raftAddress(peer)
    addresses[serviceOf(peer).ports[0]!.replace(/:8000$/, '')] = cluster.httpAddress(peer)
  }
  return {
    args: command.split(' '),
    env: Object.fromEntries(env),
    volumePath: volumes[0].replace(`${containerName(id)}:`, ''),
    addresses,
  }
}

test('keeps the Raft network internal, publishes only HTTP on loopback, and has no default credentials', () => {
  expect(networks['raft']).toEqual({ internal: true })
  for (const id of ids) {
    expect(serviceOf(id).ports).toEqual([`127.0.0.1:${7999 + id}:8000`])
    for (const name of ['QUORATE_SECRET', 'QUORATE_KV_TOKEN'])
      expect(serviceOf(id).environment[name]).toContain(`\${${name}:?`)
  }
})

test('the services form a cluster that requires the token and accepts peers only on the Raft network', async () => {
  const cluster = await createCluster(ids.length)
  for (const id of ids) startContainer(cluster, id, containerOf(cluster, id))
  for (const id of ids) await cluster.ready(id)
  await cluster.announced(1)
  expect((await cluster.request(1, 'GET', '/members')).json['members']).toMatchObject(
    ids.map((id) => ({ name: containerName(id), role: 'voter', http: cluster.httpAddress(id) })),
  )
  const quorate = (...args: string[]) => execQuorate(cluster, 1, { ...containerOf(cluster, 1), args })
  expect(await quorate('member', 'list')).toContain(cluster.raftAddress(ids.length))
  expect(await quorate('--version')).toMatch(/^\d+\.\d+/)
  for (const id of ids) {
    const host = `${containerName(id)}:8000`
    expect((await cluster.request(id, 'PUT', `/kv/${id}`, 'x', { host })).status).toBe(201)
    expect((await fetch(`http://${cluster.httpAddress(id)}/kv/${id}`)).status).toBe(401)
    // 127.0.0.2 stands for the clients' network. Only Linux routes it by default.
    if (process.platform !== 'linux') continue
    expect((await fetch(`http://127.0.0.2:${cluster.httpPort(id)}/ready`)).status).toBe(200)
    const socket = connect(Number(cluster.raftAddress(id).split(':')[1]), '127.0.0.2')
    await expect(once(socket, 'connect').finally(() => socket.destroy())).rejects.toThrow('ECONNREFUSED')
  }
})
