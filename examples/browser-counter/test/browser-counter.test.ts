import { join } from 'node:path'
import { context } from 'esbuild'
import type { Browser, Page } from 'playwright-core'
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { chromiumPath, launch } from '../../../tools/support/browser/chromium.ts'
import type { run } from './suites.ts'

let browser: Browser
let url: string

beforeAll(async () => {
  const path = chromiumPath()
  if (path === null) throw new Error('Chromium was not found. Install it or set CHROMIUM_PATH')
  const folder = join(import.meta.dirname, '..')
  const entryPoints = [join(folder, 'worker.ts'), join(folder, 'test/suites.ts')]
  const server = await context({ entryPoints, bundle: true, format: 'esm', outdir: folder, write: false })
  const { port } = await server.serve({ servedir: folder, host: '127.0.0.1', port: 0 })
  url = `http://127.0.0.1:${port}`
  browser = await launch(path)
  return async () => {
    await browser.close()
    await server.dispose()
  }
})

/** Evaluates a call of a function of `suites.ts` in a new page. */
async function evaluate<Result>(call: string): Promise<Result> {
  const page = await browser.newPage()
  onTestFinished(() => page.close())
  await page.goto(`${url}/test/`)
  return page.evaluate<Result>(`import('./suites.js').then((suites) => suites.${call})`)
}

test('the storage does not store the buffer around a payload', async () => {
  expect(await evaluate('storedSize()')).toBeLessThan(100)
})

test('the storage has no method that writes only to memory', async () => {
  expect(await evaluate('synchronousWrites()')).toEqual([])
})

test('the storage rejects writes once its database is to be deleted', async () => {
  expect(await evaluate('writesAfterDeletions()')).toEqual(['fulfilled', 'rejected'])
})

test('the transport reports a peer that has exited', async () => {
  expect(await evaluate('exitedPeer()')).toBe(1)
})

test.each(['storage', 'transport'])('the %s passes its contract suite', async (suite) => {
  const { count, failures } = await evaluate<Awaited<ReturnType<typeof run>>>(`run('${suite}')`)
  expect(failures, failures.join('\n')).toEqual([])
  expect(count).toBeGreaterThan(20)
})

const textsOf = (tabs: readonly Page[], selector: string) =>
  Promise.all(tabs.map((tab) => tab.innerText(selector)))

/** Clicks once in each tab, waits until all show `count`, and returns the leader's tab. */
async function addInEach(tabs: readonly Page[], count: number): Promise<Page> {
  const leader = await vi.waitFor(async () => {
    const statuses = await textsOf(tabs, '#status')
    expect(statuses.filter((text) => text.includes('is a follower'))).toHaveLength(tabs.length - 1)
    expect(statuses.join()).toContain('is the leader')
    return tabs[statuses.findIndex((text) => text.includes('is the leader'))] as Page
  }, 30_000)
  for (const tab of tabs) await tab.click('button')
  await expect.poll(() => textsOf(tabs, '#count'), { timeout: 30_000 }).toEqual(tabs.map(() => String(count)))
  return leader
}

test("the count survives closing the leader's tab, and then all tabs", async () => {
  const profile = await browser.newContext()
  onTestFinished(() => profile.close())
  async function openTabs(): Promise<Page[]> {
    for (let tab = 0; tab < 3; tab++) await (await profile.newPage()).goto(url)
    return profile.pages()
  }
  const leader = await addInEach(await openTabs(), 3)
  await leader.close()
  await addInEach(profile.pages(), 5)
  for (const tab of profile.pages()) await tab.close()
  await addInEach(await openTabs(), 8)
})
