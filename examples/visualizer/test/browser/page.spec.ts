/** The page in a real browser: what somebody does, and what he sees. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { deflateRawSync, gzipSync } from 'node:zlib'
import type { Page } from 'playwright-core'
import { faultFreeConfig } from 'quorate/sim'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { hashOf, packed } from '../../session/link.ts'
import { bar, hurry, leader, logs, Site, stateOf } from './site.ts'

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

const axe = readFileSync(new URL('../../../../node_modules/axe-core/axe.min.js', import.meta.url), 'utf8')

describe('the page', () => {
  test('is alive in its first frame: an election is under way', async () => {
    const page = await site.open()
    await expect.poll(() => page.locator('.node').count()).toBe(5)
    const painted = await page.evaluate(
      () =>
        new Promise<number>((resolve) => {
          new PerformanceObserver((list) => {
            for (const { startTime } of list.getEntriesByName('first-contentful-paint')) resolve(startTime)
          }).observe({ type: 'paint', buffered: true })
        }),
    )
    process.stdout.write(`first contentful paint after ${Math.round(painted)} ms\n`)
    expect(await leader(page)).toBe('n4')
    // A test that looks from outside may come too late to see the first frame: the page notes it.
    await page.addInitScript(`requestAnimationFrame(function look() {
      const standings = [...document.querySelectorAll('.node')].map((node) => node.dataset.standing)
      if (standings.length === 0) requestAnimationFrame(look)
      else globalThis.first = standings
    })`)
    await page.reload()
    await expect.poll(() => page.evaluate('first')).toContain('candidate')
    await page.context().close()
  })

  test('a submitted command shows on all logs, and a crash of the leader leads to another one', async () => {
    const page = await site.open()
    await hurry(page)
    const first = await leader(page)
    await page.getByLabel('Command, as in x=1').fill('pet=cat')
    await page.getByRole('button', { name: 'Submit' }).click()
    await expect
      .poll(() => logs(page), { timeout: 15_000 })
      .toEqual(
        expect.arrayContaining(
          Array.from({ length: 5 }, (): unknown => expect.stringMatching(/pet=cat.*up to 3, committed 3/)),
        ),
      )
    await page.locator(`.node[data-node="${first.slice(1)}"]`).click()
    await page.getByRole('button', { name: 'Crash' }).click()
    const second = await leader(page, first)
    expect(second).not.toBe(first)
    expect((await bar(page)).term).toBe(2)
    await page.context().close()
  })

  test('time travel and a link show the same state; to act in the past makes a branch', async () => {
    const page = await site.open()
    await hurry(page)
    await leader(page)
    await page.keyboard.press('h')
    const there = await stateOf(page)
    const moment = await page.locator('.clock').innerText()
    // when time is gone back, and forth again
    await page.getByLabel('A link to this moment').click()
    const link = await page.getByRole('textbox', { name: 'Link', exact: true }).inputValue()
    await page.getByRole('button', { name: 'Close' }).click()
    await page.locator('#timeline').focus()
    await page.keyboard.press('Home')
    await expect.poll(() => page.locator('.clock').innerText()).toBe('0.000 s')
    await expect.poll(() => stateOf(page)).not.toBe(there)
    await page.keyboard.press('End')
    await expect.poll(() => stateOf(page)).toBe(there)
    // and when somebody else opens the link
    const other = await site.open(link.slice(link.indexOf('#')))
    await expect.poll(() => other.locator('.clock').innerText()).toBe(moment)
    await expect.poll(() => stateOf(other)).toBe(there)
    await other.context().close()
    // and when something else is done at an earlier moment
    await page.keyboard.press('Home')
    await page.keyboard.press('Shift+ArrowRight')
    await page.keyboard.press('1')
    await page.keyboard.press('c')
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/A new branch: n1 crashes/)
    await page.keyboard.press('Space')
    await expect.poll(() => page.locator('.node[data-node="1"]').getAttribute('data-standing')).toBe('down')
    // and both futures are kept
    await page.getByLabel('Branch of time').selectOption({ label: 'first branch' })
    await expect
      .poll(() => page.locator('.node[data-node="1"]').getAttribute('data-standing'))
      .not.toBe('down')
    await page.context().close()
  })

  test.each([1440, 1100, 700])('nothing of the bar is out of sight, %i wide', async (width) => {
    const page = await site.open('', { viewport: { width, height: 800 } })
    const box = await page.getByRole('button', { name: 'Help (?)' }).boundingBox()
    expect((box?.x ?? Infinity) + (box?.width ?? 0)).toBeLessThanOrEqual(width)
    await page.context().close()
  })

  test('the controls stay on one line on a small screen', async () => {
    const page = await site.open('', { viewport: { width: 1024, height: 700 } })
    await stateOf(page)
    const rows = await page
      .locator('.transport > *')
      .evaluateAll((all) => all.map((one) => one.getBoundingClientRect()).filter(({ width }) => width > 0))
    expect(Math.max(...rows.map(({ top }) => top))).toBeLessThan(
      Math.min(...rows.map(({ bottom }) => bottom)),
    )
    await page.context().close()
  })

  test('is used with the keyboard alone', async () => {
    const page = await site.open()
    await hurry(page)
    await leader(page)
    // the slider has the focus, and takes no letters
    await page.keyboard.press('Space')
    await expect.poll(() => page.locator('#play').getAttribute('aria-label')).toBe('Play')
    // the next event may be less than what the clock shows away
    const before = (await page.evaluate('visualizer.player.t')) as number
    await page.keyboard.press('.')
    expect(await page.evaluate('visualizer.player.t')).toBeGreaterThan(before)
    await page.keyboard.press('s')
    await page.keyboard.press('ControlOrMeta+a')
    await page.keyboard.type('k=7')
    await page.keyboard.press('Enter')
    await page.keyboard.press('Escape')
    await page.keyboard.press('Space')
    await expect
      .poll(async () => (await logs(page)).every((log) => log.includes('k=7')), { timeout: 15_000 })
      .toBe(true)
    // a node is reached by Tab, and its actions behind it
    await page.locator('.node').first().focus()
    await page.keyboard.press('Enter')
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n1')
    await page.keyboard.press('?')
    await expect.poll(() => page.getByRole('dialog').isVisible()).toBe(true)
    await page.keyboard.press('Escape')
    await page.context().close()
  })

  test('the way past the head leads to the controls, and is no link to a run', async () => {
    const page = await site.open()
    await leader(page)
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await expect.poll(() => page.evaluate(() => document.activeElement?.id)).toBe('play')
    expect(await page.locator('#notice').isVisible()).toBe(false)
    await page.context().close()
  })

  test('what is open or typed for a node stays when its role changes; what was refused is not said for ever', async () => {
    const page = await site.open()
    await hurry(page)
    await leader(page)
    await page.locator('.node[data-node="1"]').click()
    await page.getByText('Membership, network, disk').click()
    await page.getByLabel('Delay in milliseconds').fill('-3')
    await page.getByRole('button', { name: 'Set' }).click()
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/and not -3/)
    await page.getByLabel('Delay in milliseconds').fill('77')
    await page.getByRole('button', { name: 'Set' }).click()
    await expect
      .poll(() => page.locator('#caption').innerText(), { timeout: 2000 })
      .toMatch(/77 ms more|^(?!.*and not -3)/)
    await page.getByRole('button', { name: 'Cut off' }).click()
    await page.locator('.node[data-node="1"][data-standing="candidate"]').waitFor()
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('candidate')
    expect(await page.getByRole('button', { name: 'Rotten record' }).isVisible()).toBe(true)
    expect(await page.getByLabel('Delay in milliseconds').inputValue()).toBe('77')
    // and is open for another node too, but with nothing of what was meant for the first
    await page.locator('.node[data-node="2"]').click()
    await expect.poll(() => page.getByLabel('Delay in milliseconds').inputValue()).toBe('0')
    expect(await page.getByRole('button', { name: 'Rotten record' }).isVisible()).toBe(true)
    await page.context().close()
  })

  test('a diagram is saved in colours that every program knows', async () => {
    const page = await site.open()
    await leader(page)
    await page.getByRole('button', { name: 'Space-time' }).click()
    const [saved] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Export as SVG' }).click(),
    ])
    const svg = readFileSync(await saved.path(), 'utf8')
    expect(svg).toMatch(/^<svg .*<\/svg>$/s)
    const colours = [...svg.matchAll(/(?:fill|stroke)="([^"]+)"/g)].map(([, colour]) => colour)
    expect(colours.filter((colour) => !/^(#[0-9a-f]{6}|none)$/.test(colour ?? ''))).toEqual([])
    expect(colours.length).toBeGreaterThan(10)
    await page.context().close()
  })

  test('leads who is new to Raft to the first lesson, from the help as often as he likes', async () => {
    const page = await site.open()
    for (const _ of ['at first', 'and again, though the address is the same']) {
      await page.keyboard.press('?')
      await page.getByRole('dialog').getByRole('link', { name: 'New to Raft?' }).click()
      await expect.poll(() => page.locator('.lessons h2').innerText()).toBe('How a leader is elected')
      expect(await page.getByRole('dialog').count()).toBe(0)
      await page.getByRole('button', { name: '← all lessons' }).click()
      await expect.poll(() => page.locator('.lessons h2').innerText()).toBe('Eight short lessons')
    }
    await page.context().close()
  })

  test('shows who is new to Raft where to begin, until he has chosen something', async () => {
    const page = await site.open()
    const begin = page.locator('#side').getByRole('link', { name: 'New to Raft?' })
    await begin.waitFor()
    await page.locator('.node[data-node="1"]').click()
    await expect.poll(() => begin.count()).toBe(0)
    await page.context().close()
  })

  test('shows a lesson, step by step', async () => {
    const page = await site.open('#lesson=replication')
    const now = page.locator('.steps .now button')
    await expect.poll(() => now.innerText(), { timeout: 20_000 }).toBe('The leader appends it')
    await page.locator('#continue').click()
    await expect.poll(() => now.innerText(), { timeout: 20_000 }).toBe('It goes to all others')
    await page.context().close()
  })

  test('nobody waits long for the next step of a lesson, however little happens until then', async () => {
    const page = await site.open('#lesson=pre-vote')
    const now = page.locator('.steps .now button')
    await page.getByRole('button', { name: 'It asks, and nobody hears it' }).click()
    await expect.poll(() => now.innerText()).toBe('It asks, and nobody hears it')
    await page.locator('#continue').click()
    await expect.poll(() => now.innerText(), { timeout: 15_000 }).not.toBe('It asks, and nobody hears it')
    await page.context().close()
  })

  test('a run that fails opens where it fails, with a red lamp, and time ends there', async () => {
    const script = [1, 2, 3, 4, 5].map((node) => ({
      at: 2_000_000,
      action: { kind: 'disk', node, trick: 'lie', for: 0 } as const,
    }))
    const submit = { at: 2_500_000, action: { kind: 'submit', node: 'leader', key: 4, value: 1 } } as const
    const recording = {
      setup: { ...faultFreeConfig(7), faultyMs: 4_000 },
      without: [],
      script: [...script, submit],
      judged: true,
    }
    const page = await site.open(`#${hashOf(deflateRawSync(packed({ recording, at: null })))}`)
    await expect.poll(() => page.locator('.lamp[data-lit="red"]').count()).toBe(1)
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/I8/)
    expect(await page.locator('#notice').isVisible()).toBe(false)
    const before = await page.locator('.clock').innerText()
    await page.keyboard.press('.')
    expect(await page.locator('.clock').innerText()).toBe(before)
    await page.context().close()
  })

  test('a run that failed once, and does not any more, says so', async () => {
    const recording = {
      setup: { ...faultFreeConfig(7), faultyMs: 1_000 },
      without: [],
      script: [],
      judged: true,
    }
    const page = await site.open(`#${hashOf(deflateRawSync(packed({ recording, at: null })))}`)
    await expect.poll(() => page.locator('#notice').innerText()).toMatch(/Nothing fails in this run any more/)
    expect(await page.locator('.lamp[data-lit="green"]').count()).toBe(6)
    await page.context().close()
  })
})

test('the page weighs less than 150 kB as it travels', () => {
  const folder = fileURLToPath(new URL('../../../../dist-visualizer/', import.meta.url))
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((file) => file.isFile())
  // A font is compressed already.
  const weight = (path: string): number => {
    const bytes = readFileSync(path)
    return path.endsWith('.woff2') ? bytes.length : gzipSync(bytes, { level: 9 }).length
  }
  const total = files.reduce((sum, { parentPath, name }) => sum + weight(join(parentPath, name)), 0)
  process.stdout.write(`the page: ${total} bytes in ${files.length} files\n`)
  expect(total).toBeLessThan(150_000)
})

describe('for everybody', () => {
  test.each(['light', 'dark'] as const)('axe finds nothing serious, %s', async (colorScheme) => {
    const page = await site.open('', { colorScheme })
    await leader(page)
    await stateOf(page)
    for (const tab of ['Inspect', 'Dashboard', 'Lessons']) {
      await page.getByRole('tab', { name: tab }).click()
      expect(await violations(page)).toEqual([])
    }
    await page.getByRole('button', { name: 'Events' }).click()
    expect(await violations(page)).toEqual([])
    await page.context().close()
  })

  test('fits a telephone, and may stand still', async () => {
    const page = await site.open('', {
      viewport: { width: 390, height: 844 },
      reducedMotion: 'reduce',
      hasTouch: true,
    })
    await leader(page)
    const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)
    expect(overflow).toBeLessThanOrEqual(0)
    await page.locator('.node').first().tap()
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n1')
    await page.context().close()
  })
})

/** Serious and critical ones, by rule and element. */
async function violations(page: Page): Promise<readonly string[]> {
  await page.evaluate(axe)
  // A button that is just pressed passes through colours that are not those of the style.
  await expect
    .poll(() => page.evaluate(() => document.getAnimations().some((one) => one instanceof CSSTransition)))
    .toBe(false)
  const found = (await page.evaluate('axe.run()')) as {
    violations: readonly {
      id: string
      impact: string
      nodes: readonly { target: readonly string[]; failureSummary: string }[]
    }[]
  }
  return found.violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) =>
      nodes.map(({ target, failureSummary }) => `${id}: ${target.join(' ')} ${failureSummary}`),
    )
}
