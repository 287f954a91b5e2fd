import { setTimeout } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { pollOptions, Service } from '../../test/service.ts'

test('grants a lock to one client at a time while every member is killed in turn', async () => {
  const service = await Service.start('examples/locks/main.ts')
  const [a, b, c] = service.members
  const tokens: number[] = []
  await service.killEachUnderLoad(async (client) => {
    const url = `${service.members[client % 3]?.url}/locks/contended`
    const body = (await fetch(url, { method: 'POST' }).catch(() => null))?.body?.getReader()
    const chunk = await body?.read().catch(() => null)
    if (chunk?.value === undefined) return setTimeout(500)
    const { token } = JSON.parse(Buffer.from(chunk.value as Uint8Array).toString()) as { token: number }
    const count = tokens.push(token)
    await setTimeout(2)
    expect(tokens.length).toBe(count)
    return body?.cancel().catch(() => {})
  })
  expect(tokens.length).toBeGreaterThan(20)
  expect(tokens).toEqual([...new Set(tokens)].sort((x, y) => x - y))

  // Without a quorum, the member ends the response of the holder.
  const held = await fetch(`${a.url}/locks/kept`, { method: 'POST' })
  expect((await b.request('/locks')).body).toMatchObject({ held: [{ name: 'kept', member: 'a' }] })
  await Promise.all([b.kill(), c.kill()])
  await held.text()
  await expect
    .poll(() => a.request('/health/ready'), pollOptions)
    .toEqual({ status: 503, body: { health: 'no-quorum' } })
  expect((await fetch(`${a.url}/health/live`)).status).toBe(200)
  expect(await a.kill('SIGTERM')).toBe(0)
})
