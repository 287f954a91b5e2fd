/** Checks the deployment files without Docker or Kubernetes. */

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { expect, onTestFinished, test } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { formatAddress } from '../address.ts'
import { addStartCommand, type StartOptions } from '../cli/start.ts'
import { TestCluster } from './support/cluster.ts'

const folder = 'examples/kv/deploy'
const read = (name: string): string => readFileSync(join(folder, name), 'utf8')

interface Compose {
  readonly services: Record<
    string,
    { command: string; ports: string[]; volumes: string[]; networks: string[] }
  >
  readonly volumes: Record<string, null>
  readonly networks: Record<string, { internal?: boolean } | null>
}

/** Parses a `start` command line without running it. Throws if it is invalid. */
function parseStart(argv: readonly string[]): StartOptions {
  const program = new Command().exitOverride()
  const start = addStartCommand(program).action(() => {})
  program.parse(argv, { from: 'user' })
  return start.opts<StartOptions>()
}

test('docker-compose.yml starts five distinct nodes with the same peers', () => {
  const { services, volumes, networks } = parse(read('docker-compose.yml'), { merge: true }) as Compose
  expect(networks['nodes']?.internal).toBe(true)
  const all = Object.entries(services).map(([name, service]) => ({
    name,
    service,
    args: parseStart(service.command.split(' ')),
  }))
  expect(all.map(({ args }) => args.id)).toEqual([1, 2, 3, 4, 5])
  for (const { name, args, service } of all) {
    const { ports, volumes: mounts, networks: joined } = service
    const { id, peers } = args
    expect(peers).toEqual(all[0]!.args.peers)
    expect([peers.size, peers.get(id)?.host]).toEqual([5, name])
    expect(args.listen).toEqual({ host: '0.0.0.0', port: peers.get(id)?.port })
    expect(ports).toEqual([`${formatAddress(args.advertiseHttp!)}:${args.http?.port}`])
    expect(mounts).toEqual([`${name}:${args.data}`])
    expect(Object.keys(volumes)).toContain(name)
    expect(joined).toEqual(Object.keys(networks))
  }
})

interface Manifest {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly spec: Record<string, unknown>
}

test('kubernetes.yaml has consistent peer addresses and a disruption budget that keeps a quorum', () => {
  const documents = parseAllDocuments(read('kubernetes.yaml'))
  expect(documents.flatMap(({ errors }) => errors)).toEqual([])
  const all = documents.map((document) => document.toJS() as Manifest)
  const set = all.find(({ kind }) => kind === 'StatefulSet')!.spec as {
    replicas: number
    serviceName: string
    selector: { matchLabels: object }
    template: { metadata: { labels: object }; spec: { containers: Container[]; volumes: { name: string }[] } }
    volumeClaimTemplates: { metadata: { name: string } }[]
  }
  const headless = all.find(({ kind, metadata }) => kind === 'Service' && metadata.name === set.serviceName)!
  expect(headless.spec).toMatchObject({ clusterIP: 'None', publishNotReadyAddresses: true })
  const budget = all.find(({ kind }) => kind === 'PodDisruptionBudget')!.spec
  expect(set.replicas - (budget['maxUnavailable'] as number)).toBeGreaterThan(set.replicas / 2)
  const { labels } = set.template.metadata
  expect([set.selector.matchLabels, (budget['selector'] as { matchLabels: object }).matchLabels]).toEqual([
    labels,
    labels,
  ])
  for (const { kind, spec } of all) if (kind === 'Service') expect(spec['selector']).toEqual(labels)

  const [container] = set.template.spec.containers
  expect(container).toMatchObject({ imagePullPolicy: 'IfNotPresent' })
  const { readinessProbe, livenessProbe, volumeMounts, ports } = container!
  expect([readinessProbe.httpGet.path, livenessProbe.httpGet.path]).toEqual(['/ready', '/health'])
  const volumes = [...set.template.spec.volumes, ...set.volumeClaimTemplates.map(({ metadata }) => metadata)]
  expect(volumeMounts.map(({ name }) => name).toSorted()).toEqual(volumes.map(({ name }) => name).toSorted())
  const firstPod = parseStart(expandArguments(container!, 'kv-0'))
  for (let pod = 0; pod < set.replicas; pod++) {
    const { id, peers, tlsCert, data, allowHost } = parseStart(expandArguments(container!, `kv-${pod}`))
    expect(allowHost).toEqual(expect.arrayContaining(['kv', 'kv.demo.svc.cluster.local']))
    expect([id, peers.size]).toEqual([pod + 1, set.replicas])
    expect(peers).toEqual(firstPod.peers)
    expect(peers.get(id)).toEqual({ host: `kv-${pod}.${set.serviceName}`, port: 9000 })
    expect(tlsCert).toBe(`/tls/${id}.crt`)
    expect(ports.map(({ containerPort }) => containerPort)).toEqual([8000, 9000])
    expect(volumeMounts.map(({ mountPath }) => mountPath)).toContain(data)
  }
})

interface Container {
  readonly command: readonly [string, string]
  readonly args: readonly [string]
  readonly ports: readonly { readonly containerPort: number }[]
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[]
  readonly readinessProbe: { readonly httpGet: { readonly path: string } }
  readonly livenessProbe: { readonly httpGet: { readonly path: string } }
}

/** Runs the container's shell script and returns the arguments that it would pass to the program. */
function expandArguments({ command: [shell, flag], args: [script] }: Container, hostname: string): string[] {
  const dryRun = script.replace('exec node kv.cjs', String.raw`printf '%s\n'`)
  const env = { HOSTNAME: hostname, NAMESPACE: 'demo', PATH: process.env['PATH'] ?? '' }
  return execFileSync(shell, [flag, dryRun], { env, encoding: 'utf8' }).trim().split('\n')
}

test('the Dockerfile builds a bundle that serves requests without node_modules', async () => {
  const lines = read('Dockerfile').split('\n')
  const root = mkdtempSync(join(tmpdir(), 'quorate-docker-'))
  onTestFinished(() => rmSync(root, { recursive: true }))

  const build = join(root, 'build')
  mkdirSync(build)
  symlinkSync(resolve('node_modules'), join(build, 'node_modules'))
  const sources = lines
    .filter((line) => /^COPY (?!--from)/.test(line))
    .flatMap((line) => line.split(' ').slice(1, -1))
  for (const path of sources) cpSync(path, join(build, path), { recursive: true })
  const buildArgs = lines
    .find((line) => line.startsWith('RUN npx esbuild'))!
    .split(' ')
    .slice(3)
  execFileSync(resolve('node_modules/.bin/esbuild'), [...buildArgs, '--log-level=error'], { cwd: build })

  expect(lines).toContain('ENTRYPOINT ["node", "kv.cjs"]')
  const cluster = await TestCluster.create(1)
  cluster.program = join(root, 'kv.cjs')
  cpSync(join(build, 'kv.cjs'), cluster.program)
  cluster.startNode(1)
  await cluster.ready(1)
  expect((await cluster.request(1, 'PUT', '/kv/a', 'x')).status).toBe(201)
})
