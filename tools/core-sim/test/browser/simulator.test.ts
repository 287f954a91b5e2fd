import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { describe, expect, test } from 'vitest'
import { randomConfig, simulateRawNode } from '../../index.ts'
import { chromiumPath, launch } from '../../../../test/support/browser/chromium.ts'

const path = chromiumPath()
const seeds = Array.from({ length: 4 }, (_, i) => i + 100)
const ms = 2_000

describe.skipIf(path === null)('the simulator in a browser (needs Chromium, or CHROMIUM_PATH)', () => {
  test('produces the same trace hashes as in Node', async () => {
    const bundled = await build({
      entryPoints: [fileURLToPath(new URL('simulator-page.ts', import.meta.url))],
      bundle: true,
      write: false,
      platform: 'browser',
      format: 'iife',
      target: 'es2022',
      logLevel: 'silent',
    })
    const browser = await launch(path as string)
    try {
      const page = await browser.newPage()
      await page.addScriptTag({ content: bundled.outputFiles[0]?.text ?? '' })
      const inBrowser = await page.evaluate(`hashesOf(${JSON.stringify(seeds)}, ${ms})`)
      const inNode = seeds.map((seed) => simulateRawNode({ ...randomConfig(seed), faultPhaseMs: ms }).hash)
      expect(inBrowser).toEqual(inNode)
      expect(new Set(inNode).size).toBe(seeds.length)
    } finally {
      await browser.close()
    }
  })
})
