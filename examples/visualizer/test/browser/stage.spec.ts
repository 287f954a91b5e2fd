/** What the stage, the logs and the charts show, and their labels for screen readers. */

import type { Page } from 'playwright-core'
import { beforeAll, beforeEach, expect, test } from 'vitest'
import { advance, justElected, nextFrame, openRun, readLogs } from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite()
let page: Page
beforeAll(async () => {
  page = await site.open(justElected)
})
beforeEach(async () => {
  await openRun(page, justElected)
  await advance(page, 300)
})

const texts = (selector: string): Promise<string[]> => page.locator(selector).allTextContents()
const labelOf = (selector: string): Promise<string | null> =>
  page.locator(selector).getAttribute('aria-label')

async function submit(command: string, ms: number): Promise<void> {
  await page.getByLabel('Command, as in x=1').fill(command)
  await page.getByRole('button', { name: 'Submit' }).click()
  await advance(page, ms)
}

/** Redraws the logs and returns every text that is painted on them. */
async function paintedTexts(): Promise<string[]> {
  return page.evaluate(`(() => {
    const painted = []
    const context = document.getElementById('log-canvas').getContext('2d')
    context.fillText = (text) => painted.push(text)
    for (const _ of ['record', 'restore']) {
      visualizer.stage.reloadPalette()
      visualizer.draw(performance.now())
      delete context.fillText
    }
    return painted
  })()`)
}

/** Returns the color at the left end of a log cell, clear of its border and text. */
async function cellColor(node: number, index: number): Promise<string> {
  return page.evaluate(`(() => {
    const canvas = document.getElementById('log-canvas')
    for (let y = 0; y < canvas.height; y++)
      for (let x = 0; x < canvas.width; x++) {
        const cell = visualizer.stage.logs.at(x, y)
        if (cell?.node !== ${node} || cell.index !== ${index}) continue
        const pixel = new OffscreenCanvas(1, 1).getContext('2d')
        pixel.drawImage(canvas, -x - 7, -y - 16)
        return pixel.getImageData(0, 0, 1, 1).data.join()
      }
  })()`)
}

test('draws a request from the client to the leader, the response, and the value on every node', async () => {
  const requestX = async (): Promise<number> => (await page.locator('.request').boundingBox())!.x
  await submit('x=5', 0)
  expect(await texts('.request')).toEqual(['set x=5'])
  const atClient = await requestX()
  await advance(page, 20)
  const atLeader = await requestX()
  expect(atLeader).toBeLessThan(atClient - 200)
  expect(await texts('#client li')).toEqual(['set x=5 waiting'])
  await advance(page, (await page.evaluate<number>(untilResponse)) + 30)
  expect(await texts('.request')).toEqual(['OK'])
  expect(await requestX()).toBeGreaterThan(atLeader + 200)
  await advance(page, 300)
  expect(await texts('.request')).toEqual([])
  expect(await texts('#client li')).toEqual(['set x=5 OK'])
  expect(await texts('.node .value')).toEqual(['x=5', 'x=5', 'x=5', 'x=5', 'x=5'])
  expect(await texts('.values tr > *')).toEqual(['x=5', 'set by entry 3'])
})

/** A page script that returns the milliseconds until the first response. */
const untilResponse = `(() => {
  const { source, player } = visualizer
  source.advance(player.t + 300_000)
  return (source.trace.view(Infinity).requests[0].response.at - player.t) / 1000
})()`

test('draws a wall, marks the majority and the stale node, and removes them after healing', async () => {
  await submit('x=1', 300)
  await page.keyboard.type('2x')
  await submit('x=2', 300)
  expect(await texts('.side text')).toEqual(['Majority', '4 of 5 voters', 'No majority', '1 of 5 voters'])
  expect(await texts('.node .value')).toEqual(['x=2', 'x=1 stale', 'x=2', 'x=2', 'x=2'])
  expect(await page.locator('.link').count()).toBe(0)
  const rightOfWall = `[...visualizer.stage.positions]
    .filter(([, { x }]) => x > document.querySelector('.wall').getBBox().x).map(([id]) => id)`
  await expect.poll(() => page.evaluate(rightOfWall)).toEqual([2])
  await page.keyboard.type('1c3c')
  await expect.poll(() => texts('.side .title')).toEqual(['No majority', 'No majority'])
  await page.keyboard.press('h')
  await expect.poll(() => page.locator('.wall').count()).toBe(0)
  await page.keyboard.type('5c')
  await expect.poll(() => texts('#backdrop text')).toEqual(['No majority', '2 of 5 voters available'])
})

test('prints the term on every entry, in tall and in short rows', async () => {
  await submit('x=1', 300)
  const entries = async (): Promise<string[]> =>
    (await paintedTexts()).filter((text) => /^(term |T)\d|=|no-op/.test(text))
  const fiveTimes = (row: string[]): string[] => Array.from({ length: 5 }, () => row).flat()
  expect(await entries()).toEqual(fiveTimes(['term 1', 'no-op', 'term 1', 'x=1']))
  await page.setViewportSize({ width: 390, height: 844 })
  await expect.poll(entries).toEqual(fiveTimes(['T1', 'no-op', 'T1', 'x=1']))
  await page.setViewportSize({ width: 1440, height: 900 })
})

test('draws an uncommitted entry unfilled, and a down node as a labeled row with unchanged entries', async () => {
  await page.keyboard.type('1c2c3c')
  await submit('x=1', 150)
  const [committed, uncommitted, committedOnDown, downRow, emptyRow] = await Promise.all([
    cellColor(4, 2),
    cellColor(4, 3),
    cellColor(1, 2),
    cellColor(1, 5),
    cellColor(4, 5),
  ])
  expect(committedOnDown).toBe(committed)
  expect(uncommitted).toBe('255,255,255,255')
  expect(new Set([committed, uncommitted, downRow, emptyRow]).size).toBe(4)
  expect((await paintedTexts()).filter((text) => text === 'down')).toHaveLength(3)
  expect(await texts('.node .role')).toEqual(['down', 'down', 'down', '★ leader', 'follower'])
})

test('names the safety checks in words, and opens the complete legend from the compact one', async () => {
  expect(await page.locator('.indicator').allInnerTexts()).toEqual([
    'One leader',
    'Append-only',
    'Logs match',
    'Commits kept',
    'Same commands',
    'Other checks',
  ])
  const rows = await page
    .locator('#legend li')
    .evaluateAll((items) => items.map((item) => item.getBoundingClientRect().top))
  expect(new Set(rows).size).toBe(1)
  expect(await texts('#legend li')).toEqual(expect.arrayContaining(['committed', 'uncommitted']))
  await page.getByRole('button', { name: 'Legend' }).click()
  expect(await texts('dialog h3')).toEqual(['Logs', 'Nodes', 'Messages', 'Client', 'Timeline', 'Keyboard'])
  await page.keyboard.press('Escape')
})

test('labels the axes of the charts, and updates the dashboard after an action while paused', async () => {
  await submit('x=1', 300)
  await page.getByRole('tab', { name: 'Dashboard' }).click()
  await expect.poll(() => texts('figure:nth-of-type(2) figcaption')).toEqual(['Committedlog index3'])
  expect(await texts('figure:nth-of-type(2) .y')).toEqual(['0', '2', '4'])
  expect(await texts('figure:nth-of-type(3) .x')).toEqual(['0 s', '5 s', '10 s', '15 s', '20 s'])
  await page.evaluate(`visualizer.act({ kind: 'crash', node: 'leader' })`)
  await expect.poll(() => page.locator('.tile b').first().textContent()).toBe('none')
  await page.getByRole('tab', { name: 'Inspect' }).click()
})

test('keeps the logs visible beside the events', async () => {
  await page.getByRole('button', { name: 'Events', exact: true }).click()
  await nextFrame(page)
  const [logs, events] = [
    await page.locator('#log-canvas').boundingBox(),
    await page.locator('.event-list').boundingBox(),
  ]
  const painted = await paintedTexts()
  await page.keyboard.press('v')
  expect(Math.min(logs!.width, events!.width)).toBeGreaterThan(350)
  expect(logs!.x + logs!.width).toBeLessThanOrEqual(events!.x)
  expect(painted.filter((text) => text === 'no-op')).toHaveLength(5)
})

test('keeps the labels for screen readers current while paused', async () => {
  const leader = '.node[data-node="4"]'
  const before = 'n4, leader, term 1, log ends at 2, committed 2, state: no data'
  expect(await labelOf(leader)).toBe(before)
  // After an action.
  await submit('x=1', 0)
  expect(await labelOf(leader)).toContain('log ends at 3, committed 2')
  expect((await readLogs(page))[3]).toContain('x=1 (term 1), up to 3, committed 2')
  // After a step.
  await page.keyboard.press('n')
  await nextFrame(page)
  expect(await labelOf(leader)).toContain('log ends at 3, committed 3')
  expect(await texts('#live-region')).toEqual(await texts('#caption'))
  await page.keyboard.type('2x')
  await nextFrame(page)
  expect(await labelOf('#backdrop')).toBe(
    'Partition. n1, n3, n4, n5: majority, 4 of 5 voters. n2: no majority, 1 of 5 voters',
  )
  // After scrubbing back to one second.
  const timeline = page.locator('#timeline')
  await timeline.click({ position: { x: (await timeline.boundingBox())!.width / 12, y: 30 } })
  await nextFrame(page)
  expect(await labelOf(leader)).toBe(before)
  expect(await labelOf('#backdrop')).toMatch(/^No partition/)
  expect((await readLogs(page))[3]).toContain('up to 2, committed 2')
  expect(await timeline.getAttribute('aria-valuetext')).toBe(
    `${await page.locator('.clock').innerText()}econds`,
  )
})
