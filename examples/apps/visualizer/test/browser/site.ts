import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { deflateRawSync } from 'node:zlib'
import type { Browser, BrowserContext, BrowserContextOptions, Locator, Page } from 'playwright-core'
import { build, preview, type PreviewServer } from 'vite'
import type { Recording } from '../../../../../tools/sim/core/index.ts'
import { serializeRun, toFragment } from '../../../../../tools/sim/run-link.ts'
import { chromiumPath, launch } from '../../../../../tools/support/browser/chromium.ts'
import { defaultRecording, defaultSeed } from '../../session/default-run.ts'

const configFile = join(import.meta.dirname, '../../vite.config.ts')

/** Returns the link to a recording. The page opens paused at `at`, unless that is `null`. */
export function linkTo(recording: Recording, at: number | null): string {
  return `#${toFragment(deflateRawSync(serializeRun({ recording, at })))}`
}

/** The link to the default run, paused after n4 has become leader. */
export const elected = linkTo(defaultRecording(defaultSeed), 1_100_000)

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

  /** Opens the page in a new browser context. */
  async open(hash: string, options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext({ viewport: { width: 1440, height: 900 }, ...options })
    return this.openTab(context, hash)
  }

  /** Opens the page in a new tab, which shares its storage with the other tabs of the context. */
  async openTab(context: BrowserContext, hash: string): Promise<Page> {
    const page = await context.newPage()
    page.on('console', (message) => {
      if (message.type() === 'error' || message.type() === 'warning') this.errors.push(message.text())
    })
    page.on('pageerror', (error) => {
      this.errors.push(String(error))
    })
    await page.goto(`${this.address}${hash}`)
    await nextFrame(page)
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
async function nextFrame(page: Page): Promise<void> {
  await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))')
}

/** Opens a valid link in a page that is already loaded, which is much faster than a new page. */
export async function navigate(page: Page, link: string): Promise<void> {
  await page.evaluate(`{
    globalThis.previousSource = visualizer.source
    history.pushState(null, '', '${link}')
    dispatchEvent(new HashChangeEvent('hashchange'))
  }`)
  await page.waitForFunction('visualizer.source !== previousSource')
  await nextFrame(page)
}

/** Forgets the stored run, and opens Free play with a leader and without actions. */
export async function startAfresh(page: Page): Promise<void> {
  await page.evaluate('localStorage.clear()')
  await navigate(page, elected)
}

/** Pauses, and moves simulated time forward. */
export async function advance(page: Page, ms: number): Promise<void> {
  await page.evaluate(
    `visualizer.player.isPlaying = false; visualizer.seek(visualizer.player.t + ${ms * 1000})`,
  )
  await nextFrame(page)
}

/** Presses Enter twice. The events have their own timestamps, so the load of the machine has no effect. */
export async function pressEnterTwice(page: Page, intervalMs = 100): Promise<void> {
  const session = await page.context().newCDPSession(page)
  const start = Date.now() - intervalMs
  for (const ms of [start, start + intervalMs]) {
    const event = { key: 'Enter', code: 'Enter', windowsVirtualKeyCode: 13, timestamp: ms / 1000 }
    await session.send('Input.dispatchKeyEvent', { type: 'keyDown', text: '\r', ...event })
    await session.send('Input.dispatchKeyEvent', { type: 'keyUp', ...event })
    await nextFrame(page)
  }
  await session.detach()
}

/** Waits for a leader other than `previous` and returns its name. */
export async function waitForLeader(page: Page, previous = '–'): Promise<string> {
  // A second read of the header could already show another election.
  const name = await page.waitForFunction((other) => {
    const text = document.querySelectorAll('#bar dd')[1]?.textContent ?? '–'
    return text !== '–' && text !== other ? text : ''
  }, previous)
  return name.jsonValue()
}

/** Returns the text of each row of the logs. */
export function readLogs(page: Page): Promise<string[]> {
  return page.locator('#logs tbody tr').allTextContents()
}

/** Returns the text of the refusal, and fails unless it is on the screen and directly above `control`. */
export async function readRefusal(control: Locator): Promise<string> {
  const page = control.page()
  await nextFrame(page)
  const refusal = page.locator('#refusal')
  const [box, anchor] = [(await refusal.boundingBox())!, (await control.boundingBox())!]
  const isAbove = Math.abs(anchor.y - box.y - box.height) < 12
  const middle = anchor.x + anchor.width / 2
  const edges = [0, box.x, middle, box.x + box.width, page.viewportSize()!.width]
  if (!isAbove || edges.some((x, index) => x < (edges[index - 1] ?? 0)))
    throw new Error(`The refusal at ${JSON.stringify(box)} is not above ${JSON.stringify(anchor)}`)
  return refusal.innerText()
}

/** Returns whether the top and the bottom of an element are on the screen, with nothing in front of them. */
export function isUncovered(target: Locator): Promise<boolean> {
  return target.evaluate((element) => {
    const { left, top, bottom } = element.getBoundingClientRect()
    return [top + 2, bottom - 2].every((y) => element.contains(document.elementFromPoint(left + 12, y)))
  })
}

const axe = new URL('../../../../../node_modules/axe-core/axe.min.js', import.meta.url)

/** Returns the serious and critical accessibility violations that axe-core finds inside `selector`. */
export async function violations(page: Page, selector = 'html'): Promise<string[]> {
  if (await page.evaluate('globalThis.axe === undefined')) await page.evaluate(readFileSync(axe, 'utf8'))
  await nextFrame(page)
  return page.evaluate(`axe.run('${selector}', { resultTypes: ['violations'] }).then(({ violations }) => violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.map(({ target, failureSummary }) => [id, target, failureSummary].join(' '))))`)
}
