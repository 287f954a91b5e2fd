/** Checks the deployment files without Docker or Kubernetes. */

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { expect, onTestFinished, test } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { formatAddress } from '../address.ts'
import { addStartCommand, secretVariable, type StartOptions } from '../cli/start.ts'
import { TestCluster } from './support/cluster.ts'

const folder = 'examples/kv/deploy'
const read = (name: string): string => readFileSync(join(folder, name), 'utf8')

interface Compose {
  readonly services: Record<
    string,
    { command: string; ports: string[]; volumes: string[]; environment: Record<string, string> }
  >
  readonly volumes: Record<string, null>
}

/** Parses a `start` command line without running it. Throws if it is invalid. */
function parseStart(argv: readonly string[]): StartOptions {
  const program = new Command().exitOverride()
  const start = addStartCommand(program).action(() => {})
  program.parse(argv, { from: 'user' })
  return start.opts<StartOptions>()
}

test('docker-compose.yml starts five distinct nodes with the same founders and a secret', () => {
  const { services, volumes } = parse(read('docker-compose.yml'), { merge: true }) as Compose
  const names = Object.keys(services)
  expect(names).toHaveLength(5)
  for (const [name, { command, ports, volumes: mounts, environment }] of Object.entries(services)) {
    const args = parseStart(command.split(' '))
    const members = Object.fromEntries(names.map((member) => [member, `${member}:9000`]))
    expect([args.name, args.members, args.listen]).toEqual([name, members, '0.0.0.0:9000'])
    expect(environment).toHaveProperty(secretVariable)
    expect(ports).toEqual([`${formatAddress(args.advertiseHttp!)}:${args.http.port}`])
    expect(mounts).toEqual([`${name}:${args.data}`])
    expect(Object.keys(volumes)).toContain(name)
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
    template: { metadata: { labels: object }; spec: { containers: Container[] } }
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
  expect(volumeMounts.map(({ name }) => name)).toEqual(
    set.volumeClaimTemplates.map(({ metadata }) => metadata.name),
  )
  expect(ports.map(({ containerPort }) => containerPort)).toEqual([8000, 9000])
  expect(container!.env.map(({ name }) => name)).toContain(secretVariable)
  const address = (pod: string): string => `${pod}.${set.serviceName}:9000`
  const members = Object.fromEntries(['kv-0', 'kv-1', 'kv-2'].map((pod) => [pod, address(pod)]))
  // Also beyond `replicas`, which must be the only change that scaling up needs.
  for (const name of ['kv-0', 'kv-4', 'kv-11']) {
    const options = parseStart(expandArguments(container!, name))
    expect(options).toMatchObject({
      name,
      members,
      advertise: address(name),
      data: volumeMounts[0]!.mountPath,
    })
    expect(options.allowHost).toEqual(expect.arrayContaining(['kv', 'kv.demo.svc.cluster.local']))
  }
})

interface Container {
  readonly args: readonly string[]
  readonly env: readonly { readonly name: string; readonly valueFrom: { fieldRef?: { fieldPath: string } } }[]
  readonly ports: readonly { readonly containerPort: number }[]
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[]
  readonly readinessProbe: { readonly httpGet: { readonly path: string } }
  readonly livenessProbe: { readonly httpGet: { readonly path: string } }
}

/** Substitutes `$(VARIABLE)` in the container's arguments, as Kubernetes does. */
function expandArguments({ args, env }: Container, pod: string): string[] {
  const fields: Record<string, string> = { 'metadata.name': pod, 'metadata.namespace': 'demo' }
  const expand = (reference: string, variable: string): string =>
    fields[env.find(({ name }) => name === variable)?.valueFrom.fieldRef?.fieldPath ?? ''] ?? reference
  return args.map((arg) => arg.replaceAll(/\$\((\w+)\)/g, expand))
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
