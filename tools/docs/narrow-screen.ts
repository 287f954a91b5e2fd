/**
 * Checks in Chromium that the guides and the other written pages of the built site fit the screen of a small
 * phone.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { chromiumPath, launch } from '../support/browser/chromium.ts'
import { listFiles } from './files.ts'
import { serveSite } from './serve.ts'

const viewport = { width: 320, height: 568 }
/** One generated page stands for all that have a table of parameters. */
const pageWithParameters = 'api/quorate-raft/classes/RawNode.html'

/**
 * Returns a line for each page that is wider than the screen, and for a table of parameters that is too
 * narrow to read. A table or a code block may scroll by itself.
 */
export async function findWidePages(outDir: string, base: string): Promise<string[]> {
  const executable = chromiumPath()
  if (executable === null) return ['The check of the layout needs Chromium. Install it, or set CHROMIUM_PATH']

  // The generated pages would take minutes. Files without this element are redirects and the visualizer.
  const files = listFiles(outDir, '.html').filter(
    (file) =>
      !/^(api|source)\//.test(file) && readFileSync(join(outDir, file), 'utf8').includes('id="VPContent"'),
  )
  if (files.length === 0) return ['The check of the layout has found no page']

  await using browser = await launch(executable)
  // The pages are prerendered, so without scripts their layout is final as soon as they have loaded.
  const page = await browser.newPage({ viewport, javaScriptEnabled: false })
  const server = await serveSite(outDir, base)
  try {
    const problems: string[] = []
    for (const file of files) {
      await page.goto(`${server.resolvedUrls?.local[0]}${file}`, { timeout: 120_000 })
      const width = await page.evaluate(() => document.documentElement.scrollWidth)
      if (width > viewport.width)
        problems.push(`${file} is ${width} px wide on a screen of ${viewport.width} px`)
    }
    await page.goto(`${server.resolvedUrls?.local[0]}${pageWithParameters}`, { timeout: 120_000 })
    const description = await page.locator('#propose ~ table td:last-child').first().boundingBox()
    if (description === null || description.width < viewport.width / 2)
      problems.push(`${pageWithParameters} gives the description of a parameter less than half of the screen`)
    return problems
  } finally {
    await server.close()
  }
}
