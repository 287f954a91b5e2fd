import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import { build, preview, type PreviewServer } from 'vite'
import { chromiumPath, launch } from '../../../../test/support/browser/chromium.ts'

const configFile = fileURLToPath(new URL('../../../../vite.config.ts', import.meta.url))

/** The link to the default run. Without a link, the page opens on the introduction. */
export const freePlay = '#seed=7'

/** Builds the page into a temporary folder, serves it and opens it in Chromium. */
export class Site {
  readonly #server: PreviewServer
  readonly #browser: Browser
  readonly address: string
  /** The folder that contains the built page. */
  readonly folder: string
  /** Console errors, warnings and uncaught exceptions from all pages. */
  readonly errors: string[] = []

  private constructor(server: PreviewServer, browser: Browser) {
    this.#server = server
    this.#browser = browser
    this.folder = server.config.build.outDir
    const address = server.httpServer.address()
    if (address === null || typeof address === 'string') throw new Error('the server has no port')
    this.address = `http://127.0.0.1:${address.port}/`
  }

  static async start(): Promise<Site> {
    const path = chromiumPath()
    if (path === null) throw new Error('Chromium not found; install it or set CHROMIUM_PATH')
    const outDir = mkdtempSync(join(tmpdir(), 'quorate-visualizer-'))
    const config = { configFile, build: { outDir }, logLevel: 'error' } as const
    await build(config)
    const server = await preview({ ...config, preview: { port: 0, strictPort: true } })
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
    rmSync(this.folder, { recursive: true })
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
