/** End-to-end tests of playback, links, lessons and accessibility. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { Page } from 'playwright-core'
import { faultFreeConfig } from '../../../../tools/core-sim/index.ts'
import { describe, expect, test } from 'vitest'
import {
  advance,
  justElected,
  linkTo,
  readHeader,
  speedUp,
  waitForLeader,
  readLogs,
  pauseAndHash,
} from './site.ts'
import { useSite } from './use-site.ts'

const site = await useSite()

const axe = readFileSync(new URL('../../../../node_modules/axe-core/axe.min.js', import.meta.url), 'utf8')

describe('the page', () => {
  test('shows an election in the first frame', async () => {
    const page = await site.open()
    await expect.poll(() => page.locator('.node').count()).toBe(5)
    const firstPaintMs = await page.evaluate(
      () =>
        new Promise<number>((resolve) => {
          new PerformanceObserver((list) => {
            for (const { startTime } of list.getEntriesByName('first-contentful-paint')) resolve(startTime)
          }).observe({ type: 'paint', buffered: true })
        }),
    )
    process.stdout.write(`first contentful paint after ${Math.round(firstPaintMs)} ms\n`)
    expect(await waitForLeader(page)).toBe('n4')
    // Polling could miss the first frame, so record it from inside the page.
    await page.addInitScript(`requestAnimationFrame(function recordFirstFrame() {
      const states = [...document.querySelectorAll('.node')].map((node) => node.dataset.state)
      if (states.length === 0) requestAnimationFrame(recordFirstFrame)
      else globalThis.firstFrameStates = states
    })`)
    await page.reload()
    await expect.poll(() => page.evaluate('firstFrameStates')).toContain('candidate')
    await page.context().close()
  })

  test('replicates a command and elects a new leader after a crash', async () => {
    const page = await site.load()
    await speedUp(page)
    const first = await waitForLeader(page)
    await page.getByLabel('Command, as in x=1').fill('pet=cat')
    await page.getByRole('button', { name: 'Submit' }).click()
    await expect
      .poll(() => readLogs(page), { timeout: 15_000 })
      .toEqual(
        expect.arrayContaining(
          Array.from({ length: 5 }, (): unknown => expect.stringMatching(/pet=cat.*up to 3, committed 3/)),
        ),
      )
    await page.locator(`.node[data-node="${first.slice(1)}"]`).click()
    await page.getByRole('button', { name: 'Crash' }).click()
    const second = await waitForLeader(page, first)
    expect(second).not.toBe(first)
    expect((await readHeader(page)).term).toBe(2)
  })

  test('reproduces a state by seeking or from a link, and branches on an action in the past', async () => {
    const page = await site.load()
    await speedUp(page)
    await waitForLeader(page)
    await page.keyboard.press('h')
    const original = await pauseAndHash(page)
    const clockText = await page.locator('.clock').innerText()
    // Rewind, then return to the same time.
    await page.getByLabel('Share this run').click()
    const link = await page.getByRole('textbox', { name: 'Link', exact: true }).inputValue()
    await page.getByRole('button', { name: 'Close' }).click()
    await page.locator('#timeline').focus()
    await page.keyboard.press('Home')
    await expect.poll(() => page.locator('.clock').innerText()).toBe('0.000 s')
    await expect.poll(() => pauseAndHash(page)).not.toBe(original)
    await page.keyboard.press('End')
    await expect.poll(() => pauseAndHash(page)).toBe(original)
    // Open the link in another page.
    const other = await site.open(link.slice(link.indexOf('#')))
    await expect.poll(() => other.locator('.clock').innerText()).toBe(clockText)
    await expect.poll(() => pauseAndHash(other)).toBe(original)
    await other.context().close()
    // Act at an earlier time.
    await page.keyboard.press('Home')
    await page.keyboard.press('Shift+ArrowRight')
    await page.keyboard.press('1')
    await page.keyboard.press('c')
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/New branch: n1 crashes/)
    await page.keyboard.press('Space')
    await expect.poll(() => page.locator('.node[data-node="1"]').getAttribute('data-state')).toBe('down')
    // The original branch is still available.
    await page.getByLabel('Timeline branch').selectOption({ label: 'first branch' })
    await expect.poll(() => page.locator('.node[data-node="1"]').getAttribute('data-state')).not.toBe('down')
  })

  test('supports keyboard-only operation', async () => {
    const page = await site.load()
    await speedUp(page)
    await waitForLeader(page)
    // Shortcuts still work while the speed slider has focus.
    await page.keyboard.press('Space')
    await expect.poll(() => page.locator('#play').getAttribute('aria-label')).toBe('Play')
    // Read `t` directly, because the step may be below the clock's resolution.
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
      .poll(async () => (await readLogs(page)).every((log) => log.includes('k=7')), { timeout: 15_000 })
      .toBe(true)
    // Enter selects the focused node.
    await page.locator('.node').first().focus()
    await page.keyboard.press('Enter')
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n1')
    await page.keyboard.press('?')
    await expect.poll(() => page.getByRole('dialog').isVisible()).toBe(true)
    await page.keyboard.press('Escape')
  })

  test('focuses the controls from the skip link without changing the route', async () => {
    const page = await site.load(justElected)
    await waitForLeader(page)
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await expect.poll(() => page.evaluate(() => document.activeElement?.id)).toBe('play')
    expect(await page.locator('#notice').isVisible()).toBe(false)
  })

  test('preserves form state across a role change and clears an old error', async () => {
    const page = await site.load(justElected)
    await waitForLeader(page)
    await page.locator('.node[data-node="1"]').click()
    await page.getByText('Membership, network, disk').click()
    await page.getByRole('spinbutton', { name: 'Delay' }).fill('-3')
    await page.getByRole('button', { name: 'Set' }).click()
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/got -3/)
    await page.getByRole('spinbutton', { name: 'Delay' }).fill('77')
    await page.getByRole('button', { name: 'Set' }).click()
    await expect
      .poll(() => page.locator('#caption').innerText(), { timeout: 2000 })
      .toMatch(/77 ms extra delay|^(?!.*got -3)/)
    await page.getByRole('button', { name: 'Isolate' }).click()
    await advance(page, 1500)
    await page.locator('.node[data-node="1"][data-state="candidate"]').waitFor()
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('candidate')
    expect(await page.getByRole('button', { name: 'Corrupt record' }).isVisible()).toBe(true)
    expect(await page.getByRole('spinbutton', { name: 'Delay' }).inputValue()).toBe('77')
    // For another node, the form stays expanded but its values reset.
    await page.locator('.node[data-node="2"]').click()
    await expect.poll(() => page.getByRole('spinbutton', { name: 'Delay' }).inputValue()).toBe('0')
    expect(await page.getByRole('button', { name: 'Corrupt record' }).isVisible()).toBe(true)
  })

  test('exports the diagram as SVG with hex colors', async () => {
    const page = await site.load(justElected)
    await waitForLeader(page)
    await page.getByRole('button', { name: 'Space-time' }).click()
    const [saved] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Export as SVG' }).click(),
    ])
    const svg = readFileSync(await saved.path(), 'utf8')
    expect(svg).toMatch(/^<svg .*<\/svg>$/s)
    const colors = [...svg.matchAll(/(?:fill|stroke)="([^"]+)"/g)].map(([, color]) => color)
    expect(colors.filter((color) => !/^(#[0-9a-f]{6}|none)$/.test(color ?? ''))).toEqual([])
    expect(colors.length).toBeGreaterThan(10)
  })

  test('shows the first-lesson link until a node is selected', async () => {
    const page = await site.load()
    const introLink = page.locator('#side').getByRole('link', { name: 'New to Raft?' })
    await introLink.waitFor()
    await page.locator('.node[data-node="1"]').click()
    await expect.poll(() => introLink.count()).toBe(0)
  })

  test('opens a failing run at the violation and does not step past it', async () => {
    const script = [1, 2, 3, 4, 5].map((node) => ({
      at: 2_000_000,
      action: { kind: 'disk', node, fault: 'dropFsync', duration: 0 } as const,
    }))
    const submit = { at: 2_500_000, action: { kind: 'submit', node: 'leader', key: 4, value: 1 } } as const
    const recording = {
      config: { ...faultFreeConfig(7), faultPhaseMs: 4_000 },
      excludedFaults: [],
      script: [...script, submit],
      checkRecovery: true,
    }
    const page = await site.load(linkTo(recording, null))
    await expect.poll(() => page.locator('.indicator[data-color="red"]').count()).toBe(1)
    await expect.poll(() => page.locator('#caption').innerText()).toMatch(/PersistBeforeSend/)
    expect(await page.locator('#notice').isVisible()).toBe(false)
    const before = await page.locator('.clock').innerText()
    await page.keyboard.press('.')
    expect(await page.locator('.clock').innerText()).toBe(before)
  })

  test('reports when a linked failure no longer reproduces', async () => {
    const recording = {
      config: { ...faultFreeConfig(7), faultPhaseMs: 1_000 },
      excludedFaults: [],
      script: [],
      checkRecovery: true,
    }
    const page = await site.load(linkTo(recording, null))
    await expect.poll(() => page.locator('#notice').innerText()).toMatch(/failure no longer reproduces/)
    expect(await page.locator('.indicator[data-color="green"]').count()).toBe(6)
  })
})

test('keeps the compressed page under 175 kB', () => {
  const files = readdirSync(site.folder, { recursive: true, withFileTypes: true }).filter((file) =>
    file.isFile(),
  )
  // WOFF2 is already compressed.
  const compressedSize = (path: string): number => {
    const bytes = readFileSync(path)
    return path.endsWith('.woff2') ? bytes.length : gzipSync(bytes, { level: 9 }).length
  }
  const total = files.reduce((sum, { parentPath, name }) => sum + compressedSize(join(parentPath, name)), 0)
  process.stdout.write(`the page: ${total} bytes in ${files.length} files\n`)
  expect(total).toBeLessThan(175_000)
})

describe('accessibility', () => {
  test.each(['light', 'dark'] as const)(
    'has no serious axe violations in the %s theme',
    async (colorScheme) => {
      const page = await site.open(justElected, { colorScheme })
      await waitForLeader(page)
      // Show the client's requests, a stale value and a partition.
      await page.keyboard.type('2x')
      await page.getByRole('button', { name: 'Submit' }).click()
      await advance(page, 300)
      await page.getByRole('button', { name: 'Events', exact: true }).click()
      await page.evaluate(axe)
      // The themes differ only in color.
      const rules = colorScheme === 'dark' ? { runOnly: ['color-contrast'] } : {}
      expect(await violations(page, 'html', rules)).toEqual([])
      for (const tab of ['Dashboard', 'Lessons']) {
        await page.getByRole('tab', { name: tab }).click()
        expect(await violations(page, '#side', rules)).toEqual([])
      }
      await page.locator('[data-lesson="figure-8"]').click()
      await page.getByRole('button', { name: 'Back to (c)' }).click()
      expect(await violations(page, '#side', rules)).toEqual([])
      await page.getByRole('button', { name: 'Legend' }).click()
      expect(await violations(page, 'dialog', rules)).toEqual([])
      await page.context().close()
    },
  )

  test('fits a phone and supports touch with reduced motion', async () => {
    const page = await site.open(justElected, {
      viewport: { width: 390, height: 844 },
      reducedMotion: 'reduce',
      hasTouch: true,
    })
    await waitForLeader(page)
    const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)
    expect(overflow).toBeLessThanOrEqual(0)
    await page.locator('.node').first().tap()
    await expect.poll(() => page.locator('#side h2').innerText()).toContain('Node n1')
    await page.context().close()
  })
})

/** Returns the serious and critical axe violations inside `selector`. */
async function violations(page: Page, selector: string, options: object): Promise<readonly string[]> {
  // Wait for transitions, whose intermediate colors could fail the contrast check.
  await expect
    .poll(() => page.evaluate(() => document.getAnimations().some((item) => item instanceof CSSTransition)))
    .toBe(false)
  const found = (await page.evaluate(
    `axe.run('${selector}', ${JSON.stringify({ ...options, resultTypes: ['violations'] })})`,
  )) as {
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
