import { join } from 'node:path'
import { build } from 'esbuild'
import { describe, expect, test } from 'vitest'
import { chromiumPath, launch } from '../../../../support/browser/chromium.ts'
import { randomConfig, simulateRawNode } from '../../index.ts'

const seeds = Array.from({ length: 4 }, (_, i) => i + 100)
const ms = 2_000

describe('the simulator in a browser', () => {
  test('produces the same trace hashes as in Node', async () => {
    const path = chromiumPath()
    if (path === null) throw new Error('Chromium was not found. Install it or set CHROMIUM_PATH')
    const bundled = await build({
      entryPoints: [join(import.meta.dirname, 'simulator-page.ts')],
      bundle: true,
      write: false,
      platform: 'browser',
      format: 'iife',
      target: 'es2022',
      logLevel: 'silent',
    })
    const browser = await launch(path)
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
