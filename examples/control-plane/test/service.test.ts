import { connect } from 'quorate-raft/client'
import { locks, map } from 'quorate-raft/machines'
import { expect, onTestFinished, test } from 'vitest'
import { type Member, pollOptions, Service } from '../../test/service.ts'
import type { Assignment } from '../main.ts'

test('the shards follow the live workers through a kill and a pause of the controller', async () => {
  const { members } = await Service.start('examples/control-plane/main.ts', { hasHttp: false })
  const machines = { shards: map<Assignment>(), locks: locks() }
  const client = await connect({
    endpoints: members.map((one) => one.raftAddress),
    machines,
    timeoutMs: 60_000,
  })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  const { shards } = client.machines

  const concurrentMoves = new Set<number>()
  async function moving(): Promise<number> {
    const { held } = await client.machines.locks.query('moves')
    concurrentMoves.add(held.length)
    return held.length
  }
  async function loads(workers: readonly Member[]): Promise<number[]> {
    await moving()
    const { entries } = await shards.list()
    const loadOf = ({ name }: Member) => entries.filter(([, { worker }]) => worker === name).length
    return workers.map(loadOf).toSorted((a, b) => a - b)
  }
  async function controller(): Promise<Member> {
    const { held } = await client.machines.locks.query('controller')
    return members.find(({ name }) => name === held[0]?.member)!
  }
  const without = (member: Member) => members.filter((one) => one !== member)

  await expect.poll(() => loads(members), pollOptions).toEqual([21, 21, 22])
  const killed = await controller()
  expect(killed.lines).toContain(`controller ${killed.name}, pid ${killed.process.child.pid}`)
  await killed.kill()
  await expect.poll(() => loads(without(killed)), pollOptions).toEqual([32, 32])

  // The successor is paused while it moves shards to the restarted worker.
  const paused = await controller()
  await killed.start()
  await expect.poll(async () => (await loads([killed]))[0], pollOptions).toBeGreaterThan(0)
  paused.process.pause()
  await expect.poll(() => loads(without(paused)), pollOptions).toEqual([32, 32])
  paused.process.resume()
  await expect.poll(() => loads(members), pollOptions).toEqual([21, 21, 22])
  expect(Math.max(...concurrentMoves)).toBe(3)

  const { position: last } = await shards.list()
  const tokens: number[] = []
  for await (const { event, position } of shards.watch({ after: '0' })) {
    tokens.push(event.value!.token)
    if (position === last) break
  }
  expect(new Set(tokens).size).toBeGreaterThanOrEqual(3)
  expect(tokens).toEqual(tokens.toSorted((a, b) => a - b))
  expect(await Promise.all(members.map((member) => member.kill('SIGTERM')))).toEqual([0, 0, 0])
})
