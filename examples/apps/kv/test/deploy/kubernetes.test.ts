import { rmSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { parseAllDocuments } from 'yaml'
import type { TestProcess } from '../../../../../tools/support/processes.ts'
import { nodeIds } from '../../cli/local-node.ts'
import { eventually, type TestCluster } from '../support/cluster.ts'
import {
  type Container,
  containerName,
  createCluster,
  credentials,
  execQuorate,
  readDeployFile,
  startContainer,
} from './deployment.ts'
import { Writer } from './writer.ts'

interface Manifest {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly spec: unknown
}

interface KeyRef {
  readonly name: string
  readonly key: string
}

interface ContainerSpec {
  readonly args: string[]
  readonly env: {
    name: string
    valueFrom: { fieldRef?: { fieldPath: string }; secretKeyRef?: KeyRef }
  }[]
  readonly volumeMounts: [{ name: string; mountPath: string }]
}

const manifests = parseAllDocuments(readDeployFile('kubernetes.yaml')).map((item) => item.toJS() as Manifest)
const specOf = (kind: string, name = 'kv'): unknown =>
  manifests.find((manifest) => manifest.kind === kind && manifest.metadata.name === name)?.spec
const statefulSet = specOf('StatefulSet') as {
  replicas: number
  serviceName: string
  template: { metadata: { labels: object }; spec: { containers: [ContainerSpec] } }
}
const { replicas, serviceName, template } = statefulSet
const [container] = template.spec.containers
const maxReplicas = replicas + 1

/**
 * Resolves the environment and substitutes it in the arguments, as the kubelet does at every container start.
 */
function podOf(cluster: TestCluster, id: number): Container {
  const fields: Record<string, string> = { 'metadata.name': containerName(id), 'metadata.namespace': 'demo' }
  const env: Record<string, string> = {}
  for (const { name, valueFrom } of container.env) {
    const { fieldRef, secretKeyRef } = valueFrom
    env[name] =
      fieldRef === undefined
        ? (credentials as Record<string, string>)[secretKeyRef!.key]!
        : fields[fieldRef.fieldPath]!
  }
  const addresses: Record<string, string> = {
    '0.0.0.0:8000': `0.0.0.0:${cluster.httpPort(id)}`,
    '127.0.0.1:9000': cluster.raftAddress(id),
    '0.0.0.0:9000': cluster.raftAddress(id).replace('127.0.0.1', '0.0.0.0'),
  }
  for (const peer of nodeIds(maxReplicas)) {
    addresses[`${containerName(peer)}.${serviceName}:8000`] = cluster.httpAddress(peer)
    addresses[`${containerName(peer)}.${serviceName}:9000`] = cluster.raftAddress(peer)
  }
  const args = container.args.map((arg) =>
    arg.replaceAll(/\$\((\w+)\)/g, (reference, name: string) => env[name] ?? reference),
  )
  const volumePath = container.volumeMounts[0].mountPath
  return { args, env, volumePath, addresses }
}

function startPod(cluster: TestCluster, id: number): TestProcess {
  return startContainer(cluster, id, podOf(cluster, id))
}

test('the services, the network policy and the disruption budget match the pods', () => {
  const { labels } = template.metadata
  const pods = { matchLabels: labels }
  expect(specOf('Service', serviceName)).toMatchObject({
    clusterIP: 'None',
    publishNotReadyAddresses: true,
    selector: labels,
  })
  expect(specOf('Service')).toEqual({ selector: labels, ports: [{ name: 'http', port: 8000 }] })
  expect(specOf('PodDisruptionBudget')).toEqual({ maxUnavailable: 1, selector: pods })
  expect(specOf('NetworkPolicy')).toMatchObject({
    podSelector: pods,
    ingress: [
      { from: [{ podSelector: pods }], ports: [{ port: 'raft' }, { port: 'http' }] },
      { ports: [{ port: 'http' }] },
    ],
  })
  expect(statefulSet).toMatchObject({
    podManagementPolicy: 'Parallel',
    persistentVolumeClaimRetentionPolicy: { whenScaled: 'Retain', whenDeleted: 'Retain' },
    volumeClaimTemplates: [{ metadata: { name: container.volumeMounts[0].name } }],
  })
  expect(container).toMatchObject({
    ports: [
      { name: 'http', containerPort: 8000 },
      { name: 'raft', containerPort: 9000 },
    ],
    readinessProbe: { httpGet: { path: '/ready', port: 'http' } },
    livenessProbe: { httpGet: { path: '/health', port: 'http' } },
  })
})

// This starts more than a dozen processes in turn, which exceeds the default timeout on a loaded machine.
test('loses no acknowledged write in a scale-up, a rolling restart, lost volumes and a scale-down', async () => {
  const cluster = await createCluster(maxReplicas)
  const [initial, all] = [nodeIds(replicas), nodeIds(maxReplicas)]
  const status = async (id: number) => (await cluster.request(id, 'GET', '/status')).json
  const quorate = (...args: string[]) => execQuorate(cluster, 1, { ...podOf(cluster, 1), args })
  const deleteVolume = (id: number): void => rmSync(cluster.dataDirectory(id), { recursive: true })

  for (const id of initial) startPod(cluster, id)
  for (const id of initial) await cluster.ready(id)
  const host = 'kv.demo.svc.cluster.local:8000'
  expect((await cluster.request(1, 'PUT', '/kv/first', 'first', { host })).status).toBe(201)
  expect((await fetch(`http://${cluster.httpAddress(1)}/kv/first`)).status).toBe(401)
  const { clusterId } = await status(1)
  const hasFiveVoters = async (id: number) => ((await status(id))['voters'] as string[]).length === 5
  const expectMembers = async (id: number, ids: readonly number[]): Promise<void> => {
    const { voters, learners, ...rest } = await status(id)
    expect(new Set([voters, learners].flat())).toEqual(new Set(ids.map(containerName)))
    expect(voters).toHaveLength(5)
    expect(rest).toMatchObject({ clusterId })
  }
  await eventually(() => hasFiveVoters(1))

  const writers = [1, 3, replicas].map((id) => new Writer(cluster, id))
  const stopWriters = async (): Promise<void> => void (await Promise.all(writers.map((item) => item.stop())))
  onTestFinished(stopWriters)
  const progress = () =>
    Promise.all(writers.filter((item) => !item.isRestarting).map((item) => item.progress()))
  const restart = async (id: number, stop: (pod: TestProcess) => Promise<void>): Promise<void> => {
    const writer = writers.find((item) => item.id === id)
    if (writer) writer.isRestarting = true
    await stop(cluster.process(id))
    await progress()
    startPod(cluster, id)
    await cluster.ready(id)
    // The controller proceeds as soon as the pod is ready.
    await expectMembers(id, all)
    await writer?.progress()
    if (writer) writer.isRestarting = false
  }
  const terminate = async (pod: TestProcess): Promise<void> => expect(await pod.kill('SIGTERM')).toBe(0)

  // Scale up.
  await progress()
  startPod(cluster, maxReplicas)
  await cluster.ready(maxReplicas)
  await expectMembers(maxReplicas, all)

  // A rolling update starts at the highest ordinal.
  for (const id of all.toReversed()) await restart(id, terminate)

  // Lose the volume of an initial member while it is the leader, and then that of a pod that joined. After a
  // slow restart, one pod may have lost its vote.
  const leader = ((await status(1))['voters'] as string[]).includes(containerName(1)) ? 1 : 2
  // A transfer must finish within one election timeout, which can fail on a loaded machine.
  await eventually(() => quorate('transfer-leader', containerName(leader)).then(() => true))
  await eventually(async () => (await status(leader))['role'] === 'leader')
  for (const id of [leader, replicas]) {
    await restart(id, async (pod) => {
      await pod.kill()
      deleteVolume(id)
    })
  }

  // Scale down. The pod cannot return with its old volume.
  await terminate(cluster.process(maxReplicas))
  await quorate('member', 'remove', containerName(maxReplicas), '--yes')
  startPod(cluster, maxReplicas)
  await eventually(async () => (await cluster.request(maxReplicas, 'GET', '/ready')).text.includes('removed'))

  await progress()
  await stopWriters()
  expect(writers.flatMap(({ failures }) => failures)).toEqual([])
  await eventually(() => hasFiveVoters(1))
  await cluster.converged(initial)
  for (const id of initial) await expectMembers(id, initial)
  for (const key of ['first', ...writers.flatMap(({ acknowledged }) => acknowledged)])
    expect((await cluster.request(1, 'GET', `/kv/${key}?consistency=local`)).text).toBe(key)
}, 600_000)
