/** Tests live mode against a cluster of examples/kv processes. */

import { rmSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { expect, test } from 'vitest'
import { TestCluster } from '../../../kv/test/support/cluster.ts'
import { readHeader, waitForLeader, readLogs } from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite({ allowErrors: true })

const pollOptions = { timeout: 15_000 }

/** Returns the element of the node with this name. */
const nodeNamed = (page: Page, name: string) => page.locator(`.node[aria-label^="${name},"]`)

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })

/** Submits a command, and waits until it is in `count` logs and in the state of as many nodes. */
async function submit(page: Page, command: string, count: number): Promise<void> {
  await page.locator('#command').fill(command)
  await button(page, 'Submit').click()
  await expect
    .poll(() => page.locator('#client li').last().innerText(), pollOptions)
    .toMatch(new RegExp(`${command}\\s*OK`))
  await expect
    .poll(async () => (await readLogs(page)).filter((log) => log.includes(command)).length, pollOptions)
    .toBe(count)
  await expect.poll(() => page.locator('.node', { hasText: command }).count(), pollOptions).toBe(count)
}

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
  await expect
    .poll(() => page.locator('.node .value').allTextContents())
    .toEqual(['color=blue', 'color=blue', 'color=blue'])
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

test('submits commands and shows member names, but offers no faults without --faults', async () => {
  const cluster = await TestCluster.start(3)
  const page = await site.open(`#live=${cluster.endpoints}`)
  await waitForLeader(page)
  await expect.poll(() => page.locator('.faults-hint').isVisible(), pollOptions).toBe(true)
  for (const control of [
    button(page, 'Fail'),
    button(page, 'Pause cluster'),
    page.getByLabel('Message delay'),
  ])
    expect(await control.isVisible()).toBe(false)
  expect((await cluster.request(1, 'GET', '/faults')).status).toBe(404)
  await submit(page, 'x=1', 3)
  expect((await cluster.request(2, 'GET', '/kv/x')).text).toBe('1')

  // After losing its disk, the member has a random ID.
  await cluster.process(2).kill()
  rmSync(cluster.dataDirectory(2), { recursive: true })
  cluster.startNode(2)
  await cluster.ready(2)
  const { id } = (await cluster.request(2, 'GET', '/status')).json
  await expect.poll(() => nodeNamed(page, 'n2').getAttribute('data-node'), pollOptions).toBe(String(id))
  await expect.poll(() => page.locator('.node').count(), pollOptions).toBe(3)
  expect(await page.locator('body').innerText()).not.toContain(String(id))
  await page.context().close()
})

test('fails, delays and pauses a cluster that runs with --faults', async () => {
  const cluster = await TestCluster.create(3)
  cluster.transport = 'http'
  await cluster.startAll('--faults', '--election-ms=1000')
  const page = await site.open(`#live=${cluster.endpoints}`)
  const first = await waitForLeader(page)
  const stateOf = (name: string) => nodeNamed(page, name).getAttribute('data-state')

  await button(page, 'Fail').click()
  await expect.poll(() => stateOf(first), pollOptions).toBe('down')
  const second = await waitForLeader(page, first)
  expect(await page.locator('.faults-hint').isVisible()).toBe(false)
  await submit(page, 'x=1', 2)
  await button(page, 'Recover').click()
  await expect.poll(() => stateOf(first), pollOptions).toBe('follower')
  await submit(page, 'x=2', 3)

  await page.getByLabel('Message delay').fill('200')
  for (const id of [1, 2, 3])
    await expect
      .poll(async () => (await cluster.request(id, 'GET', '/faults')).json['delayMs'], pollOptions)
      .toBe(200)
  const start = performance.now()
  await cluster.request(Number(second.slice(1)), 'PUT', '/kv/y', '1')
  // A write takes at least one delayed round trip, however busy the machine is.
  expect(performance.now() - start).toBeGreaterThan(395)

  // The pause is longer than any election timeout, but starts no election because the nodes' clocks are paused too.
  const { term } = await readHeader(page)
  await button(page, 'Pause cluster').click()
  await expect.poll(() => page.locator('.node[data-state="paused"]').count(), pollOptions).toBe(3)
  await page.waitForTimeout(2500)
  await button(page, 'Resume cluster').click()
  await expect.poll(() => page.locator('.node[data-state="paused"]').count(), pollOptions).toBe(0)
  await submit(page, 'x=3', 3)
  expect(await readHeader(page)).toMatchObject({ term, leader: second })
  await page.context().close()
})
