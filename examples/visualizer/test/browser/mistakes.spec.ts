/** What a page is given that makes no sense: links, feeds, commands, numbers. It says so, and goes on. */

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { deflateRawSync } from 'node:zlib'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { hashOf } from '../../session/link.ts'
import { bar, leader, Site, stateOf } from './site.ts'

let site: Site
beforeAll(async () => {
  site = await Site.start()
})
afterAll(async () => {
  await site.stop()
})
afterEach(() => {
  expect(site.complaints.splice(0)).toEqual([])
})

describe('what is wrong is said in the page, which goes on', () => {
  test.each([
    ['#9.abc', /version 9/],
    ['#1.AAAA', /damaged/],
    ['#whatever', /not a link/],
    ['#lesson=cooking', /no lesson "cooking"/],
    ['#live=', /Say which nodes/],
    ['#seed=-1', /seed is a whole number/],
    ['#%E0%A4%A', /link is damaged/],
  ])('%s', async (hash, why) => {
    const page = await site.open(hash)
    await expect.poll(() => page.locator('#notice').innerText()).toMatch(why)
    await expect.poll(() => page.locator('.node').count()).toBe(5)
    await leader(page)
    await page.context().close()
  })

  test.each([
    ['a moment in a hundred days', { s: 7, b: 'q', t: 9e12 }],
    ['hours of faults', { s: 7, b: 'd', d: { faultyMs: 1e7 }, j: 1 }],
  ])('a link to %s does not hang it', async (_, run) => {
    const page = await site.open(`#${hashOf(deflateRawSync(JSON.stringify(run)))}`)
    await expect.poll(() => page.locator('#notice').innerText()).toMatch(/too long for a page/)
    const before = await page.locator('.clock').innerText()
    await page.locator('#play').click()
    await expect.poll(() => page.locator('.clock').innerText()).not.toBe(before)
    await page.context().close()
  })

  test('commands that make no sense, and absurd numbers', async () => {
    const page = await site.open()
    await stateOf(page)
    await page.getByLabel('Command, as in x=1').fill('über=1')
    await page.getByRole('button', { name: 'Submit' }).click()
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/is no name of a register/)
    await page.getByText('Membership, network, disk').click()
    await page.getByLabel('Loss in percent').fill('1e9')
    await page.getByRole('button', { name: 'Set' }).click()
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/from 0 to 100 percent/)
    await page.keyboard.press('Escape')
    await page.keyboard.press('2')
    await page.keyboard.press('c')
    await page.keyboard.press('2')
    await page.keyboard.press('e')
    await expect
      .poll(() => page.locator('#caption').innerText())
      .toMatch(/cannot be done: node 2 does not answer/)
    await page.context().close()
  })

  test('a feed that is not there is stale, and tried again', async () => {
    const page = await site.open('#live=127.0.0.1:1')
    await expect.poll(() => page.locator('.source').innerText()).toMatch(/stale for \d+ s/)
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/No node has answered yet/)
    await page.context().close()
    site.complaints.splice(0)
  })
})

test('a feed of a later version, of events that nobody knows, and of nonsense is shown as it is', async () => {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
  await once(server, 'listening')
  const lines = [
    '{"v":1,"type":"hello","node":1,"life":"a","resumed":false,"at":1,"time":1}',
    '{"v":1,"type":"coffeeMade","node":1,"sequence":1,"at":2,"cups":3}',
    '{"v":1,"type":"logAppended","node":1,"sequence":2,"at":3,"from":-1,"to":1e99,"entries":"no"}',
    '{"v":2,"type":"termChanged","node":1}',
    'nonsense',
  ]
  server.on('connection', (socket) => {
    for (const line of lines) socket.send(line)
  })
  const { port } = server.address() as AddressInfo
  const page = await site.open(`#live=127.0.0.1:${port}`)
  await expect.poll(() => page.locator('#notice').innerText()).toMatch(/speaks version 2/)
  await page.getByRole('button', { name: 'Events' }).click()
  for (const line of lines.slice(1))
    await expect.poll(() => page.locator('.event-list').innerText()).toContain(line)
  await page.context().close()
  for (const client of server.clients) client.terminate()
  server.close()
})

test('a feed that lies about what a node is does not stop the page, which goes on with what is true', async () => {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
  await once(server, 'listening')
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const terms = {
    role: 'leader',
    term: 3,
    vote: 1,
    leader: 1,
    electionElapsed: 0,
    randomizedElectionTimeout: 9,
  }
  const logs = { commit: 0, applied: 0, firstIndex: 1, lastIndex: 0 }
  const status = { ...terms, ...logs, confState, votes: [], progress: [] }
  const head = { v: 1, type: 'state', node: 1, sequence: 1, at: 1 }
  const stateWith = (odd: object): string =>
    JSON.stringify({ ...head, status: { ...status, ...odd }, log: null })
  const lies = [{ progress: [null] }, { votes: 'all' }, { confState: {} }, { term: 1e99 }].map(stateWith)
  server.on('connection', (socket) => {
    socket.send('{"v":1,"type":"hello","node":1,"life":"a","resumed":false,"at":1,"time":1}')
    for (const lie of lies) socket.send(lie)
    setTimeout(() => {
      socket.send(stateWith({}))
    }, 500)
  })
  const page = await site.open(`#live=127.0.0.1:${(server.address() as AddressInfo).port}`)
  expect(await leader(page)).toBe('n1')
  expect((await bar(page)).term).toBe(3)
  await page.getByRole('button', { name: 'Events' }).click()
  for (const lie of lies)
    await expect.poll(() => page.locator('.event-list').innerText()).toContain(lie.slice(0, 390))
  await page.context().close()
  for (const client of server.clients) client.terminate()
  server.close()
})
