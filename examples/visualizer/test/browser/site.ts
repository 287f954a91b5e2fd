/** The page as it is built, on a local address, and a browser that looks at it. */

import { existsSync } from 'node:fs'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import { preview, type PreviewServer } from 'vite'
import { chromiumPath, launch } from '../../../../test/support/chromium.ts'

const root = new URL('../../../../', import.meta.url).pathname

/** Serves what `vite build` has made, and starts a browser. */
export class Site {
  readonly #server: PreviewServer
  readonly #browser: Browser
  readonly address: string
  /** Everything that a page has complained about. */
  readonly complaints: string[] = []

  private constructor(server: PreviewServer, browser: Browser) {
    this.#server = server
    this.#browser = browser
    const address = server.httpServer.address()
    if (address === null || typeof address === 'string') throw new Error('the server has no port')
    this.address = `http://127.0.0.1:${address.port}/`
  }

  static async start(): Promise<Site> {
    if (!existsSync(`${root}dist-visualizer/index.html`))
      throw new Error('npm run visualizer:test builds the page first')
    const path = chromiumPath()
    if (path === null) throw new Error('no Chromium: npm run visualizer:test says so')
    const server = await preview({
      root: `${root}examples/visualizer`,
      configFile: `${root}vite.config.ts`,
      preview: { port: 0, strictPort: true },
      logLevel: 'error',
    })
    return new Site(server, await launch(path))
  }

  async open(hash = '', options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext({ viewport: { width: 1440, height: 900 }, ...options })
    const page = await context.newPage()
    page.on('console', (message) => {
      if (message.type() === 'error' || message.type() === 'warning') this.complaints.push(message.text())
    })
    page.on('pageerror', (error) => {
      this.complaints.push(String(error))
    })
    await page.goto(`${this.address}${hash}`)
    return page
  }

  async stop(): Promise<void> {
    await this.#browser.close()
    await this.#server.close()
  }
}

/** What the bar says: term, leader, committed. */
export async function bar(page: Page): Promise<{ term: number; leader: string; committed: number }> {
  const [term = '', led = '', committed = ''] = await page.locator('#bar dd').allInnerTexts()
  return { term: Number(term), leader: led, committed: Number(committed) }
}

/** As fast as it goes. */
export async function hurry(page: Page): Promise<void> {
  await page.getByLabel('Speed').fill('88')
}

/** Waits until somebody leads, other than `not`. */
export async function leader(page: Page, not = '–'): Promise<string> {
  await page.waitForFunction(
    (other) => {
      const text = document.querySelectorAll('#bar dd')[1]?.textContent ?? '–'
      return text !== '–' && text !== other
    },
    not,
    { timeout: 20_000 },
  )
  return (await bar(page)).leader
}

/** Lets time stand still, and says which state that is. */
export async function stateOf(page: Page): Promise<string> {
  const button = page.locator('#play')
  if ((await button.getAttribute('aria-label')) === 'Pause') await button.click()
  await page.waitForFunction(() => (document.getElementById('state')?.textContent ?? '') !== '')
  return page.locator('#state').innerText()
}

/** The logs in words. */
export async function logs(page: Page): Promise<readonly string[]> {
  const label = (await page.locator('#log-canvas').getAttribute('aria-label')) ?? ''
  return label.replace(/^.*?scroll\. /, '').split('; ')
}
