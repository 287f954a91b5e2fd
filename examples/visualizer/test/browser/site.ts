import { existsSync } from 'node:fs'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import { preview, type PreviewServer } from 'vite'
import { chromiumPath, launch } from '../../../../test/support/browser/chromium.ts'

const root = new URL('../../../../', import.meta.url).pathname

/** The link to the default run. Without a link, the page opens on the introduction. */
export const freePlay = '#seed=7'

/** Serves the output of `vite build` and opens it in Chromium. */
export class Site {
  readonly #server: PreviewServer
  readonly #browser: Browser
  readonly address: string
  /** Console errors, warnings and uncaught exceptions from all pages. */
  readonly errors: string[] = []

  private constructor(server: PreviewServer, browser: Browser) {
    this.#server = server
    this.#browser = browser
    const address = server.httpServer.address()
    if (address === null || typeof address === 'string') throw new Error('the server has no port')
    this.address = `http://127.0.0.1:${address.port}/`
  }

  static async start(): Promise<Site> {
    if (!existsSync(`${root}dist-visualizer/index.html`))
      throw new Error('The visualizer is not built; run `npm run visualizer:test`')
    const path = chromiumPath()
    if (path === null) throw new Error('Chromium not found; install it or set CHROMIUM_PATH')
    const server = await preview({
      root: `${root}examples/visualizer`,
      configFile: `${root}vite.config.ts`,
      preview: { port: 0, strictPort: true },
      logLevel: 'error',
    })
    return new Site(server, await launch(path))
  }

  async open(hash = freePlay, options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext({ viewport: { width: 1440, height: 900 }, ...options })
    const page = await context.newPage()
    page.on('console', (message) => {
      if (message.type() === 'error' || message.type() === 'warning') this.errors.push(message.text())
    })
    page.on('pageerror', (error) => {
      this.errors.push(String(error))
    })
    await page.goto(`${this.address}${hash}`)
    return page
  }

  async stop(): Promise<void> {
    await this.#browser.close()
    await this.#server.close()
  }
}

export async function readHeader(page: Page): Promise<{ term: number; leader: string; committed: number }> {
  const [term = '', leaderId = '', committed = ''] = await page.locator('#bar dd').allInnerTexts()
  return { term: Number(term), leader: leaderId, committed: Number(committed) }
}

/** Sets playback to slightly faster than real time. */
export async function speedUp(page: Page): Promise<void> {
  await page.getByLabel('Speed').fill('88')
}

/** Waits for a leader other than `previous` and returns its name. */
export async function waitForLeader(page: Page, previous = '–'): Promise<string> {
  await page.waitForFunction(
    (other) => {
      const text = document.querySelectorAll('#bar dd')[1]?.textContent ?? '–'
      return text !== '–' && text !== other
    },
    previous,
    { timeout: 20_000 },
  )
  return (await readHeader(page)).leader
}

/** Pauses playback and returns the state hash. */
export async function pauseAndHash(page: Page): Promise<string> {
  const button = page.locator('#play')
  if ((await button.getAttribute('aria-label')) === 'Pause') await button.click()
  await page.waitForFunction(() => (document.getElementById('state')?.textContent ?? '') !== '')
  return page.locator('#state').innerText()
}

/** Returns the accessible description of each log. */
export async function readLogs(page: Page): Promise<readonly string[]> {
  const label = (await page.locator('#log-canvas').getAttribute('aria-label')) ?? ''
  return label.replace(/^.*?scroll\. /, '').split('; ')
}
