/** From a small telephone to a desk: everything has its place, and can be read. */

import { deflateRawSync } from 'node:zlib'
import { faultFreeConfig } from 'quorate/sim'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { hashOf, packed } from '../../session/link.ts'
import { leader, Site } from './site.ts'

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

/** Pairs of what stands on the stage and covers something else of it, and what is out of sight; in the page. */
const crowded = `(() => {
  const boxOf = (elements) => {
    const all = elements.map((one) => one.getBoundingClientRect())
    return {
      left: Math.min(...all.map(({ left }) => left)), right: Math.max(...all.map(({ right }) => right)),
      top: Math.min(...all.map(({ top }) => top)), bottom: Math.max(...all.map(({ bottom }) => bottom)),
    }
  }
  const words = document.createRange()
  words.selectNodeContents(document.getElementById('caption'))
  const things = [
    ...[...document.querySelectorAll('.node')].map((node) => ({
      name: 'n' + node.dataset.node,
      ...boxOf([...node.querySelectorAll('.timer-track, .name, .term, .foot, .disk')]),
    })),
    { name: 'caption', ...boxOf([words]) },
    { name: 'tools', ...boxOf([document.getElementById('tools')]) },
  ]
  const stage = boxOf([document.getElementById('stage')])
  const slack = 0.5
  return things.flatMap((a, at) => [
    ...(a.left < stage.left || a.right > stage.right || a.top < stage.top || a.bottom > stage.bottom + slack ? [a.name + ' sticks out'] : []),
    ...things.slice(at + 1)
      .filter((b) => a.left < b.right - slack && b.left < a.right - slack && a.top < b.bottom - slack && b.top < a.bottom - slack)
      .map((b) => a.name + ' and ' + b.name),
  ])
})()`

/** The smallest words on a node, in pixels as they are seen. */
const smallestWords = `Math.min(...[...document.querySelectorAll('.node text')]
  .filter((text) => text.textContent !== '' && !text.closest('.queue') && !text.matches('.badge'))
  .map((text) => parseFloat(getComputedStyle(text).fontSize) * text.getCTM().a))`

describe.each([
  [320, 640],
  [390, 844],
  [768, 1024],
  [1280, 800],
])('on a screen of %i by %i', (width, height) => {
  test.each([1, 3, 5, 7, 9])('%i nodes have room', async (voters) => {
    const recording = { setup: { ...faultFreeConfig(7), voters }, without: [], script: [], judged: false }
    const page = await site.open(`#${hashOf(deflateRawSync(packed({ recording, at: 1_300_000 })))}`, {
      viewport: { width, height },
    })
    await expect.poll(() => page.locator('.node').count()).toBe(voters)
    await leader(page)
    expect(await page.evaluate(crowded)).toEqual([])
    expect(await page.evaluate(smallestWords)).toBeGreaterThanOrEqual(9)
    expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0)
    await page.context().close()
  })

  test('a lesson is read and gone on with, with keys alone', async () => {
    const page = await site.open('#lesson=election', { viewport: { width, height } })
    const now = page.locator('.steps .now')
    const onward = page.locator('#continue')
    await expect.poll(() => now.count(), { timeout: 20_000 }).toBe(1)
    await onward.focus()
    const first = await now.innerText()
    await page.keyboard.press('Enter')
    await expect.poll(() => now.innerText(), { timeout: 20_000 }).not.toBe(first)
    expect(await page.evaluate(() => document.activeElement?.id)).toBe('continue')
    // both the title of the step and the button are to be seen
    const deck = await page.locator('#deck').boundingBox()
    const [title, button] = [await now.locator('button').boundingBox(), await onward.boundingBox()]
    expect((button?.y ?? Infinity) + (button?.height ?? 0)).toBeLessThanOrEqual(deck?.y ?? 0)
    expect((title?.y ?? Infinity) + (title?.height ?? 0)).toBeLessThanOrEqual(button?.y ?? 0)
    await page.context().close()
  })

  test('the space-time diagram fits, with the present in it', async () => {
    const page = await site.open('', { viewport: { width, height } })
    await leader(page)
    await page.getByRole('button', { name: 'Space-time' }).click()
    // it is drawn anew as time goes on: at a given moment there may be none
    await expect
      .poll(async () => {
        const diagram = await page.locator('.diagram svg').boundingBox()
        return (diagram?.x ?? Infinity) + (diagram?.width ?? 0)
      })
      .toBeLessThanOrEqual(width)
    await page.context().close()
  })

  test('what is chosen comes into sight, above the controls', async () => {
    const page = await site.open('', { viewport: { width, height } })
    await leader(page)
    await page.locator('.node[data-node="2"]').click()
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n2')
    const crash = await page.getByRole('button', { name: 'Crash' }).boundingBox()
    const deck = await page.locator('#deck').boundingBox()
    expect((crash?.y ?? Infinity) + (crash?.height ?? 0)).toBeLessThanOrEqual(deck?.y ?? 0)
    await page.context().close()
  })
})
