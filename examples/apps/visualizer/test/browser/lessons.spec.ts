/** The lessons: navigation, the rule switches and the layout of every step. */

import type { Page } from 'playwright-core'
import { beforeAll, describe, expect, test } from 'vitest'
import { lessons } from '../../lessons/index.ts'
import { advance, navigate, readHeader, readRefusal, violations } from './site.ts'
import { findStageFaults } from './stage-faults.ts'
import { useSite } from './use-site.ts'

const site = await useSite()
let page: Page
beforeAll(async () => {
  page = await site.open('', { reducedMotion: 'reduce' })
  await page.evaluate(() => document.fonts.ready)
})

/** Waits until the page is paused at the step with this link. */
async function expectStep(hash: string): Promise<void> {
  await page.waitForFunction(
    (expected) => location.hash === expected && document.querySelector('[data-step="at-step"]') !== null,
    hash,
  )
}

test('opens on one node, one sentence and four controls', async () => {
  await expectStep('#lesson=introduction')
  expect(await page.locator('.node').count()).toBe(1)
  expect(
    await page.locator(':is(a, button, input, #logs, #client, #safety):visible').allInnerTexts(),
  ).toEqual(['Lessons', 'Free play', '', 'Continue'])
})

test('plays to the next step, keeps the URL current, and returns from an experiment', async () => {
  await page.getByRole('button', { name: 'Lessons' }).click()
  await page.getByRole('link', { name: 'Log replication' }).click()
  await expectStep('#lesson=replication')
  await page.locator('#continue').focus()
  for (const [key, step] of [
    ['Enter', 2],
    ['ArrowRight', 3],
    ['ArrowLeft', 2],
  ] as const) {
    await page.keyboard.press(key)
    await expectStep(`#lesson=replication&step=${step}`)
  }
  await page.getByRole('button', { name: 'Experiment' }).click()
  await page.getByRole('button', { name: 'Crash' }).click()
  await page.locator('.node[data-node="2"][data-state="down"]').waitFor()
  await page.goBack()
  await expectStep('#lesson=replication&step=2')
  await page.locator('.node[data-node="2"][data-state="leader"]').waitFor()
})

test('returns to the step after the learner has submitted a command', async () => {
  await navigate(page, '#lesson=introduction&step=13')
  await page.getByRole('button', { name: 'Submit' }).click()
  await page.locator('[data-step="away"]').waitFor()
  await page.locator('.entry', { hasText: 'x=1' }).first().waitFor()
  await page.locator('#back').click()
  await expectStep('#lesson=introduction&step=13')
})

test('in an experiment with long timeouts, says how to replace the crashed leader', async () => {
  const hint = 'This run has long election timeouts. Select a node, and press Start election.'
  const caption = page.locator('#caption')
  const nextEvent = page.getByRole('button', { name: 'Next event' })
  await navigate(page, '#lesson=figure-8&step=7')
  await page.getByRole('button', { name: 'Experiment' }).click()
  await page.locator('#visit').waitFor()
  expect(await caption.innerText()).not.toBe(hint)
  await page.getByRole('button', { name: 'Crash' }).click()
  await advance(page, 500)
  await nextEvent.click()
  expect([await readRefusal(nextEvent), await caption.innerText()]).toEqual([hint, hint])

  await page.locator('.node[data-node="2"]').click()
  await page.getByRole('button', { name: 'Start election' }).click()
  await advance(page, 10)
  expect(await caption.innerText()).not.toBe(hint)
  await advance(page, 600)
  expect((await readHeader(page)).leader).toBe('n2')
  expect(await caption.innerText()).not.toBe(hint)
})

test('takes one step for a double click, and steps on from the third click of a series', async () => {
  await navigate(page, '#lesson=introduction&step=13')
  await page.locator('#back').dblclick()
  await expectStep('#lesson=introduction&step=12')
  await page.locator('#back').click({ clickCount: 3 })
  await expectStep('#lesson=introduction&step=10')
})

test('explains a refusal above its control, and stays at the step', async () => {
  await navigate(page, '#lesson=introduction&step=13')
  await page.locator('#command').fill('hello')
  await page.getByRole('button', { name: 'Submit' }).click()
  expect(await readRefusal(page.locator('#command'))).toBe('Enter a key and a value, as in x=1')
  await page.getByRole('button', { name: 'Next event' }).click()
  expect(await readRefusal(page.getByRole('button', { name: 'Next event' }))).toContain('No next event')
  await expectStep('#lesson=introduction&step=13')

  await navigate(page, '#lesson=partition')
  await page.keyboard.press('ArrowLeft')
  expect(await readRefusal(page.locator('.count'))).toBe('This is the first step of the lesson')
})

test('shows a violation after a rule is switched off, and none after it is switched on', async () => {
  await navigate(page, '#lesson=split-vote&step=6')
  await page.getByRole('switch').click()
  await expectStep('#lesson=split-vote&step=7')
  for (const step of [8, 9]) {
    await page.locator('#continue').click()
    await expectStep(`#lesson=split-vote&step=${step}`)
  }
  await expect.poll(() => page.locator('#safety').innerText()).toBe('✗ Two leaders in a term')
  await expect.poll(() => page.locator('.node[data-state="leader"]').count()).toBe(2)
  await page.getByRole('switch').click()
  await expect.poll(() => page.locator('#safety').innerText()).toBe('✓ One leader per term')
})

test.each(['light', 'dark'] as const)(
  'has no serious axe violations in the %s theme',
  async (colorScheme) => {
    await page.emulateMedia({ colorScheme })
    await navigate(page, '#lesson=figure-8&step=12')
    expect(await violations(page)).toEqual([])
  },
)

/** Visits every step of the open lesson, and lists the parts that are off screen or covered. */
function findHiddenParts(steps: number, findFaults: () => string[]): string[] {
  const { visualizer } = globalThis as unknown as { visualizer: { draw(now: number): void } }
  const problems: string[] = []
  for (let step = 1; step <= steps; step++) {
    visualizer.draw(performance.now())
    const shown = (selector: string): Element[] =>
      [...document.querySelectorAll(selector)].filter((part) =>
        part.checkVisibility({ visibilityProperty: true }),
      )
    if (shown('.subject').length === 0) problems.push(`${location.hash}: nothing is highlighted`)
    for (const fault of findFaults()) problems.push(`${location.hash}: ${fault}`)
    for (const label of document.querySelectorAll('.pill.subject'))
      if (label.getBoundingClientRect().width === 0) problems.push(`${location.hash}: a subject has no room`)
    for (const part of shown('body *:not(#scene *), .pill, .note')) {
      const { left, right, width } = part.getBoundingClientRect()
      if (width > 0 && (left < 0 || right > innerWidth))
        problems.push(`${location.hash}: too wide: ${part.outerHTML.slice(0, 80)}`)
    }
    for (const part of shown('.subject, .node .body, #logs tbody tr, .step p, .rule, #continue, #play')) {
      const { left, right, top, bottom } = part.getBoundingClientRect()
      const box = part.closest('#stage, #logs, #lesson, #controls')!.getBoundingClientRect()
      if (
        left < 0 ||
        right > innerWidth ||
        top < box.top - 4 ||
        bottom > Math.min(box.bottom + 4, innerHeight)
      )
        problems.push(`${location.hash}: ${part.outerHTML.slice(0, 80)}`)
    }
    if (step === steps) break
    // The second click jumps to the step instead of playing to it.
    do document.getElementById('continue')!.click()
    while (document.querySelector('[data-step="playing"]') !== null)
  }
  return problems
}

describe.each([
  [320, 568],
  [390, 664],
  [1366, 768],
])('on a screen of %i by %i', (width, height) => {
  beforeAll(() => page.setViewportSize({ width, height }))

  test.each(lessons)(
    'every step of $name fits, and shows its subject, its caption and Continue',
    async ({ name, steps }) => {
      await navigate(page, `#lesson=${name}`)
      const call = `(${String(findHiddenParts)})(${steps.length}, ${String(findStageFaults)})`
      expect(await page.evaluate(call)).toEqual([])
      expect(await page.evaluate(() => location.hash)).toBe(`#lesson=${name}&step=${steps.length}`)
    },
  )
})

test('on a phone, the client shows the command whose outcome arrived last', async () => {
  await page.setViewportSize({ width: 390, height: 750 })
  await navigate(page, '#lesson=partition&step=8')
  await expect.poll(() => page.locator('#client li:visible').allTextContents()).toEqual(['set x=1 failed'])
})

test('the bar of a snapshot ends at the index that the lesson names', async () => {
  await navigate(page, '#lesson=snapshot&step=4')
  await expectStep('#lesson=snapshot&step=4')
  expect(await page.locator('#lesson').innerText()).toMatch(/up to index\s5/)
  const bars = page.locator('#logs td', { hasText: 'snapshot' })
  expect(await bars.evaluateAll((cells) => cells.map((cell) => cell.getAttribute('colspan')))).toEqual([
    '5',
    '5',
  ])
})
