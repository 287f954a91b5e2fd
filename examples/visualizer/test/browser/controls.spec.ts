/** What is done to the cluster, with mouse, finger and keys; and that the page shows it. */

import type { Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { bar, hurry, leader, Site, stateOf } from './site.ts'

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

describe('a message on its way', () => {
  test.each([
    ['Delay', /Message \d+ is delayed by 100 ms/],
    ['Duplicate', /Message \d+ arrives twice/],
    ['Drop', /Message \d+ is lost/],
  ])('is dragged with the mouse: it goes with the pointer, to %s', async (where, said) => {
    const page = await site.open()
    await leader(page)
    await stateOf(page)
    const { x, y } = await flying(page)
    await page.mouse.move(x, y)
    await expect.poll(() => page.locator('#tip b').innerText()).toMatch(/n\d → n\d/)
    await page.mouse.down()
    await page.mouse.move(x + 30, y + 30, { steps: 3 })
    await expect.poll(() => flying(page)).not.toEqual({ x, y })
    const zone = await middleOf(page, '.zone', where)
    await page.mouse.move(zone.x, zone.y, { steps: 3 })
    await expect.poll(() => page.locator('.zone.over').innerText()).toContain(where)
    await page.mouse.up()
    await expect.poll(() => caption(page)).toMatch(said)
    await page.context().close()
  })

  test('is dragged with a finger that does not quite hit it', async () => {
    const page = await site.open('', {
      viewport: { width: 390, height: 844 },
      hasTouch: true,
      isMobile: true,
    })
    await leader(page)
    await stateOf(page)
    const { x, y } = await flying(page)
    const finger = await page.context().newCDPSession(page)
    const touch = (type: string, ...touchPoints: { x: number; y: number }[]): Promise<unknown> =>
      finger.send('Input.dispatchTouchEvent', { type: type as 'touchStart', touchPoints })
    await touch('touchStart', { x: x + 12, y: y + 12 })
    await touch('touchMove', { x: x + 30, y: y + 30 })
    await touch('touchMove', await middleOf(page, '.zone', 'Drop'))
    await expect.poll(() => page.locator('.zone.over').innerText()).toBe('Drop')
    await touch('touchEnd')
    await expect.poll(() => caption(page)).toMatch(/Message \d+ is lost/)
    await page.context().close()
  })

  test('is reached with keys', async () => {
    const page = await site.open()
    await leader(page)
    await page.keyboard.press('m')
    await expect.poll(() => page.locator('#side h2').innerText()).toMatch(/^Msg.*on its way/s)
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await expect.poll(() => caption(page)).toMatch(/Message \d+ arrives twice/)
    await page.context().close()
  })
})

test('leadership is handed over, and the page shows from whom to whom', async () => {
  const page = await site.open()
  await hurry(page)
  const before = await leader(page)
  const next = before === 'n2' ? 3 : 2
  await page.locator(`.node[data-node="${next}"]`).click()
  await page.getByRole('button', { name: 'Make leader' }).click()
  expect(await leader(page, before)).toBe(`n${next}`)
  await expect.poll(() => standing(page, next)).toBe('leader')
  await expect.poll(() => standing(page, Number(before.slice(1)))).toBe('follower')
  await page.getByRole('button', { name: 'Events' }).click()
  await expect
    .poll(() => page.locator('.event-list').innerText())
    .toContain(`${before} hands leadership to n${next}`)
  await page.context().close()
})

test('what cannot be done is refused in words, and not in codes', async () => {
  const page = await site.open()
  await hurry(page)
  await leader(page)
  await page.keyboard.press('a')
  await page.locator('.node[data-node="6"][data-standing="learner"]').click()
  await page.getByRole('button', { name: 'Make leader' }).click()
  await expect.poll(() => caption(page)).toBe('That cannot be done: only a voter can lead')
  await page.context().close()
})

test('a direction that is cut has an arrow, and a disk that lies is seen and can be made honest', async () => {
  const page = await site.open()
  await leader(page)
  await page.locator('.node[data-node="3"]').click()
  await page.getByText('Membership, network, disk').click()
  await page.getByRole('button', { name: 'Cut', exact: true }).click()
  await expect.poll(() => page.locator('.link-head.cut').count()).toBe(1)
  await page.getByRole('button', { name: 'Lying disk' }).click()
  const disk = page.locator('.node[data-node="3"] .disk')
  await expect.poll(() => disk.getAttribute('data-disk')).toBe('lying')
  await page.getByRole('button', { name: 'Honest disk' }).click()
  await expect.poll(() => disk.getAttribute('data-disk')).not.toBe('lying')
  await page.context().close()
})

test('the next interesting event after a command is that it is committed, and no branch comes of having looked for it', async () => {
  const page = await site.open()
  await leader(page)
  await stateOf(page)
  const skipTo = async (said: RegExp): Promise<void> => {
    await expect
      .poll(async () => {
        await page.keyboard.press('n')
        // What it says is there with the next frame.
        await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))')
        return caption(page)
      })
      .toMatch(said)
  }
  await skipTo(/Nothing of note happens/)
  await page.getByRole('button', { name: 'Submit' }).click()
  await page.locator('#play').focus()
  await skipTo(/everything up to 3 is committed/)
  await skipTo(/The client hears: x is set/)
  await page.getByRole('button', { name: 'Read' }).click()
  await page.locator('#play').focus()
  await skipTo(/The client reads x: 1/)
  expect(await page.locator('#branches').isVisible()).toBe(false)
  await page.context().close()
})

test('the term at the top is that of the leader, and not of whoever stands for election behind a cut', async () => {
  const page = await site.open()
  await hurry(page)
  await leader(page)
  await page.keyboard.press('1')
  await page.keyboard.press('x')
  await page.locator('.node[data-node="1"][data-standing="candidate"]').waitFor()
  expect((await bar(page)).term).toBe(1)
  await page.context().close()
})

test('who is cut off stays so when another one is', async () => {
  const page = await site.open()
  await leader(page)
  for (const key of ['2', 'x', '3', 'x']) await page.keyboard.press(key)
  await expect.poll(() => caption(page)).toBe('Partition: n2 | n3 | the rest')
  await page.context().close()
})

test('to choose a node shows it, whichever tab is open and however far down it is', async () => {
  const page = await site.open('', { viewport: { width: 1280, height: 600 } })
  await leader(page)
  await page.locator('#panel-0').evaluate((panel) => {
    panel.scrollTop = 200
  })
  await page.keyboard.press('3')
  expect(await page.locator('#panel-0').evaluate((panel) => panel.scrollTop)).toBe(0)
  await page.getByRole('tab', { name: 'Dashboard' }).click()
  await page.locator('.node[data-node="2"]').click()
  await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n2')
  await page.context().close()
})

test('each lamp names the section of the paper that its property is from', async () => {
  const page = await site.open()
  const sections = []
  for (const lamp of await page.locator('.lamp').all()) {
    await lamp.click()
    // what was asked for is drawn with the next frame: until then the property before is still there
    const name = (await lamp.getAttribute('title'))!.split(' (')[0]!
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
  await page.context().close()
})

test('whoever wants less motion sees messages that stand, with their whole way', async () => {
  const page = await site.open('', { reducedMotion: 'reduce' })
  await leader(page)
  await stateOf(page)
  // the picture of messages at two moments between which none leaves or arrives
  const pictures = await page.evaluate(`(() => {
    const { trace } = visualizer.source
    const at = trace.facts.findIndex(({ at }, next, all) => {
      const { flights, losses } = trace.view(at)
      return flights.length > 1 && losses.length === 0 && (all[next + 1]?.at ?? 0) > at + 1000
    })
    const from = trace.facts[at].at
    return [from, from + 900].map((t) => {
      visualizer.seek(t)
      visualizer.draw(performance.now())
      return document.getElementById('flights').toDataURL()
    })
  })()`)
  const [before, after] = pictures as [string, string]
  expect(after === before).toBe(true)
  await page.context().close()
})

function caption(page: Page): Promise<string> {
  return page.locator('#caption').innerText()
}

function standing(page: Page, node: number): Promise<string | null> {
  return page.locator(`.node[data-node="${node}"]`).getAttribute('data-standing')
}

async function middleOf(page: Page, selector: string, hasText: string): Promise<{ x: number; y: number }> {
  const there = page.locator(selector, { hasText })
  await there.waitFor()
  const box = await there.boundingBox()
  if (box === null) throw new Error(`there is no ${hasText}`)
  return { x: box.x + box.width / 2, y: box.y + box.height / 2 }
}

/** Where a message is on the page; time stands still. */
async function flying(page: Page): Promise<{ x: number; y: number }> {
  const found = await page.evaluate(`(() => {
    const { view, stage } = visualizer
    const { left, top } = document.getElementById('stage').getBoundingClientRect()
    const spots = view.flights.map(({ id }) => stage.flights.spotOf(id)).filter((spot) => spot !== null)
    return spots.map(({ x, y }) => ({ x: x + left, y: y + top }))[0] ?? null
  })()`)
  if (found === null) throw new Error('there is no message on its way')
  return found as { x: number; y: number }
}
