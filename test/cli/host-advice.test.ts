/** Brings hosts into each situation that `quorate status` has advice for, and follows that advice. */

import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { counter, type Host } from '../server/nodes.ts'
import { temporaryDirectory } from '../support/temporary.ts'
import { Deployment } from './deployment.ts'

/** Starts the hosts `a`, `b` and `c`, and a group `g` with the state 7. */
async function withGroup(hosts: string[], options = {}) {
  const cluster = new Deployment('host', options)
  const [a, b, c] = await cluster.bootstrap('a', 'b', 'c')
  await c.instance.createGroup('g', { hosts })
  await (await c.instance.group('g')).propose(7)
  await cluster.untilHealthy()
  return { cluster, a, b, c, FILE: join(temporaryDirectory(), 'backup') }
}

const read = async (host: Host): Promise<number> => (await host.group('g')).read(null)

const addHosts =
  'Start the missing host, or add hosts. `quorate group list` shows how many replicas each group should have. After a scale-down, lower that number with `host.setReplicas`.'

test('a group gets fewer replicas after a scale-down', async () => {
  const { cluster, a } = await withGroup(['a', 'b', 'c'])
  await a.instance.setReplicas('g', 4)
  await cluster.untilAdvice('no host for another', addHosts)
  await a.instance.setReplicas('g', 3)
  await cluster.untilHealthy()
})

test('a host that is down is started again, or replaced', async () => {
  const { cluster, c } = await withGroup(['a', 'b', 'c'])
  await c.stop()
  await cluster.untilAdvice('no host for another', addHosts)
  expect(await cluster.follow('group list')).toContain('g a,b,c 3')
  await c.start()
  await cluster.untilHealthy()

  await c.stop()
  await cluster.untilAdvice(
    'c has been down',
    'Start it again. If it is gone for good, start a new host. Once `quorate group list` shows no group on the old one, run `quorate member remove c`.',
  )
  const d = await cluster.join('d')
  await vi.waitFor(async () => expect(await cluster.follow('group list')).toContain('g a,b,d 3 ok'), 30_000)
  await cluster.follow('member remove')
  await cluster.untilHealthy()
  expect(await read(d.instance)).toBe(7)
})

test('a missing replica is moved by hand', async () => {
  const { cluster, c } = await withGroup(['a', 'b', 'c'], { autopilot: { voterTimeoutMs: Infinity } })
  const d = await cluster.join('d')
  await c.stop()
  await cluster.untilAdvice(
    'with a missing replica: g',
    'Start the missing host, or move each replica with `quorate group move GROUP --from HOST --to HOST`.',
  )
  d.restore.close()
  const moved = cluster.follow('group move', { GROUP: 'g', HOST: ['c', 'd'] })
  await cluster.untilAdvice('being copied', 'Wait until that is complete.')
  d.restore.open()
  await moved
  await vi.waitFor(async () => expect(await cluster.run('status')).not.toContain(': g.'), 30_000)
  expect(await read(d.instance)).toBe(7)
})

test('a group without a quorum returns with its host, or is restored from a replica', async () => {
  const { cluster, a, b, c, FILE } = await withGroup(['b', 'c'])
  const advice =
    'Start their hosts again. If those are lost, save each group with `quorate group backup GROUP FILE --local --endpoints ADDRESS`, where ADDRESS is that of a host with a replica. Then run `quorate group delete GROUP` and `quorate group restore GROUP FILE`.'
  await b.stop()
  await cluster.untilAdvice('without a quorum: g', advice)
  await vi.waitFor(
    async () =>
      expect(await cluster.run('status')).toMatch(
        /^DEGRADED: 1 of 1 group cannot serve requests.* without a quorum: g.* b has been down/,
      ),
    30_000,
  )
  await b.start()
  await cluster.untilHealthy()

  await b.stop()
  await cluster.untilAdvice('without a quorum: g', advice)
  for (const command of ['group backup', 'group delete', 'group restore'])
    await cluster.follow(command, { GROUP: 'g', FILE, ADDRESS: c.member.address })
  expect(await cluster.run('status')).not.toContain('without a quorum')
  const host = [a, c].find(({ instance }) => instance.replicas().length > 0)
  expect(await read(host!.instance)).toBe(7)
})

test('hosts that have lost their quorum restore their groups in a new cluster', async () => {
  const { cluster, a, b, c, FILE } = await withGroup(['a', 'b', 'c'])
  await Promise.all([a.stop(), b.stop()])
  await cluster.untilAdvice(
    'The quorum is lost',
    'Start them again or restore their network; nothing is lost then. If their disks are gone for good, save each group with `quorate group backup GROUP FILE --local --endpoints ADDRESS`, where ADDRESS is that of a host with a replica. Then stop all hosts, start them with empty directories, and run `quorate group restore GROUP FILE`.',
  )
  await cluster.follow('group backup', { GROUP: 'g', FILE, ADDRESS: c.member.address })
  await c.stop()
  for (const machine of [a, b, c]) machine.emptyDirectory()
  await Promise.all([a, b, c].map((machine) => machine.start()))
  await cluster.untilHealthy()
  await cluster.follow('group restore', { GROUP: 'g', FILE })
  await cluster.untilHealthy()
  expect(await read(a.instance)).toBe(7)
})

test('a drained host is restarted or undrained', async () => {
  const cluster = new Deployment('host')
  const [a] = await cluster.bootstrap('a')
  for (const remedy of [() => cluster.follow('undrain'), () => a.restart()]) {
    await cluster.run('drain a')
    await cluster.untilAdvice('a has been drained', 'Restart it, or run `quorate undrain a`.')
    await remedy()
    await cluster.untilHealthy()
  }
})

test('an evacuated host is stopped for good, or undrained', async () => {
  const { cluster, a, b, c } = await withGroup(['a', 'b', 'c'])
  const advice = 'Stop it for good, or run `quorate undrain c`.'
  await cluster.run('evacuate c')
  await cluster.untilAdvice('c has been evacuated', advice)
  await cluster.follow('undrain')
  await vi.waitFor(async () => expect(await cluster.run('group list')).toContain('g a,b,c 3 ok'), 30_000)

  await expect(cluster.run('evacuate a,b,c')).rejects.toThrow('no running member would stay')
  await cluster.run('evacuate b,c')
  await cluster.untilAdvice('c has been evacuated', advice)
  await Promise.all([b.instance.stop(), c.instance.stop()])
  expect(await read(a.instance)).toBe(7)
  await vi.waitFor(() => expect(a.instance.hosts()).toHaveLength(1), 30_000)
})

test('the log explains a replica that cannot serve or take snapshots', async () => {
  const { cluster, a, b, c } = await withGroup(['a', 'b', 'c'])
  const fail = (): never => {
    throw new Error('a bug')
  }
  await c.restart({ stateMachine: () => ({ ...counter(), apply: fail }) })
  await cluster.untilAdvice('g (failed)', 'Its log has the error. Correct the cause, and restart it.')
  expect(c.member.logs.error.join()).toContain('a bug')
  await c.restart({ stateMachine: () => ({ ...counter(), snapshot: fail }) })
  await expect((await c.instance.group('g')).backup().next()).rejects.toThrow('a bug')
  await cluster.untilAdvice(
    'Snapshots fail on c',
    'Search the logs for "could not take a snapshot", which has the cause and the group.',
  )
  expect(c.member.logs.warn.join()).toMatch(/could not take a snapshot.*a bug/)

  await c.stop()
  await (await a.instance.group('g')).propose(1)
  c.apply.close()
  await c.start()
  await cluster.untilAdvice('c has 1 replica that cannot serve', 'If this persists, check its log.')
  await vi.waitFor(() => expect(c.member.logs.warn.join()).toContain('failed or are stalled'), 30_000)
  c.apply.open()
  await cluster.untilHealthy()
  expect(await read(b.instance)).toBe(8)
})
