import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { deflateRawSync } from 'node:zlib'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import type { Recording } from '../../../../tools/core-sim/index.ts'
import { build, preview, type PreviewServer } from 'vite'
import { chromiumPath, launch } from '../../../../test/support/browser/chromium.ts'
import { defaultRecording, defaultSeed } from '../../session/default-run.ts'
import { serializeRun, toFragment } from '../../session/link.ts'

const configFile = fileURLToPath(new URL('../../vite.config.ts', import.meta.url))

/** The link to the default run. Without a link, the page opens on the introduction. */
const freePlay = '#seed=7'

/** Returns the link to a recording. The page opens paused at `at`, unless that is `null`. */
export function linkTo(recording: Recording, at: number | null): string {
  return `#${toFragment(deflateRawSync(serializeRun({ recording, at })))}`
}

/** The link to the default run, paused just after n4 has become leader, with its first appends in flight. */
export const justElected = linkTo(defaultRecording(defaultSeed), 770_000)

/** Builds the page into a temporary folder, serves it and opens it in Chromium. */
export class Site {
  readonly #server: PreviewServer
  readonly #browser: Browser
  #sharedPage: Page | null = null
  #loads = 0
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

  /** Loads the page afresh in a tab that the tests share, which is much faster than {@link open}. */
  async load(hash = freePlay): Promise<Page> {
    if (this.#sharedPage === null) return (this.#sharedPage = await this.open(hash))
    // A change of the fragment alone would not reload the page.
    await this.#sharedPage.goto(`${this.address}?${++this.#loads}${hash}`)
    return this.#sharedPage
  }

  /** Opens the page in a new browser context. The caller closes it. */
  async open(hash = freePlay, options: BrowserContextOptions = {}): Promise<Page> {
    // Playback in the shared tab would compete with the new page for the CPU.
    await this.#sharedPage?.evaluate('if (globalThis.visualizer) visualizer.player.isPlaying = false')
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

/** Waits until every panel shows the current state. */
export async function nextFrame(page: Page): Promise<void> {
  await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))')
}

/** Opens a link to a paused run in a page that is already loaded, which is much faster than a new page. */
export async function openRun(page: Page, link: string): Promise<void> {
  await page.evaluate(`{
    globalThis.previousSource = visualizer.source
    history.replaceState(null, '', '${link}')
    dispatchEvent(new HashChangeEvent('hashchange'))
  }`)
  await page.waitForFunction('visualizer.source !== previousSource')
  await nextFrame(page)
}

/** Moves simulated time forward without waiting for playback. */
export async function advance(page: Page, ms: number): Promise<void> {
  await page.evaluate(`visualizer.seek(visualizer.player.t + ${ms * 1000})`)
  await nextFrame(page)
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
