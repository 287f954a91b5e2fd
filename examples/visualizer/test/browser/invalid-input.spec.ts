/** The page reports invalid links, feeds and form input, and keeps running. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { deflateRawSync } from 'node:zlib'
import type { Page } from 'playwright-core'
import { describe, expect, onTestFinished, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { toFragment } from '../../session/link.ts'
import { readHeader, waitForLeader, pauseAndHash } from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite()

describe('invalid input', () => {
  test.each([
    ['#9.abc', /version 9/],
    ['#1.AAAA', /damaged/],
    ['#whatever', /not a link/],
    ['#lesson=cooking', /no lesson "cooking"/],
    ['#live=', /List the node addresses/],
    ['#seed=-1', /seed must be an integer/],
    ['#%E0%A4%A', /link is damaged/],
  ])('shows a notice for %s and keeps running', async (hash, expected) => {
    const page = await site.load(hash)
    await expect.poll(() => page.locator('#notice').innerText()).toMatch(expected)
    await expect.poll(() => page.locator('.node').count()).toBe(5)
    const before = await page.locator('.clock').innerText()
    await expect.poll(() => page.locator('.clock').innerText()).not.toBe(before)
  })

  test.each([
    ['a time 100 days ahead', { seed: 7, base: 'faultFree', at: 9e12 }],
    ['hours of faults', { seed: 7, base: 'random', overrides: { faultPhaseMs: 1e7 }, checkRecovery: true }],
  ])('stays responsive after opening a link to %s', async (_, run) => {
    const page = await site.load(`#${toFragment(deflateRawSync(JSON.stringify(run)))}`)
    await expect.poll(() => page.locator('#notice').innerText()).toMatch(/too long to load/)
    const before = await page.locator('.clock').innerText()
    await page.locator('#play').click()
    await expect.poll(() => page.locator('.clock').innerText()).not.toBe(before)
  })

  test('rejects an invalid key, an out-of-range loss and an action on a crashed node', async () => {
    const page = await site.load()
    await pauseAndHash(page)
    await page.getByLabel('Command, as in x=1').fill('über=1')
    await page.getByRole('button', { name: 'Submit' }).click()
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/Invalid key/)
    await page.getByText('Membership, network, disk').click()
    await page.getByLabel('Loss in percent').fill('1e9')
    await page.getByRole('button', { name: 'Set' }).click()
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/from 0 to 100 percent/)
    await page.keyboard.press('Escape')
    await page.keyboard.press('2')
    await page.keyboard.press('c')
    await page.keyboard.press('2')
    await page.keyboard.press('e')
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/Action rejected: node 2 is down/)
  })

  test('marks an unreachable feed as stale', async () => {
    const page = await site.open('#live=127.0.0.1:1')
    await expect.poll(() => page.locator('.source').innerText()).toMatch(/stale for \d+ s/)
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/No node has responded yet/)
    await page.context().close()
    site.errors.splice(0)
  })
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
  const page = await site.load(`#live=127.0.0.1:${(server.address() as AddressInfo).port}`)
  onTestFinished(async () => {
    await page.goto('about:blank')
    server.close()
  })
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
  await page.getByRole('button', { name: 'Events', exact: true }).click()
  for (const line of lines.slice(1))
    await expect.poll(() => page.locator('.event-list').innerText()).toContain(line)
})

test('ignores malformed state lines and accepts a later valid one', async () => {
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const electionState = {
    role: 'leader',
    term: 3,
    vote: 1,
    leader: 1,
    electionElapsed: 0,
    randomizedElectionTimeout: 9,
  }
  const logState = { commit: 0, applied: 0, firstIndex: 1, lastIndex: 0 }
  const status = { ...electionState, ...logState, confState, votes: [], progress: [] }
  const head = { v: 1, type: 'state', node: 1, sequence: 1, at: 1 }
  const stateWith = (overrides: object): string =>
    JSON.stringify({ ...head, status: { ...status, ...overrides }, entries: [] })
  const malformed = [{ progress: [null] }, { votes: 'all' }, { confState: {} }, { term: 1e99 }].map(stateWith)
  const hello = '{"v":1,"type":"hello","node":1,"incarnation":"a","resumed":false,"at":1,"time":1}'
  const page = await openFeed([hello, ...malformed, stateWith({})])
  expect(await waitForLeader(page)).toBe('n1')
  expect((await readHeader(page)).term).toBe(3)
  await page.getByRole('button', { name: 'Events', exact: true }).click()
  for (const line of malformed)
    await expect.poll(() => page.locator('.event-list').innerText()).toContain(line.slice(0, 390))
})
