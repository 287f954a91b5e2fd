/** Live mode against real examples/kv processes. */

import { afterAll, beforeAll, expect, test } from 'vitest'
import { TestCluster } from '../../../kv/test/support/cluster.ts'
import { readHeader, waitForLeader, readLogs, Site } from './site.ts'

let site: Site
beforeAll(async () => {
  site = await Site.start()
})
afterAll(async () => {
  await site.stop()
})

test('follows a live cluster through a write and a leader hang, crash and restart', async () => {
  const cluster = await TestCluster.start(3)
  const page = await site.open(`#live=${cluster.endpoints}`)
  const first = await waitForLeader(page)
  expect(first).toBe(`n${await cluster.leader(1)}`)
  await expect.poll(() => page.locator('.source').innerText()).toBe('live, 3 nodes')
  // Live mode checks no invariants.
  expect(await page.locator('.indicator[data-color="off"]').count()).toBe(6)
  // A write appears in every log.
  const put = await cluster.request(1, 'PUT', '/kv/color', 'blue')
  expect(put.status).toBeLessThan(300)
  await expect
    .poll(() => readLogs(page), { timeout: 10_000 })
    .toEqual(Array.from({ length: 3 }, (): unknown => expect.stringContaining('color=blue')))
  // The leader's progress table shows all nodes caught up.
  await expect
    .poll(async () => {
      const rows = await page.locator('.progress tbody tr').allInnerTexts()
      return (
        new Set(rows.map((row) => row.replace(/^n\d\s*/, ''))).size === 1 && rows.join().includes('replicate')
      )
    })
    .toBe(true)
  // Suspend the leader, which leaves its connections open.
  const id = Number(first.slice(1))
  cluster.process(id).child.kill('SIGSTOP')
  await expect
    .poll(() => page.locator('.source').innerText(), { timeout: 15_000 })
    .toMatch(new RegExp(`n${id} silent for`))
  cluster.process(id).child.kill('SIGCONT')
  await expect.poll(() => page.locator('.source').innerText(), { timeout: 10_000 }).toBe('live, 3 nodes')
  await cluster.process(id).kill()
  await expect
    .poll(() => page.locator(`.node[data-node="${id}"]`).getAttribute('data-state'), { timeout: 10_000 })
    .toBe('down')
  await expect.poll(() => page.locator('.source').innerText()).toMatch(new RegExp(`n${id} silent`))
  const second = await waitForLeader(page, first)
  expect(second).not.toBe(first)
  cluster.startNode(id)
  await expect
    .poll(() => page.locator(`.node[data-node="${id}"]`).getAttribute('data-state'), { timeout: 20_000 })
    .not.toBe('down')
  await expect.poll(() => page.locator('.source').innerText(), { timeout: 10_000 }).toBe('live, 3 nodes')
  expect((await readHeader(page)).term).toBeGreaterThan(1)
  await page.context().close()
})
