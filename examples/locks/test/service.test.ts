import { setTimeout } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { pollOptions, Service } from '../../test/service.ts'
import type { Lock } from '../lock-table.ts'

test('grants a lock to one client at a time while every member is killed in turn', async () => {
  const service = await Service.start('examples/locks/main.ts')
  const [a, b, c] = service.members
  const acquire = (name: string, owner: string, ttlMs = 600_000) =>
    service.request<Lock>(`/locks/${name}/acquire`, { owner, ttlMs })
  const { body: kept } = await acquire('kept', 'ann')

  const tokens: number[] = []
  let holders = 0
  await service.killEachUnderLoad(async (client) => {
    let reply
    while ((reply = await acquire('contended', `client-${client}`)).status === 409) await setTimeout(10)
    expect(reply.status).toBe(200)
    const { token } = reply.body
    tokens.push(token)
    expect(++holders).toBe(1)
    await setTimeout(2)
    holders--
    await service.request('/locks/contended/release', { token })
  })
  expect(tokens).toEqual([...new Set(tokens)].sort((x, y) => x - y))
  for (const member of service.members) expect((await member.request('/locks/kept')).body).toEqual(kept)
  expect(await acquire('kept', 'bob')).toMatchObject({ status: 409, body: { reason: 'held', owner: 'ann' } })
  expect(await acquire('kept', 'bob', -1)).toMatchObject({ status: 400 })

  // The job has moved with the leadership, and no two members have run it in the same term.
  const logs = (message: string) =>
    service.members.flatMap(({ lines }) =>
      lines.filter((line) => line.includes(message)).map((line) => JSON.parse(line) as { term: number }),
    )
  const { body: short } = await acquire('short', 'ann', 50)
  await expect.poll(() => logs('a lock expired'), pollOptions).toMatchObject([{ lock: short }])
  expect(await b.request('/locks/short')).toMatchObject({ status: 404 })
  const terms = logs('started the expiry job').map(({ term }) => term)
  expect(terms.length).toBeGreaterThan(1)
  expect(new Set(terms).size).toBe(terms.length)
  expect(logs('is the leader of term')).toContainEqual(expect.objectContaining({ node: 'a', level: 30 }))

  await Promise.all([b.kill(), c.kill()])
  await expect
    .poll(() => a.request('/health/ready'), pollOptions)
    .toEqual({ status: 503, body: { health: 'no-quorum', leader: null } })
  expect((await fetch(`${a.url}/health/live`)).status).toBe(200)
  expect(await a.kill('SIGTERM')).toBe(0)
})
