/** Tests live mode against a cluster of examples/apps/kv processes, and against invalid feeds. */

import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Page, Route } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { Rng } from '../../../../../tools/sim/common/env/rng.ts'
import { freeBasePort } from '../../../../../tools/support/ports.ts'
import { TestProcess } from '../../../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../../../tools/support/temporary.ts'
import { type Faults, type KeyPage, maxDelayMs } from '../../../kv/api.ts'
import { toJson } from '../../../kv/feed/format.ts'
import { bundle, eventually, TestCluster } from '../../../kv/test/support/cluster.ts'
import { LiveApi } from '../../source/live-api.ts'
import { isUncovered, pressEnterTwice, readHeader, readLogs, violations, waitForLeader } from './site.ts'
import { findClippedLabels } from './stage-faults.ts'
import { useSite } from './use-site.ts'

const site = await useSite({ allowErrors: true })

const pollOptions = { timeout: 15_000 }

/** A script that makes the page's timeout of 10 seconds expire early. */
const shortenWriteTimeouts = `{
  const { timeout } = AbortSignal
  AbortSignal.timeout = (ms) => timeout.call(AbortSignal, ms === 10_000 ? 100 : ms)
}`

/** A script that extends the 2 seconds in which an idle node must respond. A busy machine can exceed them. */
const extendProbeTimeouts = `{
  const { timeout } = AbortSignal
  AbortSignal.timeout = (ms) => timeout.call(AbortSignal, ms === 2000 ? 60_000 : ms)
}`

/** A live page never pauses, so it must not outlive its test. */
async function openLive(hosts: string, { detectsHangs = false } = {}): Promise<Page> {
  const page = await site.open(`#live=${hosts}`, {
    reducedMotion: 'reduce',
    viewport: { width: 1000, height: 640 },
  })
  onTestFinished(() => page.context().close())
  // Headless Chromium paints in software. At the full frame rate, it takes the CPU time that the cluster
  // needs.
  const throttle = 'requestAnimationFrame = (draw) => setTimeout(() => draw(performance.now()), 100)'
  for (const script of detectsHangs ? [throttle] : [throttle, extendProbeTimeouts]) {
    await page.addInitScript(script)
    await page.evaluate(script)
  }
  return page
}

/** Runs `action`, answers the question that the browser then shows, and returns the type of that question. */
async function answer(
  page: Page,
  reply: 'accept' | 'dismiss',
  action: () => Promise<unknown>,
): Promise<string> {
  const type = page.waitForEvent('dialog').then((question) => question[reply]().then(() => question.type()))
  await action()
  return type
}

/** Returns the element of the node with this name. */
const nodeNamed = (page: Page, name: string) => page.locator(`.node[aria-label^="${name},"]`)

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })

const textOf = (page: Page, selector: string) =>
  expect.poll(() => page.locator(selector).textContent(), pollOptions)

/** Polls the badge of the header as `[state, text]`. */
const badgeOf = (page: Page) =>
  expect.poll(
    () => page.locator('.source').evaluate((badge) => [badge.dataset['state'], badge.textContent]),
    pollOptions,
  )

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

/** The values of the random test, and the text that the inspector must show for each. */
const samples = new Map<string | Buffer, string>([
  ...['1', '', 'two  spaces', 'The total amount due is 1000000 euros', '<img src=x onerror=alert(1)>'].map(
    (text) => [text, text] as const,
  ),
  ['a\nb', String.raw`"a\nb"`],
  [`x${'語'.repeat(2000)}`, `x${'語'.repeat(99)}…shortened from 6,001 bytes`],
  [Buffer.from([0xff, 0]), '0xff00'],
])

/** Returns the number of keys and the rows that the inspector must show for a node. */
async function readStore(cluster: TestCluster, id: number): Promise<{ count: string; rows: string[][] }> {
  const { items } = JSON.parse(
    (await cluster.request(id, 'GET', '/kv?prefix=&consistency=local')).text,
  ) as KeyPage
  const shown = new Map([...samples].map(([value, text]) => [Buffer.from(value).toString('base64'), text]))
  return {
    count: `${items.length} ${items.length === 1 ? 'key' : 'keys'}`,
    rows: items.map(({ key, base64 }) => [key, shown.get(base64!)!]),
  }
}

const readRows = (page: Page) =>
  expect.poll(
    () =>
      page
        .locator('#store tr')
        .evaluateAll((rows) => rows.map((row) => [...row.children].map((cell) => cell.textContent))),
    pollOptions,
  )

/** Compares the inspector's first page with each node's store. */
async function expectStores(page: Page, cluster: TestCluster, ids: number[]): Promise<void> {
  await cluster.converged(ids)
  for (const id of ids) {
    const { count, rows } = await readStore(cluster, id)
    await nodeNamed(page, `n${id}`).dispatchEvent('click')
    await textOf(page, '#side h2').toMatch(new RegExp(`^Node n${id}`))
    await readRows(page).toEqual(rows.slice(0, 10))
    await textOf(page, '#store h3 small').toBe(count)
  }
  await expect.poll(() => page.locator('.node .value.stale').count()).toBe(0)
}

const seed = Number(process.env['SEED'] ?? 1)

test(`shows each node's store through random writes, deletions, restarts and reloads (SEED=${seed})`, async () => {
  const rng = new Rng(seed)
  const ids = [1, 2, 3]
  const cluster = await TestCluster.create(3)
  // With frequent snapshots, much of the state is in no log entry.
  const startArg = '--snapshot-entries=20'
  await cluster.startAll(startArg)
  const page = await openLive(cluster.endpoints)

  const prefixes = ['customers/europe/france/', '<b>', '鍵']
  const path = (): string => `/kv/${encodeURIComponent(`${rng.pick(prefixes)}${rng.below(4)}`)}`
  const change = async (id: number): Promise<unknown> => {
    const headers: Record<string, string> =
      rng.below(3) === 0 ? { 'idempotency-key': String(rng.next()) } : {}
    const kind = rng.below(12)
    if (kind > 2) return cluster.request(id, 'PUT', path(), rng.pick([...samples.keys()]), headers)
    const target = kind === 0 ? `/kv?prefix=${encodeURIComponent(rng.pick(prefixes))}` : path()
    return cluster.request(id, 'DELETE', target, undefined, headers)
  }
  // Concurrent commands share an entry.
  const write = async (running: number[]): Promise<void> => {
    for (let i = 0; i < 4; i++)
      await Promise.all(Array.from({ length: rng.between(1, 6) }, () => change(rng.pick(running))))
  }
  const restart = async (stopped: number[]): Promise<void> => {
    await Promise.all(stopped.map((id) => cluster.process(id).kill()))
    for (const id of stopped)
      await expect.poll(() => nodeNamed(page, `n${id}`).getAttribute('data-state'), pollOptions).toBe('down')
    if (stopped.length === 1) await write(ids.filter((id) => !stopped.includes(id)))
    for (const id of stopped) cluster.startNode(id, startArg)
    for (const id of ids) await cluster.ready(id)
  }

  await waitForLeader(page)
  const steps = [() => write(ids), () => restart([rng.pick(ids)]), () => restart(ids), () => page.reload()]
  while (steps.length > 0) {
    await write(ids)
    await steps.splice(rng.below(steps.length), 1)[0]!()
    await expectStores(page, cluster, ids)
  }

  // A key beyond the first page is found by paging, and by its prefix.
  await Promise.all(Array.from({ length: 11 }, (_, i) => cluster.request(1, 'PUT', `/kv/z${i + 10}`, '1')))
  await page.getByRole('searchbox').fill('z')
  await readRows(page).toEqual(Array.from({ length: 10 }, (_, i) => [`z${i + 10}`, '1']))
  await button(page, 'Next keys').click()
  await readRows(page).toEqual([['z20', '1']])
  await page.getByRole('searchbox').fill('z13')
  await expect.poll(() => page.locator('.node .value').allTextContents()).toEqual(ids.map(() => 'z13=1'))
  expect(await page.locator('#main :is(img, th b)').count()).toBe(0)
})

/** Fails the leader of three nodes, then delays and pauses all of them. It leaves `x=3` in the store. */
async function injectFaults(page: Page, port: number): Promise<void> {
  const first = await waitForLeader(page)
  await textOf(page, '.source').toBe('live, 3 nodes')
  const firstTerm = (await readHeader(page)).term
  const stateOfFirst = () => nodeNamed(page, first).getAttribute('data-state')

  await button(page, 'Fail').click()
  await expect.poll(stateOfFirst, pollOptions).toBe('down')
  await waitForLeader(page, first)
  await badgeOf(page).toEqual(['warning', 'live, 2 of 3 nodes reachable'])
  expect(await page.locator('.faults-hint').isVisible()).toBe(false)
  await submit(page, 'x=1', 2)
  // The failover has had pre-votes, and one election per term.
  await page.getByRole('tab', { name: 'Dashboard' }).click()
  await textOf(page, '.tile:has-text("Elections") b').toBe(String((await readHeader(page)).term - firstTerm))
  await page.getByRole('tab', { name: 'Inspect' }).click()
  await button(page, 'Recover').click()
  await expect.poll(stateOfFirst, pollOptions).toBe('follower')

  await page.getByLabel('Message delay').fill('50')
  for (const offset of [0, 1, 2]) {
    await expect
      .poll(async (): Promise<unknown> => (await fetch(`http://127.0.0.1:${port + offset}/faults`)).json())
      .toMatchObject({ delayMs: 50 })
  }

  await button(page, 'Pause cluster').click()
  await expect.poll(() => page.locator('.node[data-state="paused"]').count(), pollOptions).toBe(3)
  await textOf(page, '.source').toBe('no quorum, 0 of 3 voters')
  await button(page, 'Submit').click()
  await textOf(page, '#refusal').toBe('Refused: there is no leader')
  // A paused node still reports its store.
  await page.getByRole('searchbox').fill('y')
  await textOf(page, '#store div').toBe('No key has this prefix.')
  await page.getByRole('searchbox').fill('')
  await button(page, 'Resume cluster').click()
  await expect.poll(() => page.locator('.node[data-state="paused"]').count(), pollOptions).toBe(0)
  await submit(page, 'x=3', 3)
}

/** Saves the key `x`, and fails the leader before it can commit the write. Then delays every election. */
async function interruptWrite(page: Page, port: number): Promise<void> {
  const nodes = [0, 1, 2].map((offset) => new LiveApi(`127.0.0.1:${port + offset}`))
  const inject = (faults: Partial<Faults>) => Promise.all(nodes.map((node) => node.faults(faults)))
  // The node's own timeout must end the write, but the test need not wait for all of it.
  await page.route('**/kv/x*', async (route) => {
    const url = new URL(route.request().url())
    url.searchParams.set('timeout', '1500')
    // With a delay near the election timeout, the leader may or may not keep its quorum.
    await inject({ delayMs: maxDelayMs })
    await route.continue({ url: url.href })
  })
  const leader = nodes[Number((await waitForLeader(page)).slice(1)) - 1]!

  await button(page, 'x').click()
  await page.getByRole('textbox', { name: 'Value' }).fill('4')
  await button(page, 'Save').click()
  await expect.poll(async () => (await readLogs(page)).join(), pollOptions).toContain('x=4')
  await leader.faults({ failed: true })
  await textOf(page, '#key [role="alert"]').toBe(
    'The write may still take effect: The cluster has not confirmed it',
  )
  await answer(page, 'accept', () => button(page, 'Close').click())

  await leader.faults({ failed: false })
  await badgeOf(page).toEqual(['warning', 'no leader, 3 nodes'])
  await page.unrouteAll()
  await inject({ delayMs: 0 })
  await badgeOf(page).toEqual(['live', 'live, 3 nodes'])
}

test('opens at the last address of `kv up`, injects faults, outlives a node and follows a new cluster', async () => {
  const port = await freeBasePort(3)
  const startUp = async (...command: string[]): Promise<TestProcess> => {
    const up = new TestProcess([...command, `--port=${port}`, `--data=${temporaryDirectory()}`])
    onTestFinished(async () => void (await up.kill('SIGINT')))
    await eventually(
      () => up.stdout.includes('dashboard'),
      () => up.output,
    )
    return up
  }
  const first = await startUp('--import', 'tsx', 'examples/apps/kv/main.ts', 'up', '--nodes=3', '--faults')
  const [address] = /http\S+(?=\n$)/.exec(first.stdout)!
  const page = await openLive('')
  await page.goto(address)
  await injectFaults(page, port)
  await interruptWrite(page, port)

  const failTwo = (failed: boolean): Promise<unknown> =>
    Promise.all([0, 1].map((offset) => new LiveApi(`127.0.0.1:${port + offset}`).faults({ failed })))
  await failTwo(true)
  await badgeOf(page).toEqual(['warning', 'no quorum, 1 of 3 voters'])
  await failTwo(false)
  await badgeOf(page).toEqual(['live', 'live, 3 nodes'])

  const { pid } = (await (await fetch(`http://127.0.0.1:${port}/status`)).json()) as { pid: number }
  process.kill(pid, 'SIGKILL')
  await page.reload()
  // The interrupted write may have taken effect.
  await textOf(page, '.node[data-node="2"] .value').toMatch(/^x=[34]$/)
  await page.getByRole('tab', { name: 'Dashboard' }).click()
  await textOf(page, '.tile:has-text("Elections") span').toBe('Elections since loading')
  await page.getByRole('tab', { name: 'Inspect' }).click()

  await first.kill('SIGINT')
  await expect(fetch(address)).rejects.toThrow()
  await startUp(bundle, 'up', '--nodes=1')
  await expect.poll(() => page.locator('.node .value').allTextContents(), pollOptions).toEqual(['0 keys'])
  await expect.poll(() => page.locator('.node .value.stale').count()).toBe(0)
  const { term } = (await (await fetch(`http://127.0.0.1:${port}/status`)).json()) as { term: number }
  await expect.poll(() => readHeader(page)).toMatchObject({ term })
  expect((await readLogs(page)).join()).not.toContain('x=3')
})

test('shows neither a live cluster nor a leader while a majority hangs, fails or is paused', async () => {
  const ids = [1, 2, 3]
  const cluster = await TestCluster.create(3)
  await cluster.startAll('--faults')
  const page = await openLive(cluster.endpoints, { detectsHangs: true })
  await page.getByRole('tab', { name: 'Dashboard' }).click()
  const expectNoLeader = async (badge: string | RegExp): Promise<void> => {
    await badgeOf(page).toEqual(['warning', expect.stringMatching(badge)])
    await expect.poll(() => readHeader(page), pollOptions).toMatchObject({ leader: '–' })
    await textOf(page, '.tile:has-text("Leader") b').toBe('none')
  }
  const expectLive = () => badgeOf(page).toEqual(['live', 'live, 3 nodes'])

  // A suspended process leaves its connections open, and its last event still shows its role.
  await expectLive()
  for (const id of ids) cluster.process(id).pause()
  await expectNoLeader(/^stale for \d+ s/)
  for (const id of ids) cluster.process(id).resume()
  await expectLive()

  const leader = await cluster.leader(1)
  const majority = [leader, (leader % 3) + 1]
  for (const id of majority) cluster.process(id).pause()
  await expectNoLeader('no quorum, 1 of 3 voters')
  for (const id of majority) cluster.process(id).resume()
  await expectLive()

  // The leader is paused first, because it would otherwise step down by itself.
  const paused = await cluster.leader(1)
  await new LiveApi(cluster.httpAddress(paused)).faults({ paused: true })
  for (const id of ids) if (id !== paused) await new LiveApi(cluster.httpAddress(id)).faults({ failed: true })
  await expectNoLeader('no quorum, 0 of 3 voters')
}, 180_000)

/** Writes, opens, changes and deletes keys, and compares the store with what the user has asked for. */
async function editKeys(page: Page, cluster: TestCluster): Promise<void> {
  const path = (key: string): string => `/kv/${encodeURIComponent(key)}`
  const stored = (key: string) =>
    expect.poll(async () => (await cluster.request(1, 'GET', path(key))).text, pollOptions)
  const command = page.locator('#command')

  await command.fill('price=100')
  await button(page, 'Submit').dblclick()
  await command.fill('zip=01234')
  await pressEnterTwice(page)
  await command.fill('"a=b"=1')
  await page.keyboard.press('Enter')
  await expect
    .poll(() => page.locator('#client li').allTextContents(), pollOptions)
    .toEqual(expect.arrayContaining(['set price=100 OK', 'set zip=01234 OK', 'set "a=b"=1 OK']))
  await stored('price').toBe('100')
  await stored('zip').toBe('01234')

  await button(page, '"a=b"').waitFor()
  await command.fill('a=b=2')
  await page.keyboard.press('Enter')
  await textOf(page, '#refusal').toContain('Put the key in quotes')
  const value = page.getByRole('textbox', { name: 'Value' })
  await button(page, '"a=b"').click()
  await value.fill('two\nlines')
  await button(page, 'Save').click()
  await stored('a=b').toBe('two\nlines')

  // A text field would change this value, so it cannot be saved.
  const [longKey, longValue] = ['k'.repeat(1024), `${'v'.repeat(1000)}\r\n`]
  await cluster.request(1, 'PUT', path(longKey), longValue)
  await button(page, `${'k'.repeat(39)}…`).click()
  await expect.poll(() => value.inputValue(), pollOptions).toBe(JSON.stringify(longValue))
  expect([await page.locator('.key').innerText(), await value.isEditable()]).toEqual([longKey, false])
  expect(await violations(page, 'dialog')).toEqual([])
  await button(page, 'Delete key').click()
  await button(page, 'Delete').click()
  await stored(longKey).toContain('ERR_NOT_FOUND')
  await textOf(page, '#store h3 small').toBe('4 keys')

  await page.locator('#timeline').press('Space')
  await textOf(page, '.source').toBe('picture paused, not live')
  await page.keyboard.press('Space')
  await textOf(page, '.source').toBe('live, 4 nodes')
}

test('follows the members, edits keys, explains rejected writes, and offers no faults without --faults', async () => {
  const cluster = await TestCluster.start(3, 1)
  // The page finds the other nodes, and recognizes this one at the address that it has announced.
  const page = await openLive(`localhost:${cluster.httpPort(1)}`, { detectsHangs: true })
  expect(await waitForLeader(page)).toBe(`n${await cluster.leader(1)}`)
  await textOf(page, '.source').toBe('live, 3 nodes')
  await expect.poll(() => page.locator('.faults-hint').isVisible(), pollOptions).toBe(true)
  for (const control of [
    button(page, 'Fail'),
    button(page, 'Pause cluster'),
    page.getByLabel('Message delay'),
  ])
    expect(await control.isVisible()).toBe(false)
  cluster.startNode(4)
  await textOf(page, '.source').toBe('live, 4 nodes')
  await submit(page, 'Greeting=Hi!', 4)
  expect((await cluster.request(2, 'GET', '/kv/Greeting')).text).toBe('Hi!')
  await editKeys(page, cluster)

  // A suspended process leaves its connections open.
  cluster.process(4).pause()
  for (const [command, reason] of [
    ['..=1', 'Refused: a browser cannot send the key ".."; write it with kv put'],
    [`${'k'.repeat(1100)}=1`, 'Refused: the key has 1100 bytes, and the limit is 1024'],
  ] as const) {
    await page.locator('#command').fill(command)
    await page.keyboard.press('Enter')
    await textOf(page, '#refusal').toBe(reason)
  }
  await button(page, 'Help').click()
  expect(await page.locator('dialog').innerText()).not.toMatch(/simulated|discards/)
  await page.keyboard.press('Escape')
  expect(await violations(page, '#side')).toEqual([])

  // On a phone, a tap on a node reveals its keys above the footer.
  await page.setViewportSize({ width: 360, height: 640 })
  await nodeNamed(page, 'n1').dispatchEvent('click')
  const topOf = async (selector: string) => (await page.locator(selector).boundingBox())!.y
  await expect.poll(async () => (await topOf('#controls')) - (await topOf('#panel-0'))).toBeGreaterThan(180)
  await textOf(page, '.source').toMatch(/n4 silent for/)
  expect(await page.evaluate(findClippedLabels)).toEqual([])
  await page.setViewportSize({ width: 1000, height: 640 })

  await cluster.process(4).kill()
  expect(await cluster.quorate(1, 'member', 'remove', 'n4')).toMatchObject({ code: 0 })
  await expect.poll(() => page.locator('.node').count(), pollOptions).toBe(3)
  await textOf(page, '.source').toBe('live, 3 nodes')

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

describe('with one node', () => {
  let cluster: TestCluster
  const cleanups: (() => Promise<void>)[] = []
  beforeAll(async () => {
    cluster = await TestCluster.create(1, 0, (cleanup) => cleanups.push(cleanup))
    await cluster.startAll('--faults')
  })
  afterAll(() => Promise.all(cleanups.map((cleanup) => cleanup())))

  const put = (key: string, value: string) =>
    cluster.request(1, 'PUT', `/kv/${encodeURIComponent(key)}`, value)
  const get = async (key: string) => (await cluster.request(1, 'GET', `/kv/${encodeURIComponent(key)}`)).text
  const valueField = (page: Page) => page.getByRole('textbox', { name: 'Value' })

  /** Opens the dialog of a key, and replaces the text in it. */
  async function edit(page: Page, key: string, text: string): Promise<void> {
    await page.getByRole('searchbox').fill(key)
    await button(page, key).click()
    await valueField(page).fill(text)
  }

  /** Holds the page's writes back until the returned function is called. */
  async function holdWrites(page: Page, handle = (route: Route) => route.continue()): Promise<() => void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    await page.route('**/kv/*', (route) => promise.then(() => handle(route)))
    return resolve
  }

  /** Returns whether the browser would ask before it leaves the page. */
  const wouldAsk = (page: Page): Promise<boolean> =>
    page.evaluate(() => !dispatchEvent(new Event('beforeunload', { cancelable: true })))

  test('shows a pending write, and takes no further action until it ends', async () => {
    await put('slow', 'old')
    const page = await openLive(cluster.endpoints)
    const release = await holdWrites(page)
    await edit(page, 'slow', 'new')
    await button(page, 'Save').click()

    await textOf(page, '#key [role="status"]').toBe('Saving…')
    expect(await page.locator('#key footer button:visible:enabled').count()).toBe(0)
    expect(await valueField(page).isEditable()).toBe(false)
    release()
    await page.locator('dialog').waitFor({ state: 'detached' })
    expect(await get('slow')).toBe('new')
  })

  test('says that a pending write was sent when the dialog closes, and later reports its outcome', async () => {
    await put('sent', 'old')
    const page = await openLive(cluster.endpoints)
    const questions: string[] = []
    page.on('dialog', (question) => void (questions.push(question.message()), question.accept()))
    const release = await holdWrites(page)
    await edit(page, 'sent', 'new')
    await button(page, 'Save').click()
    await button(page, 'Close').click()

    await textOf(page, '#notice span').toBe('Key sent: The write was sent, and may still take effect')
    release()
    await textOf(page, '#notice span').toBe('Key sent: Saved')
    expect([await get('sent'), questions]).toEqual(['new', []])
  })

  test('asks before the page is left during a write, even after the dialog has closed', async () => {
    await put('leaving', 'old')
    const page = await openLive(cluster.endpoints)
    const address = page.url()
    const release = await holdWrites(page)
    await edit(page, 'leaving', 'new')
    await button(page, 'Save').click()
    const questions: string[] = []
    page.on('dialog', (question) => questions.push(question.type()))

    await textOf(page, '#key [role="status"]').toBe('Saving…')
    expect(await wouldAsk(page)).toBe(true)
    await answer(page, 'dismiss', () => page.evaluate('location.reload()'))
    await button(page, 'Close').click()
    await answer(page, 'dismiss', () => page.evaluate('location.reload()'))
    await answer(page, 'dismiss', () => page.evaluate('location.hash = "#play"'))
    expect(await page.evaluate('location.href')).toBe(address)

    release()
    await textOf(page, '#notice span').toBe('Key leaving: Saved')
    await page.reload()
    expect(questions).toEqual(['beforeunload', 'beforeunload', 'confirm'])
  })

  test('keeps each text that is rejected after its dialog has closed, until the user decides', async () => {
    const long = 'second_key_that_is_too_wide_for_a_phone'
    const keys = ['first', long]
    for (const key of keys) await put(key, 'old')
    const page = await openLive(cluster.endpoints)
    const release = await holdWrites(page)
    for (const key of keys) {
      await edit(page, key, `<b>my ${key}</b>`)
      await put(key, 'theirs')
      await button(page, 'Save').click()
      await button(page, 'Close').click()
    }
    // As after an outage, the store's value is not available when the rejections arrive.
    await page.route(/consistency=local/, (route) => route.abort())
    release()
    await expect.poll(() => button(page, 'Open again').count(), pollOptions).toBe(2)
    await page.unrouteAll()
    expect(await wouldAsk(page)).toBe(true)
    expect(await violations(page, '#notice')).toEqual([])

    await page.locator('#notice > div', { hasText: 'Key first: Rejected' }).getByText('Open again').click()
    const current = page.getByRole('textbox', { name: 'Now in the store' })
    expect([await valueField(page).inputValue(), await current.inputValue()]).toEqual([
      '<b>my first</b>',
      'theirs',
    ])
    await answer(page, 'dismiss', () => button(page, 'Close').click())
    await button(page, 'Overwrite').click()
    await page.locator('dialog').waitFor({ state: 'detached' })

    await textOf(page, '#notice span').toMatch(/^Key second.*: Rejected/)
    await page.setViewportSize({ width: 320, height: 568 })
    const box = await button(page, 'Dismiss').boundingBox()
    expect(box!.x + box!.width).toBeLessThanOrEqual(320)
    await answer(page, 'dismiss', () => button(page, 'Dismiss').click())
    await answer(page, 'accept', () => button(page, 'Dismiss').click())
    expect([await page.locator('#notice').isVisible(), await wouldAsk(page)]).toEqual([false, false])
    expect([await get('first'), await get(long)]).toEqual(['<b>my first</b>', 'theirs'])
  })

  test('says what to do if a write ends without an outcome after the dialog has closed', async () => {
    await put('unknown', 'old')
    const page = await openLive(cluster.endpoints)
    const release = await holdWrites(page, (route) => route.abort())
    await edit(page, 'unknown', 'new')
    await button(page, 'Save').click()
    await button(page, 'Close').click()
    await textOf(page, '#notice span').toContain('The write was sent')
    release()

    await textOf(page, '#notice span').toBe(
      'Key unknown: The write may still take effect. Open the key to see its value.',
    )
    expect(await page.locator('#notice button').allTextContents()).toEqual(['Dismiss'])
    expect(await wouldAsk(page)).toBe(false)
    await button(page, 'unknown').click()
    await expect.poll(() => valueField(page).inputValue(), pollOptions).toBe('old')
  })

  test('neither overwrites nor deletes a key that has changed since it was opened', async () => {
    const rejection = 'Rejected: This key has been changed or deleted since you opened it'
    await put('shared', 'old')
    const page = await openLive(cluster.endpoints)
    await edit(page, 'shared', 'mine')
    await put('shared', 'theirs')

    await button(page, 'Save').click()
    await textOf(page, '#key [role="alert"]').toBe(rejection)
    const current = page.getByRole('textbox', { name: 'Now in the store' })
    expect([await current.inputValue(), await valueField(page).inputValue()]).toEqual(['theirs', 'mine'])
    expect(await violations(page, 'dialog')).toEqual([])

    await put('shared', 'third')
    await button(page, 'Delete key').click()
    await button(page, 'Delete').click()
    await expect.poll(() => current.inputValue(), pollOptions).toBe('third')
    expect([await get('shared'), await valueField(page).inputValue()]).toEqual(['third', 'mine'])

    // The user learns of a failure even after closing the dialog.
    await cluster.request(1, 'DELETE', '/kv/shared')
    const release = await holdWrites(page)
    await button(page, 'Overwrite').click()
    await button(page, 'Close').click()
    release()
    await textOf(page, '#notice span').toBe(`Key shared: ${rejection}`)
    expect(await get('shared')).toContain('ERR_NOT_FOUND')
  })

  test.each([
    ['PUT', 'Overwrite'],
    ['DELETE', 'Create again'],
  ])('saves an edit after a conflict with a %s, once the user confirms it', async (method, label) => {
    await put('conflict', 'old')
    const page = await openLive(cluster.endpoints)
    await edit(page, 'conflict', 'mine')
    await cluster.request(1, method, '/kv/conflict', method === 'PUT' ? 'theirs' : undefined)
    await button(page, 'Save').click()
    await button(page, label).click()
    await page.locator('dialog').waitFor({ state: 'detached' })
    expect(await get('conflict')).toBe('mine')
  })

  test('ends a write to a node that never responds', async () => {
    await put('hung', 'old')
    const page = await openLive(cluster.endpoints)
    await holdWrites(page)
    await edit(page, 'hung', 'new')
    await page.evaluate(shortenWriteTimeouts)
    await button(page, 'Save').click()
    await textOf(page, '#key [role="alert"]').toBe(
      'The write may still take effect: The node did not respond',
    )
    expect([await valueField(page).inputValue(), await button(page, 'Save').isEnabled()]).toEqual([
      'new',
      true,
    ])

    const question = page.waitForEvent('dialog')
    await answer(page, 'accept', () => button(page, 'Close').click())
    expect((await question).message()).toContain('may still take effect')
  })

  test('reports a text as already stored if an earlier write of it has taken effect', async () => {
    await put('retried', 'old')
    const page = await openLive(cluster.endpoints)
    await edit(page, 'retried', 'new')
    await page.route('**/kv/*', (route) => put('retried', 'new').then(() => route.abort()), { times: 1 })
    await button(page, 'Save').click()
    await textOf(page, '#key [role="alert"]').toContain('The write may still take effect')

    await button(page, 'Save').click()
    await textOf(page, '#key [role="status"]').toBe('Already stored')
    expect(await page.locator('#key [role="alert"]').textContent()).toBe('')
    expect(await page.getByRole('textbox', { name: 'Now in the store' }).isVisible()).toBe(false)

    await valueField(page).fill('newer')
    await button(page, 'Save').click()
    await page.locator('dialog').waitFor({ state: 'detached' })
    expect(await get('retried')).toBe('newer')
  })

  test('shows the value once a paused node resumes', async () => {
    await put('waiting', 'here')
    const page = await openLive(cluster.endpoints)
    await page.getByRole('searchbox').fill('waiting')
    const node = new LiveApi(cluster.httpAddress(1))
    onTestFinished(async () => void (await node.faults({ paused: false })))
    await node.faults({ paused: true })
    await button(page, 'waiting').click()
    await textOf(page, '#key > h3 small').toBe('not available: n1 is paused')

    await node.faults({ paused: false })
    await expect.poll(() => valueField(page).inputValue(), pollOptions).toBe('here')
  })

  test('shows a long word without the font features that make wrapping it slow', async () => {
    const word = 'f'.repeat(10_000)
    await put('word', word)
    const page = await openLive(cluster.endpoints)
    await page.getByRole('searchbox').fill('word')
    await button(page, 'word').click()
    await expect.poll(() => valueField(page).inputValue(), pollOptions).toBe(word)
    const features = await valueField(page).evaluate((field) => {
      const { fontKerning, fontVariantLigatures } = getComputedStyle(field)
      return [fontKerning, fontVariantLigatures]
    })
    expect(features).toEqual(['none', 'none'])
  })

  test('asks once on every way out before it discards an edit', async () => {
    await put('kept', 'old')
    const page = await openLive('')
    await page.evaluate((hosts) => (location.hash = `#live=${hosts}`), cluster.endpoints)
    const address = page.url()
    await edit(page, 'kept', 'new')
    const questions: string[] = []
    page.on('dialog', (question) => questions.push(question.type()))

    const close = () => button(page, 'Close').click()
    const escape = () => page.keyboard.press('Escape')
    // Unlike `history.back()`, this counts as a press of the browser's button.
    const session = await page.context().newCDPSession(page)
    const back = async (): Promise<void> => {
      const { entries, currentIndex } = await session.send('Page.getNavigationHistory')
      await session.send('Page.navigateToHistoryEntry', { entryId: entries[currentIndex - 1]!.id })
    }
    const waysOut = [
      close,
      // A page cannot cancel a repeated Escape.
      escape,
      escape,
      escape,
      () => page.mouse.click(4, 4),
      () => page.evaluate('document.querySelector("dialog").requestClose()'),
      back,
      back,
      () => page.evaluate('location.reload()'),
    ]
    for (const leave of waysOut) {
      await answer(page, 'dismiss', leave)
      expect([await valueField(page).inputValue(), await page.evaluate('location.href')]).toEqual([
        'new',
        address,
      ])
    }

    // The user can type on, at the same place.
    await page.keyboard.press('Home')
    await answer(page, 'dismiss', escape)
    await page.keyboard.type('a ')
    expect(await valueField(page).inputValue()).toBe('a new')
    await answer(page, 'accept', close)
    await page.locator('dialog').waitFor({ state: 'detached' })

    // Without an edit, there is no question.
    await button(page, 'kept').click()
    await close()
    await page.locator('dialog').waitFor({ state: 'detached' })

    await edit(page, 'kept', 'new')
    await answer(page, 'accept', back)
    await page.locator('dialog').waitFor({ state: 'detached' })
    await page.reload()
    const confirms = (count: number) => Array<string>(count).fill('confirm')
    expect(questions).toEqual([...confirms(8), 'beforeunload', ...confirms(3)])
    expect(await get('kept')).toBe('old')
  })

  test('asks before it deletes a key', async () => {
    await put('draft', 'old')
    const page = await openLive(cluster.endpoints)
    await edit(page, 'draft', 'new')
    await button(page, 'Delete key').click()
    await textOf(page, '#key [role="status"]').toContain('Delete this key?')
    expect(await violations(page, 'dialog')).toEqual([])
    await button(page, 'Cancel').click()
    expect([await get('draft'), await valueField(page).inputValue()]).toEqual(['old', 'new'])
  })

  test('refuses a command that could mean a key that is not listed, and pasted lines', async () => {
    await put('a=b=c', '1')
    const page = await openLive(cluster.endpoints)
    await page.getByRole('searchbox').fill('url')
    await textOf(page, '#store div').toBe('No key has this prefix.')
    const command = page.locator('#command')

    await command.fill('a=b=c=9')
    await command.press('Enter')
    await textOf(page, '#refusal').toContain('Put the key in quotes')
    expect(await get('a')).toContain('ERR_NOT_FOUND')
    await command.fill('url=/?page=2')
    await command.press('Enter')
    await readRows(page).toEqual([['url', '/?page=2']])

    await command.fill('yaml=')
    await page.context().grantPermissions(['clipboard-write'])
    await page.evaluate(() => navigator.clipboard.writeText('a: 1\nb: 2'))
    await command.press('ControlOrMeta+V')
    await textOf(page, '#refusal').toContain('A command has one line')
    expect(await command.inputValue()).toBe('yaml=')
  })

  test('shows the results of a search on a phone, and tells keys with the same start apart', async () => {
    const keys = ['a', 'b'].map((name) => `${'long/'.repeat(8)}${name}`)
    for (const key of keys) await put(key, '1')
    const page = await openLive(cluster.endpoints)
    await page.setViewportSize({ width: 360, height: 640 })
    await page.getByRole('searchbox').fill('long')

    await readRows(page).toEqual(keys.map((key) => [key, '1']))
    expect(await isUncovered(page.locator('#store tr').last())).toBe(true)
  })
})

test('marks an unreachable feed as stale', async () => {
  const page = await openLive('127.0.0.1:1')
  await expect.poll(() => page.locator('.source').innerText()).toMatch(/stale for \d+ s/)
  await expect.poll(() => page.locator('#caption').innerText()).toMatch(/No node has responded yet/)
})

/** Opens live mode on one fake node for each list of feed lines. Their HTTP routes all return `null`. */
async function openFeed(...feeds: (readonly string[])[]): Promise<Page> {
  const hosts = feeds.map(async (lines) => {
    const server = createServer((_, response) => {
      response.writeHead(200, { 'access-control-allow-origin': '*' }).end('null')
    })
    new WebSocketServer({ server }).on('connection', (socket) => {
      for (const line of lines) socket.send(line)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  return openLive((await Promise.all(hosts)).join())
}

test('shows a follower as up to date if its feed is ahead, or has shortened a batch', async () => {
  const confState = {
    voters: [1, 2, 3, 4],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  }
  const election = { term: 2, vote: 1, leaderId: 1, electionElapsed: 0, randomizedElectionTimeout: 9 }
  const log = { commit: 0, applied: 0, firstIndex: 1, lastIndex: 0 }
  const feedOf = (node: number, batches: readonly (readonly [from: number, to: number])[]): string[] => {
    const role = node === 1 ? 'leader' : 'follower'
    const status = { role, ...election, ...log, confState, votes: [], progress: [] }
    const appends = batches.map(([from, to]) => {
      const entries = Array.from({ length: to - from + 1 }, (_, i) => ({
        type: 'EntryNormal',
        term: 2,
        index: from + i,
        data: null,
      }))
      return toJson({ type: 'logAppended', from, to, truncatedFrom: null, entries })
    })
    return [
      { type: 'hello', incarnation: `run ${node}`, resumed: false },
      { type: 'state', status, entries: [] },
      ...appends,
    ].map((line, sequence) => JSON.stringify({ v: 1, node, sequence, at: 1, ...line }))
  }
  const page = await openFeed(
    feedOf(1, [
      [1, 50],
      [51, 100],
    ]),
    feedOf(2, [
      [1, 60],
      [61, 110],
    ]),
    feedOf(3, [[1, 100]]),
    feedOf(4, [[1, 60]]),
  )
  await page.getByRole('tab', { name: 'Dashboard' }).click()
  await expect
    .poll(() => page.locator('.bar small').allTextContents())
    .toEqual(['up to date', 'up to date', 'up to date', '40 behind'])
})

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
