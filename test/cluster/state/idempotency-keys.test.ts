import { CommandRejectedError, type RefusedError } from 'quorate-raft/cluster'
import { defineMachine } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { type Limits, withInternals } from '../../../src/cluster/api/internals.ts'
import { connectTo } from '../../client/cluster.ts'
import { start } from '../../machines/cluster.ts'
import { clusterTest, ListMachine, type NodeCluster } from '../../support/node-cluster.ts'
import { outcomeOf, range, rejectionOf } from '../helpers.ts'

/** Returns each command, or rejects it with the command as the details. */
function echo(command: string): string {
  if (command.startsWith('reject')) throw new CommandRejectedError('no', { details: command })
  return command
}

class EchoMachine extends ListMachine {
  override apply(command: string): string {
    super.apply(command)
    return echo(command)
  }
}

const machines = {
  echo: defineMachine({ state: () => ({}), commands: { echo: (_, text: string) => echo(text) } }),
}

type Propose = (id: number, command: string, idempotencyKey?: string) => Promise<unknown>

const starters: Record<string, (cluster: NodeCluster, limits: Partial<Limits>) => Promise<Propose>> = {
  async 'a state machine'(cluster, limits) {
    await cluster.bootstrap(3, { ...withInternals({ limits }), machine: () => new EchoMachine() })
    return async (id, command, idempotencyKey) =>
      (await cluster.node(id).propose(command, { idempotencyKey })).result
  },
  async machines(cluster, limits) {
    const on = await start(cluster, machines, withInternals({ limits }))
    return (id, command, idempotencyKey) => on(id).echo.with({ idempotencyKey }).echo(command)
  },
}

const large = (text: string): string => text.padEnd(1000)
const full = { maxKeys: 3, minKeyRetentionMs: 5000 }

describe.each(Object.entries(starters))('with %s,', (_, begin) => {
  clusterTest('a retry learns the outcome after its large result was dropped', async (cluster) => {
    const propose = await begin(cluster, { maxKeyResultBytes: 2500 })
    const retries = () =>
      Promise.allSettled(
        ['small', large('applied'), large('rejected')].map((one) => propose(2, one, one.trim())),
      )
    await retries()
    expect(await retries()).toMatchObject([
      { value: 'small' },
      { value: large('applied') },
      { reason: { reason: 'no', details: large('rejected') } },
    ])

    for (const i of range(3)) await propose(1, large('other'), `other-${i}`)
    await cluster.node(2).snapshot()
    await cluster.restart(2)
    expect(await retries()).toMatchObject([
      { value: 'small' },
      { reason: { code: 'ERR_RESULT_OUTDATED', applied: 'yes' } },
      { reason: { code: 'ERR_COMMAND_REJECTED', reason: 'no', details: undefined } },
    ])
    expect(await outcomeOf(propose(2, 'another', 'applied'))).toBe('idempotency-key-reused')
  })

  for (const [role, id] of [
    ['the leader', 1],
    ['a follower', 2],
  ] as const)
    clusterTest(
      `${role} refuses only the new keys of a batch for which there is no room`,
      async (cluster) => {
        const propose = await begin(cluster, full)
        await propose(id, 'first')
        const revision = await cluster.node(id).barrier()
        const keys = ['a', 'b', 'c', 'd', 'c', undefined, 'e']
        const outcomes = await Promise.allSettled(keys.map((key) => propose(id, key ?? 'none', key)))
        const refused = { reason: { reason: 'overloaded', applied: 'no' } }
        expect(outcomes).toMatchObject(
          ['a', 'b', 'c', null, 'c', 'none', null].map((value) => (value === null ? refused : { value })),
        )
        expect(await cluster.node(id).barrier()).toBe(revision + 5)
        expect(await propose(3, 'a', 'a')).toBe('a')
      },
    )

  clusterTest('there is room for a key after `retryAfterMs`, and only then', async (cluster) => {
    const propose = await begin(cluster, full)
    await propose(1, 'a', 'a')
    await cluster.sleep(2000)
    for (const key of ['b', 'c']) await propose(1, key, key)
    await cluster.node(1).transferLeadership(3)
    const { retryAfterMs } = (await rejectionOf(propose(2, 'd', 'd'))) as RefusedError
    await cluster.sleep(retryAfterMs! - 100)
    expect(await outcomeOf(propose(2, 'd', 'd'))).toBe('overloaded')
    await cluster.sleep(100)
    expect(await propose(2, 'd', 'd')).toBe('d')
    expect(await outcomeOf(propose(2, 'e', 'e'))).toBe('overloaded')
    expect(await outcomeOf(propose(2, 'another', 'b'))).toBe('idempotency-key-reused')
  })

  clusterTest('a follower that lacks a key does not refuse its retry', async (cluster) => {
    const propose = await begin(cluster, full)
    for (const key of ['a', 'b']) await propose(2, key, key)
    cluster.partition([2], [1, 3])
    await propose(1, 'c', 'c')
    const retry = propose(2, 'c', 'c')
    cluster.network.heal()
    expect(await retry).toBe('c')
  })

  clusterTest('a key with a lone surrogate is refused', async (cluster) => {
    const propose = await begin(cluster, {})
    for (const key of ['\ud83d', 'a\ude00'])
      await expect(propose(1, 'a', key)).rejects.toMatchObject({ code: 'ERR_INVALID_OPTION' })
    expect(await propose(1, 'a', '\ud83d\ude00')).toBe('a')
  })
})

clusterTest('a client learns of a dropped result, and of the time until there is room', async (cluster) => {
  await start(cluster, machines, withInternals({ limits: { ...full, maxKeyResults: 1 } }))
  const client = (await connectTo(cluster, machines)).machines.echo
  const propose = (idempotencyKey: string) => client.with({ idempotencyKey }).echo(large('result'))
  for (const key of ['a', 'b', 'c']) await propose(key)
  await expect(propose('a')).rejects.toMatchObject({ name: 'ResultOutdatedError', applied: 'yes' })
  expect(((await rejectionOf(propose('d'))) as RefusedError).retryAfterMs).toBeGreaterThan(4000)
})
