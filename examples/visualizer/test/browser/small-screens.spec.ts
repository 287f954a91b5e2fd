/** Layout from phone to desktop sizes. */

import type { Page } from 'playwright-core'
import { faultFreeConfig, type ScheduledAction } from '../../../../tools/core-sim/index.ts'
import { beforeAll, describe, expect, test } from 'vitest'
import { encodeKey, encodeValue } from '../../session/key-codec.ts'
import { justElected, linkTo, nextFrame, openRun } from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite()
let page: Page
beforeAll(async () => {
  // With reduced motion, the nodes are in their final positions at once.
  page = await site.open(justElected, { reducedMotion: 'reduce' })
  await page.evaluate(() => document.fonts.ready)
})

/** A page script that lists the stage elements that overlap or overflow. */
const findOverlaps = `(() => {
  const boxOf = (elements) => {
    const rects = elements.map((element) => element.getBoundingClientRect())
    return {
      left: Math.min(...rects.map(({ left }) => left)), right: Math.max(...rects.map(({ right }) => right)),
      top: Math.min(...rects.map(({ top }) => top)), bottom: Math.max(...rects.map(({ bottom }) => bottom)),
    }
  }
  const captionRange = document.createRange()
  captionRange.selectNodeContents(document.getElementById('caption'))
  const boxes = [
    ...[...document.querySelectorAll('.node')].map((node) => ({
      name: 'n' + node.dataset.node,
      ...boxOf([...node.querySelectorAll('.timer-track, .name, .term, .role, .value, .disk')]),
    })),
    ...[...document.querySelectorAll('#client, .wall, .side .title')].map((part) => ({ name: part.outerHTML.slice(0, 30), ...boxOf([part]) })),
    { name: 'caption', ...boxOf([captionRange]) },
    { name: 'tools', ...boxOf([document.getElementById('tools')]) },
  ]
  const stage = boxOf([document.getElementById('stage')])
  const tolerance = 0.5
  return boxes.flatMap((a, index) => [
    ...(a.left < stage.left || a.right > stage.right || a.top < stage.top || a.bottom > stage.bottom + tolerance ? [a.name + ' overflows'] : []),
    ...boxes.slice(index + 1)
      .filter((b) => a.left < b.right - tolerance && b.left < a.right - tolerance && a.top < b.bottom - tolerance && b.top < a.bottom - tolerance)
      .map((b) => a.name + ' and ' + b.name),
  ])
})()`

/** A page script that returns the smallest rendered font size on a node, in pixels. */
const minFontSize = `Math.min(...[...document.querySelectorAll('.node text')]
  .filter((text) => text.textContent !== '' && !text.closest('.queue'))
  .map((text) => parseFloat(getComputedStyle(text).fontSize) * text.getCTM().a))`

/** Returns the link to a cluster that holds the longest possible value. `groups` are partitioned off. */
function clusterLink(voters: number, groups: number[][] = []): string {
  const write = {
    kind: 'submit',
    node: 'leader',
    key: encodeKey('color')!,
    value: encodeValue('maroon')!,
  } as const
  const script: ScheduledAction[] = [
    { at: 1_300_000, action: write },
    { at: 1_600_000, action: { kind: 'partition', groups } },
  ]
  const config = { ...faultFreeConfig(7), voters }
  return linkTo({ config, excludedFaults: [], script, checkRecovery: false }, 1_610_000)
}

describe.each([
  [320, 640],
  [390, 844],
  [768, 1024],
  [1024, 700],
  [1100, 800],
  [1440, 900],
])('on a screen of %i by %i', (width, height) => {
  beforeAll(async () => {
    await page.setViewportSize({ width, height })
  })

  test.each([1, 3, 5, 7, 9])('fits %i nodes with legible labels', async (voters) => {
    await openRun(page, clusterLink(voters))
    expect(await page.locator('.node .value[data-value="current"]').count()).toBe(voters)
    expect(await page.evaluate(findOverlaps)).toEqual([])
    expect(await page.evaluate(minFontSize)).toBeGreaterThanOrEqual(9)
    expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0)
  })

  test('fits a partition', async () => {
    await openRun(page, clusterLink(width < 390 ? 5 : 9, [[1, 3]]))
    expect(await page.locator('.wall').count()).toBe(1)
    expect(await page.evaluate(findOverlaps)).toEqual([])
  })

  test('draws the timeline without distortion', async () => {
    const timeline = page.locator('#timeline')
    expect(await timeline.getAttribute('height')).toBe(String((await timeline.boundingBox())?.height))
  })

  test('keeps the header buttons visible', async () => {
    const box = await page.getByRole('button', { name: 'Help (?)' }).boundingBox()
    expect((box?.x ?? Infinity) + (box?.width ?? 0)).toBeLessThanOrEqual(width)
  })

  if (width >= 1024)
    test('keeps the controls on one line', async () => {
      const rows = await page
        .locator('.playback > *')
        .evaluateAll((all) => all.map((item) => item.getBoundingClientRect()).filter((box) => box.width > 0))
      expect(Math.max(...rows.map(({ top }) => top))).toBeLessThan(
        Math.min(...rows.map(({ bottom }) => bottom)),
      )
    })

  test('fits the space-time diagram to the screen width', async () => {
    await openRun(page, justElected)
    await page.keyboard.press('d')
    await nextFrame(page)
    const diagram = await page.locator('.diagram svg').boundingBox()
    await page.keyboard.press('d')
    expect((diagram?.x ?? Infinity) + (diagram?.width ?? 0)).toBeLessThanOrEqual(width)
  })

  test('scrolls the actions of the selected node into view', async () => {
    await page.locator('.node[data-node="2"]').click()
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n2')
    const crash = await page.getByRole('button', { name: 'Crash' }).boundingBox()
    const controls = await page.locator('#controls').boundingBox()
    expect((crash?.y ?? Infinity) + (crash?.height ?? 0)).toBeLessThanOrEqual(controls?.y ?? 0)
  })
})
