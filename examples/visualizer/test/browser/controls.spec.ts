/** Mouse, touch and keyboard controls. */

import type { Page } from 'playwright-core'
import { beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { advance, justElected, nextFrame, openRun, readHeader, waitForLeader } from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite()
let page: Page
beforeAll(async () => {
  page = await site.open(justElected)
})
beforeEach(async () => {
  await openRun(page, justElected)
})

describe('in-flight messages', () => {
  test.each([
    ['Delay', /Message \d+ is delayed by 100 ms/],
    ['Duplicate', /Message \d+ arrives twice/],
    ['Drop', /Message \d+ is lost/],
  ])('drags a message onto %s with the mouse', async (zoneName, expected) => {
    const { x, y } = await messagePosition(page)
    await page.mouse.move(x, y)
    await expect.poll(() => page.locator('#tip b').innerText()).toMatch(/n\d → n\d/)
    await page.mouse.down()
    await page.mouse.move(x + 30, y + 30, { steps: 3 })
    await expect.poll(() => messagePosition(page)).not.toEqual({ x, y })
    const zone = await centerOf(page, '.zone', zoneName)
    await page.mouse.move(zone.x, zone.y, { steps: 3 })
    await expect.poll(() => page.locator('.zone.over').innerText()).toContain(zoneName)
    await page.mouse.up()
    await expect.poll(() => caption(page)).toMatch(expected)
  })

  test('drags a message with an imprecise touch', async () => {
    const ownPage = await site.open(justElected, {
      viewport: { width: 390, height: 844 },
      hasTouch: true,
      isMobile: true,
    })
    await waitForLeader(ownPage)
    const { x, y } = await messagePosition(ownPage)
    const cdp = await ownPage.context().newCDPSession(ownPage)
    const touch = (type: string, ...touchPoints: { x: number; y: number }[]): Promise<unknown> =>
      cdp.send('Input.dispatchTouchEvent', { type: type as 'touchStart', touchPoints })
    await touch('touchStart', { x: x + 12, y: y + 12 })
    await touch('touchMove', { x: x + 30, y: y + 30 })
    await touch('touchMove', await centerOf(ownPage, '.zone', 'Drop'))
    await expect.poll(() => ownPage.locator('.zone.over').innerText()).toBe('Drop')
    await touch('touchEnd')
    await expect.poll(() => caption(ownPage)).toMatch(/Message \d+ is lost/)
    await ownPage.context().close()
  })

  test('duplicates a message with the keyboard', async () => {
    await page.keyboard.press('m')
    await expect.poll(() => page.locator('#side h2').innerText()).toMatch(/^(Vote|Append).*in flight/s)
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await expect.poll(() => caption(page)).toMatch(/Message \d+ arrives twice/)
  })
})

test('transfers leadership and lists the transfer as an event', async () => {
  const before = await waitForLeader(page)
  const next = before === 'n2' ? 3 : 2
  await page.locator(`.node[data-node="${next}"]`).click()
  await page.getByRole('button', { name: 'Make leader' }).click()
  await advance(page, 600)
  expect(await waitForLeader(page, before)).toBe(`n${next}`)
  await expect.poll(() => nodeState(page, next)).toBe('leader')
  await expect.poll(() => nodeState(page, Number(before.slice(1)))).toBe('follower')
  await page.getByRole('button', { name: 'Events', exact: true }).click()
  await expect
    .poll(() => page.locator('.event-list').innerText())
    .toContain(`${before} transfers leadership to n${next}`)
  await page.keyboard.press('v')
})

test('explains why an action was rejected', async () => {
  await advance(page, 300)
  await page.keyboard.press('a')
  await advance(page, 600)
  await page.locator('.node[data-node="6"][data-state="learner"]').click()
  await page.getByRole('button', { name: 'Make leader' }).click()
  await expect.poll(() => caption(page)).toBe('Action rejected: only a voter can lead')
})

test('shows a one-way cut as an arrow and marks a disk that ignores fsync', async () => {
  await page.locator('.node[data-node="3"]').click()
  await page.getByText('Membership, network, disk').click()
  await page.getByRole('button', { name: 'Cut', exact: true }).click()
  await expect.poll(() => page.locator('.link-head.cut').count()).toBe(1)
  await page.getByRole('button', { name: 'Ignore fsync' }).click()
  const disk = page.locator('.node[data-node="3"] .disk')
  await expect.poll(() => disk.getAttribute('data-disk')).toBe('ignores-fsync')
  await page.getByRole('button', { name: 'Restore fsync' }).click()
  await expect.poll(() => disk.getAttribute('data-disk')).not.toBe('ignores-fsync')
})

test('skips to the commit and response of a command without creating a branch', async () => {
  await advance(page, 300)
  const skipTo = async (expected: RegExp): Promise<void> => {
    await expect
      .poll(async () => {
        await page.keyboard.press('n')
        // The caption updates in the next frame.
        await nextFrame(page)
        return caption(page)
      })
      .toMatch(expected)
  }
  await skipTo(/No notable event ahead/)
  await page.getByRole('button', { name: 'Submit' }).click()
  await page.locator('#play').focus()
  await skipTo(/advances its commit index to 3/)
  await skipTo(/The write of key “x” succeeded/)
  await page.getByRole('button', { name: 'Read' }).click()
  await page.locator('#play').focus()
  await skipTo(/The client reads key “x”: 1/)
  expect(await page.locator('#branches').isVisible()).toBe(false)
})

test('shows the term of the leader, not that of an isolated candidate', async () => {
  await page.keyboard.press('1')
  await page.keyboard.press('x')
  await advance(page, 1500)
  await page.locator('.node[data-node="1"][data-state="candidate"]').waitFor()
  expect((await readHeader(page)).term).toBe(1)
})

test('keeps a node isolated when a second node is isolated', async () => {
  for (const key of ['2', 'x', '3', 'x']) await page.keyboard.press(key)
  await expect.poll(() => caption(page)).toBe('Partition: n2 | n3 | the rest')
})

test('opens the inspector and scrolls to its top when a node is selected', async () => {
  const ownPage = await site.open(justElected, { viewport: { width: 1280, height: 600 } })
  await waitForLeader(ownPage)
  await ownPage.locator('#panel-0').evaluate((panel) => {
    panel.scrollTop = 200
  })
  await ownPage.keyboard.press('3')
  expect(await ownPage.locator('#panel-0').evaluate((panel) => panel.scrollTop)).toBe(0)
  await ownPage.getByRole('tab', { name: 'Dashboard' }).click()
  await ownPage.locator('.node[data-node="2"]').click()
  await expect.poll(() => ownPage.locator('#side h2').innerText()).toContain('Node n2')
  await ownPage.context().close()
})

test('links each safety property to its section of the paper', async () => {
  const sections = []
  for (const indicator of await page.locator('.indicator').all()) {
    await indicator.click()
    // Wait for the next frame to replace the previous property.
    const name = (await indicator.getAttribute('title'))!.split(' (')[0]!
    await page.locator('.inspector h2', { hasText: name }).waitFor()
    const link = page.getByRole('link', { name: /The paper/ })
    if ((await link.count()) === 0) continue
    expect(await link.getAttribute('href')).toBe('https://raft.github.io/raft.pdf')
    sections.push((await link.innerText()).replace('The paper: figure 3, and ', ''))
  }
  expect(sections).toEqual([
    '§5.2 Leader election',
    '§5.3 Log replication',
    '§5.3 Log replication',
    '§5.4 Safety',
    '§5.4.3 Safety argument',
  ])
})

test('does not animate messages when reduced motion is preferred', async () => {
  const ownPage = await site.open(justElected, { reducedMotion: 'reduce' })
  await waitForLeader(ownPage)
  // Capture the canvas at two times with no send or arrival between them.
  const pictures = await ownPage.evaluate(`(() => {
    visualizer.seek(1_500_000)
    const { trace } = visualizer.source
    const index = trace.records.findIndex(({ at }, i, records) => {
      const { flights, losses } = trace.view(at)
      return flights.length > 1 && losses.length === 0 && (records[i + 1]?.at ?? 0) > at + 1000
    })
    const from = trace.records[index].at
    return [from, from + 900].map((t) => {
      visualizer.seek(t)
      visualizer.draw(performance.now())
      return document.getElementById('flights').toDataURL()
    })
  })()`)
  const [before, after] = pictures as [string, string]
  expect(after === before).toBe(true)
  await ownPage.context().close()
})

function caption(target: Page): Promise<string> {
  return target.locator('#caption').innerText()
}

function nodeState(target: Page, node: number): Promise<string | null> {
  return target.locator(`.node[data-node="${node}"]`).getAttribute('data-state')
}

async function centerOf(target: Page, selector: string, hasText: string): Promise<{ x: number; y: number }> {
  const element = target.locator(selector, { hasText })
  await element.waitFor()
  const box = await element.boundingBox()
  if (box === null) throw new Error(`${hasText} is not visible`)
  return { x: box.x + box.width / 2, y: box.y + box.height / 2 }
}

/** Returns the page position of an in-flight message. Playback must be paused. */
async function messagePosition(target: Page): Promise<{ x: number; y: number }> {
  const found = await target.evaluate(`(() => {
    const { view, stage } = visualizer
    const { left, top } = document.getElementById('stage').getBoundingClientRect()
    const positions = view.flights.map(({ id }) => stage.flights.positionOf(id)).filter((position) => position !== null)
    return positions.map(({ x, y }) => ({ x: x + left, y: y + top }))[0] ?? null
  })()`)
  if (found === null) throw new Error('there is no message in flight')
  return found as { x: number; y: number }
}
