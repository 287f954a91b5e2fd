/** The introduction and the lessons. */

import type { Page } from 'playwright-core'
import { describe, expect, test } from 'vitest'
import { figure8 } from '../../lessons/figure-8.ts'
import { lessons } from '../../lessons/index.ts'
import { runLesson } from '../../lessons/lesson.ts'
import { SimSource } from '../../source/simulated.ts'
import { stateHash } from '../../trace/view.ts'
import { waitForLeader } from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite()

/** Waits until the page is paused at the step with this title. */
async function expectStep(page: Page, title: string): Promise<void> {
  const heading = page.locator('.lesson[data-state="at-step"] h3')
  await expect.poll(() => heading.allInnerTexts(), { timeout: 20_000 }).toEqual([title])
}

describe('the introduction', () => {
  test('opens without a link, and can be skipped', async () => {
    const page = await site.open('')
    await expectStep(page, 'Why consensus?')
    await page.getByRole('link', { name: 'Skip to free play' }).click()
    await expect.poll(() => page.getByRole('tab', { selected: true }).innerText()).toBe('Inspect')
    expect(await page.locator('#play').getAttribute('aria-label')).toBe('Pause')
    await waitForLeader(page)
    await page.goBack()
    await expectStep(page, 'Why consensus?')
    await page.context().close()
  })

  test('opens from the help dialog, even if the URL is unchanged', async () => {
    const page = await site.load()
    for (let attempt = 0; attempt < 2; attempt++) {
      await page.keyboard.press('?')
      await page.getByRole('dialog').getByRole('link', { name: 'New to Raft?' }).click()
      await expectStep(page, 'Why consensus?')
      expect(await page.getByRole('dialog').count()).toBe(0)
      await page.getByRole('button', { name: 'All lessons' }).click()
      await expect.poll(() => page.locator('.lesson-list button').count()).toBe(lessons.length)
    }
  })
})

test('plays to the next step from the keyboard, and announces it', async () => {
  const page = await site.load('#lesson=replication')
  await expectStep(page, 'The leader appends an entry')
  await page.locator('#continue').focus()
  await page.keyboard.press('Enter')
  await expectStep(page, 'The leader sends the entry')
  expect(await page.evaluate(() => document.activeElement?.id)).toBe('continue')
  expect(await page.locator('#live-region').textContent()).toBe(
    `Step 2 of 6: The leader sends the entry. ${await page.locator('.step p').innerText()}`,
  )
})

test('speeds through a long gap between steps, then restores the speed', async () => {
  const page = await site.load('#lesson=pre-vote')
  await page.getByRole('button', { name: 'A follower is cut off' }).click()
  // The second click jumps to the step.
  const [during, after] = await page.evaluate<number[]>(`[1, 2].map(() => {
    document.getElementById('continue').click()
    return visualizer.player.slowdown
  })`)
  expect(during).toBeLessThan(3)
  expect(after).toBe(14)
})

test('shows the tested state at every step of figure 8, forward and back across the rewind', async () => {
  const page = await site.load('#lesson=figure-8')
  // Playback overshoots a pause by more at a higher speed.
  await page.getByLabel('Speed').fill('88')
  const states = runLesson(figure8).map(({ step, recording, at }) => {
    const source = new SimSource(recording)
    source.advance(at)
    return { title: step.title, hash: stateHash(source.trace.view(at)) }
  })
  for (const [button, order] of [
    ['#continue', states],
    ['#back', states.toReversed()],
  ] as const)
    for (const [index, { title, hash }] of order.entries()) {
      if (index > 0) await page.locator(button).dispatchEvent('click')
      await expectStep(page, title)
      await expect.poll(() => page.locator('#state').textContent()).toContain(hash)
      // The latest event, such as a rejected append, would contradict the step.
      await expect.poll(() => page.locator('#caption').textContent()).toBe('')
      if (title.includes('On a majority'))
        expect(await page.locator('.known td').allInnerTexts()).toEqual(['4', '4', '3', 'unknown', 'unknown'])
    }
})

test('marks a caption as out of date after an action or a seek, and returns to its step', async () => {
  const page = await site.load('#lesson=replication')
  await expectStep(page, 'The leader appends an entry')
  const hash = await page.locator('#state').textContent()
  const submit = (): Promise<void> => page.getByRole('button', { name: 'Submit' }).click()
  const stepForward = (): Promise<void> => page.getByRole('button', { name: 'Next event' }).click()
  for (const leaveStep of [submit, stepForward]) {
    await leaveStep()
    await page.getByRole('button', { name: 'Return to this step' }).click()
    await expectStep(page, 'The leader appends an entry')
    await expect.poll(() => page.locator('#state').textContent()).toBe(hash)
  }
})

/** Visits every step of every lesson, and lists the parts that are not entirely visible. */
function findHiddenParts(): { titles: string[]; problems: string[] } {
  const { visualizer } = globalThis as unknown as { visualizer: { draw(now: number): void } }
  const get = (selector: string): HTMLElement => document.querySelector(selector) as HTMLElement
  const titles: string[] = []
  const problems: string[] = []
  while (document.querySelector('.lesson') !== null) {
    const title = get('.step h3').textContent
    titles.push(title)
    for (const selector of [
      '#stage',
      '#logs',
      '.step > :last-child',
      '#back',
      '#continue',
      '.lesson a',
      '#play',
    ]) {
      const part = get(selector)
      const { left, right, top, bottom } = part.getBoundingClientRect()
      const isCovered = [top + 2, bottom - 2].some(
        (y) => !part.contains(document.elementFromPoint((left + right) / 2, y)),
      )
      if (isCovered || left < 0 || right > innerWidth) problems.push(`${title}: ${selector}`)
    }
    // The second click jumps to the step instead of playing to it.
    do {
      get('#continue').click()
      visualizer.draw(performance.now())
    } while (document.querySelector('.lesson[data-state="playing"]') !== null)
  }
  return { titles, problems }
}

test.each([
  [390, 844],
  [1440, 900],
])('shows the stage, logs, caption and buttons of every step together at %i by %i', async (width, height) => {
  const page = await site.open('', { viewport: { width, height } })
  await expectStep(page, 'Why consensus?')
  await page.evaluate(() => document.fonts.ready)
  const { titles, problems } = await page.evaluate(findHiddenParts)
  expect(titles).toEqual(lessons.flatMap(({ steps }) => steps.map(({ title }) => title)))
  expect(problems).toEqual([])
  await page.context().close()
})
