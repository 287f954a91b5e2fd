/** The page on a cluster of real processes: examples/kv, over its event feed. */

import { afterAll, beforeAll, expect, test } from 'vitest'
import { Processes } from '../../../kv/test/processes.ts'
import { bar, leader, logs, Site } from './site.ts'

let site: Site
beforeAll(async () => {
  site = await Site.start()
})
afterAll(async () => {
  await site.stop()
})

test('a live cluster of three processes is followed: a write, a leader that hangs, is killed, and returns', async () => {
  const cluster = await Processes.start(3)
  const page = await site.open(`#live=${cluster.at}`)
  const first = await leader(page)
  expect(first).toBe(`n${await cluster.leader(1)}`)
  await expect.poll(() => page.locator('.source').innerText()).toBe('live, 3 nodes')
  // nobody judges what is only looked at
  expect(await page.locator('.lamp[data-lit="off"]').count()).toBe(6)
  // when a client writes
  const put = await cluster.ask(1, 'PUT', '/kv/colour', 'blue')
  expect(put.status).toBeLessThan(300)
  await expect
    .poll(() => logs(page), { timeout: 10_000 })
    .toEqual(Array.from({ length: 3 }, (): unknown => expect.stringContaining('colour=blue')))
  // of whom the leader knows that they have it
  await expect
    .poll(async () => {
      const rows = await page.locator('.progress tbody tr').allInnerTexts()
      return (
        new Set(rows.map((row) => row.replace(/^n\d\s*/, ''))).size === 1 && rows.join().includes('replicate')
      )
    })
    .toBe(true)
  // and the leader hangs, with its connections open
  const id = Number(first.slice(1))
  cluster.process(id).child.kill('SIGSTOP')
  await expect
    .poll(() => page.locator('.source').innerText(), { timeout: 15_000 })
    .toMatch(new RegExp(`n${id} silent for`))
  cluster.process(id).child.kill('SIGCONT')
  await expect.poll(() => page.locator('.source').innerText(), { timeout: 10_000 }).toBe('live, 3 nodes')
  // and is killed
  await cluster.process(id).kill()
  await expect
    .poll(() => page.locator(`.node[data-node="${id}"]`).getAttribute('data-standing'), { timeout: 10_000 })
    .toBe('down')
  await expect.poll(() => page.locator('.source').innerText()).toMatch(new RegExp(`n${id} silent`))
  const second = await leader(page, first)
  expect(second).not.toBe(first)
  // and comes back
  cluster.startNode(id)
  await expect
    .poll(() => page.locator(`.node[data-node="${id}"]`).getAttribute('data-standing'), { timeout: 20_000 })
    .not.toBe('down')
  await expect.poll(() => page.locator('.source').innerText(), { timeout: 10_000 }).toBe('live, 3 nodes')
  expect((await bar(page)).term).toBeGreaterThan(1)
  await page.context().close()
})
