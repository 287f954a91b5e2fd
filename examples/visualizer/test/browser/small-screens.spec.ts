/** Layout from phone to desktop sizes. */

import { deflateRawSync } from 'node:zlib'
import { faultFreeConfig } from 'quorate/sim/raw-node'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { toFragment, serializeRun } from '../../session/link.ts'
import { freePlay, waitForLeader, Site } from './site.ts'

let site: Site
beforeAll(async () => {
  site = await Site.start()
})
afterAll(async () => {
  await site.stop()
})
afterEach(() => {
  expect(site.errors.splice(0)).toEqual([])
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
      ...boxOf([...node.querySelectorAll('.timer-track, .name, .term, .foot, .disk')]),
    })),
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
  .filter((text) => text.textContent !== '' && !text.closest('.queue') && !text.matches('.badge'))
  .map((text) => parseFloat(getComputedStyle(text).fontSize) * text.getCTM().a))`

describe.each([
  [320, 640],
  [390, 844],
  [768, 1024],
  [1280, 800],
])('on a screen of %i by %i', (width, height) => {
  test.each([1, 3, 5, 7, 9])('fits %i nodes with legible labels', async (voters) => {
    const recording = {
      config: { ...faultFreeConfig(7), voters },
      excludedFaults: [],
      script: [],
      checkRecovery: false,
    }
    const page = await site.open(
      `#${toFragment(deflateRawSync(serializeRun({ recording, at: 1_300_000 })))}`,
      {
        viewport: { width, height },
      },
    )
    await expect.poll(() => page.locator('.node').count()).toBe(voters)
    await waitForLeader(page)
    expect(await page.evaluate(findOverlaps)).toEqual([])
    expect(await page.evaluate(minFontSize)).toBeGreaterThanOrEqual(9)
    expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0)
    await page.context().close()
  })

  test('fits the space-time diagram to the screen width', async () => {
    const page = await site.open(freePlay, { viewport: { width, height } })
    await waitForLeader(page)
    await page.getByRole('button', { name: 'Space-time' }).click()
    // Poll, because each redraw replaces the SVG element.
    await expect
      .poll(async () => {
        const diagram = await page.locator('.diagram svg').boundingBox()
        return (diagram?.x ?? Infinity) + (diagram?.width ?? 0)
      })
      .toBeLessThanOrEqual(width)
    await page.context().close()
  })

  test('scrolls the actions of the selected node into view', async () => {
    const page = await site.open(freePlay, { viewport: { width, height } })
    await waitForLeader(page)
    await page.locator('.node[data-node="2"]').click()
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n2')
    const crash = await page.getByRole('button', { name: 'Crash' }).boundingBox()
    const controls = await page.locator('#controls').boundingBox()
    expect((crash?.y ?? Infinity) + (crash?.height ?? 0)).toBeLessThanOrEqual(controls?.y ?? 0)
    await page.context().close()
  })
})
