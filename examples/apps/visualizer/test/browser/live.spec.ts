/** Tests live mode against a cluster of examples/apps/kv processes, and against invalid feeds. */

import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { TestCluster } from '../../../kv/test/support/cluster.ts'
import { readHeader, waitForLeader, readLogs } from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite({ allowErrors: true })

const pollOptions = { timeout: 15_000 }

/** A live page never pauses, so it must not outlive its test. */
async function openLive(hosts: string): Promise<Page> {
  const page = await site.open(`#live=${hosts}`, {
    reducedMotion: 'reduce',
    viewport: { width: 1000, height: 640 },
  })
  onTestFinished(() => page.context().close())
  // Headless Chromium paints in software. At the full frame rate, it takes the CPU time that the cluster
  // needs.
  await page.evaluate('requestAnimationFrame = (draw) => setTimeout(() => draw(performance.now()), 200)')
  return page
}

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
  const page = await openLive(cluster.endpoints)
  const first = await waitForLeader(page)
  expect(first).toBe(`n${await cluster.leader(1)}`)
  await expect.poll(() => page.locator('.source').innerText()).toBe('live, 3 nodes')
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
      const rows = await page.locator('#side td', { hasText: 'replicating' }).allInnerTexts()
      return rows.length === 3 && new Set(rows).size === 1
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
})

test('submits commands and shows member names, but offers no faults without --faults', async () => {
  const cluster = await TestCluster.start(3)
  const page = await openLive(cluster.endpoints)
  await waitForLeader(page)
  await expect.poll(() => page.locator('.faults-hint').isVisible(), pollOptions).toBe(true)
  for (const control of [
    button(page, 'Fail'),
    button(page, 'Pause cluster'),
    page.getByLabel('Message delay'),
  ])
    expect(await control.isVisible()).toBe(false)
  // The caption shows its hint once the election is no longer among the latest events.
  await expect
    .poll(() => page.locator('#caption').innerText(), { timeout: 60_000 })
    .toContain('Select a node to inspect it')
  expect((await cluster.request(1, 'GET', '/faults')).status).toBe(404)
  await submit(page, 'Greeting=Hi!', 3)
  expect((await cluster.request(2, 'GET', '/kv/Greeting')).text).toBe('Hi!')

  // After losing its disk, the member has a random ID. With a short backoff, the page reconnects while the
  // leader still sends messages to the old ID.
  await page.evaluate('{ const set = setTimeout; setTimeout = (run, ms) => set(run, Math.min(ms, 200)) }')
  await cluster.process(2).kill()
  rmSync(cluster.dataDirectory(2), { recursive: true })
  cluster.startNode(2)
  await cluster.ready(2)
  const { id } = (await cluster.request(2, 'GET', '/status')).json
  await expect.poll(() => nodeNamed(page, 'n2').getAttribute('data-node'), pollOptions).toBe(String(id))
  await expect.poll(() => page.locator('.node').count(), pollOptions).toBe(3)
  expect(await page.locator('body').innerText()).not.toContain(String(id))
})

test('fails, delays and pauses a cluster that runs with --faults', async () => {
  const cluster = await TestCluster.create(3)
  cluster.transport = 'http'
  await cluster.startAll('--faults', '--election-ms=1000')
  const page = await openLive(cluster.endpoints)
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
  for (const id of [1, 2, 3]) {
    await expect
      .poll(async () => (await cluster.request(id, 'GET', '/faults')).json['delayMs'], pollOptions)
      .toBe(200)
  }
  const start = performance.now()
  await cluster.request(Number(second.slice(1)), 'PUT', '/kv/y', '1')
  // A write takes at least one delayed round trip, however busy the machine is.
  expect(performance.now() - start).toBeGreaterThan(395)

  // The pause is longer than any election timeout, but starts no election because the nodes' clocks are
  // paused too.
  const { term } = await readHeader(page)
  await button(page, 'Pause cluster').click()
  await expect.poll(() => page.locator('.node[data-state="paused"]').count(), pollOptions).toBe(3)
  await page.waitForTimeout(2500)
  await button(page, 'Resume cluster').click()
  await expect.poll(() => page.locator('.node[data-state="paused"]').count(), pollOptions).toBe(0)
  await submit(page, 'x=3', 3)
  expect(await readHeader(page)).toMatchObject({ term, leader: second })
})

test('marks an unreachable feed as stale', async () => {
  const page = await openLive('127.0.0.1:1')
  await expect.poll(() => page.locator('.source').innerText()).toMatch(/stale for \d+ s/)
  await expect.poll(() => page.locator('#caption').innerText()).toMatch(/No node has responded yet/)
})

/** Opens live mode on a fake node whose feed sends `lines`. Its HTTP routes all return `null`. */
async function openFeed(lines: readonly string[]): Promise<Page> {
  const server = createServer((_, response) => {
    response.writeHead(200, { 'access-control-allow-origin': '*' }).end('null')
  })
  new WebSocketServer({ server }).on('connection', (socket) => {
    for (const line of lines) socket.send(line)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const page = await openLive(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  onTestFinished(() => void server.close())
  return page
}

test('shows unknown, malformed and newer-version feed lines as raw text', async () => {
  const lines = [
    '{"v":1,"type":"hello","node":1,"incarnation":"a","resumed":false,"at":1,"time":1}',
    '{"v":1,"type":"coffeeMade","node":1,"sequence":1,"at":2,"cups":3}',
    '{"v":1,"type":"logAppended","node":1,"sequence":2,"at":3,"from":-1,"to":1e99,"entries":"no"}',
    '{"v":2,"type":"termChanged","node":1}',
    'nonsense',
  ]
  const page = await openFeed(lines)
  await expect.poll(() => page.locator('#notice').innerText()).toMatch(/uses feed version 2/)
  await page.getByRole('tab', { name: 'Events' }).click()
  for (const line of lines.slice(1))
    await expect.poll(() => page.locator('.event-list').innerText()).toContain(line)
})

test('ignores malformed state lines and accepts a later valid one', async () => {
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const electionState = {
    role: 'leader',
    term: 3,
    vote: 1,
    leaderId: 1,
    electionElapsed: 0,
    randomizedElectionTimeout: 9,
  }
  const logState = { commit: 0, applied: 0, firstIndex: 1, lastIndex: 0 }
  const status = { ...electionState, ...logState, confState, votes: [], progress: [] }
  const head = { v: 1, type: 'state', node: 1, sequence: 1, at: 1 }
  const stateWith = (overrides: object): string =>
    JSON.stringify({ ...head, status: { ...status, ...overrides }, entries: [] })
  const malformed = [{ progress: [null] }, { confState: {} }, { term: 1e99 }].map(stateWith)
  const hello = '{"v":1,"type":"hello","node":1,"incarnation":"a","resumed":false,"at":1,"time":1}'
  const page = await openFeed([hello, ...malformed, stateWith({})])
  expect(await waitForLeader(page)).toBe('n1')
  expect((await readHeader(page)).term).toBe(3)
  await page.getByRole('tab', { name: 'Events' }).click()
  for (const line of malformed)
    await expect.poll(() => page.locator('.event-list').innerText()).toContain(line.slice(0, 390))
})
