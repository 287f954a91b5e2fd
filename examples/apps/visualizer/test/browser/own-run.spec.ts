/** The stored run of Free play: visits leave it as it is, and whatever discards it can be undone. */

import { randomBytes } from 'node:crypto'
import type { Page } from 'playwright-core'
import { beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { advance, elected, isUncovered, navigate, readLogs, startAfresh, violations } from './site.ts'
import { findStageFaults } from './stage-faults.ts'
import { useSite } from './use-site.ts'

/** A link in the format of 1.0.0-rc.5, to a run with seed 42 and the write `theirs=1`. */
const theirLink =
  '#1.HcxBCsIwEEDRu_z1LDToZg7gJUoXqRkxNLaSpAUJubu0f_vhNYpZQG9OmHwxlJffUn1kM4R1t5xjsIK2LpRnjt-KDoO7nEljjktAKdv0iRVhWcOhJPPBMsJsP5T6tpgLwu7TdvwrfRwFX1F3P63-Bw'

const site = await useSite()
let page: Page
beforeAll(async () => {
  page = await site.open(elected, { reducedMotion: 'reduce' })
})
beforeEach(async () => {
  await startAfresh(page)
  await submit('own=1')
})

const click = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click()
const readNotice = (): Promise<string> => page.locator('#notice:visible span').innerText()

/** Moves on in time, and waits until the address holds the run. */
async function settle(): Promise<void> {
  await advance(page, 300)
  await page.waitForFunction('history.state?.t === visualizer.player.t')
}

async function submit(command: string): Promise<void> {
  await page.locator('#command').fill(command)
  await click('Submit')
  await settle()
}

/** Waits until the page shows Free play or a visit, with these writes in the first node's log. */
async function expectRun(mode: 'own' | 'visit', writes: string[]): Promise<void> {
  const read = (): Promise<unknown> =>
    page.evaluate(() => [
      document.body.dataset['mode'],
      document.getElementById('visit')!.hidden ? 'own' : 'visit',
      [...document.querySelectorAll('#logs tbody tr:first-child .entry b')]
        .map(({ textContent }) => textContent)
        .filter((text) => text.includes('=')),
    ])
  await expect.poll(read).toEqual(['play', mode, writes])
}

async function expectInFreePlay(writes: string[]): Promise<void> {
  await page.getByRole('link', { name: 'Free play' }).click()
  await expectRun('own', writes)
}

async function expectStored(writes: string[]): Promise<void> {
  await navigate(page, '#lesson=election')
  await expectInFreePlay(writes)
}

async function experiment(): Promise<void> {
  await navigate(page, '#lesson=figure-8&step=7')
  await click('Experiment')
  await expectRun('visit', [])
}

describe('the run stays as it is', () => {
  test('through a reload and a lesson, and opens where the user has left it', async () => {
    const readRun = async (): Promise<string[]> => [
      ...(await readLogs(page)),
      ...(await page.locator('.clock').allTextContents()),
    ]
    const run = await readRun()
    await page.reload()
    await expect.poll(readRun).toEqual(run)

    await navigate(page, '#lesson=election')
    await page.goBack()
    await expectRun('own', ['own=1'])

    await navigate(page, '#lesson=election')
    await page.reload()
    await expectInFreePlay(['own=1'])
    expect(await readRun()).toEqual(run)
  })

  test('after the plain address is opened in the same tab', async () => {
    await expectStored(['own=1'])
    await submit('own=2')
    await page.goto(site.address)
    await expectInFreePlay(['own=1', 'own=2'])
  })

  test('after actions in the run of a link or a seed', async () => {
    await page.goto(`${site.address}${theirLink}`)
    await expectRun('visit', ['theirs=1'])
    await submit('tried=1')
    await expectInFreePlay(['own=1'])

    await navigate(page, '#seed=7')
    await expectRun('visit', [])
    await expectInFreePlay(['own=1'])
  })

  test('after Back has opened an earlier version of it', async () => {
    await expectStored(['own=1'])
    await submit('own=2')
    await page.evaluate('history.go(-2)')
    await expectRun('visit', ['own=1'])
    await expectInFreePlay(['own=1', 'own=2'])
  })

  test('after an action on the page of a damaged link', async () => {
    await page.goto('about:blank')
    await page.goto(`${site.address}#1.AAAA`)
    await expectRun('visit', [])
    await click('Crash')
    await expectInFreePlay(['own=1'])
  })

  test('after a visit, even if the browser refuses to store it', async () => {
    await page.evaluate(`void (Storage.prototype.setItem = () => { throw new Error('disabled') })`)
    onTestFinished(async () => void (await page.reload()))
    await submit('own=2')
    expect(await readNotice()).toMatch(/not being saved.*Share this run/)
    await click('Dismiss')
    await submit('own=3')
    expect(await page.locator('#notice').isVisible()).toBe(false)
    await expectStored(['own=1', 'own=2', 'own=3'])
  })

  test('after Reset and Undo, even if the browser refuses to store the Reset', async () => {
    await page.evaluate(`void (Storage.prototype.setItem = () => { throw new Error('full') })`)
    onTestFinished(async () => void (await page.reload()))
    await click('Reset')
    expect(await readNotice()).toMatch(/^Reset has discarded the run.*not being saved/)
    await click('Undo')
    await expectRun('own', ['own=1'])
  })

  test('and opens at the selected event, even if a reload comes before the next frame', async () => {
    await page.getByRole('tab', { name: 'Events' }).click()
    await page.evaluate('visualizer.player.isPlaying = true')
    await page.waitForFunction('history.state.isPlaying')
    await page.evaluate(`new Promise((stopped) => { globalThis.requestAnimationFrame = () => stopped() })`)
    await page.locator('.event', { hasText: 'own=1' }).last().dispatchEvent('click')
    const position = await page.evaluate('visualizer.position')
    await page.reload()
    await expect.poll(() => page.evaluate('visualizer.position')).toEqual(position)
    await advance(page, 300)
    await expectRun('own', ['own=1'])
  })
})

describe('the run belongs to the browser', () => {
  /** Runs `steps` with `page` set to a new tab, and closes that tab. */
  async function inNewTab(hash: string, steps: () => Promise<void>): Promise<void> {
    const first = page
    page = await site.openTab(first.context(), hash)
    try {
      await steps()
    } finally {
      await page.close()
      page = first
    }
  }

  test('so it outlives its tab, and a link in a new tab leads back to it', async () => {
    await navigate(page, '#lesson=election')
    await inNewTab('', async () => {
      await expectInFreePlay(['own=1'])
      await submit('own=2')
    })
    await inNewTab(theirLink, async () => {
      await expectRun('visit', ['theirs=1'])
      await expectInFreePlay(['own=1', 'own=2'])
    })
  })

  test('so a tab saves nothing once another has changed the run, until the user keeps its version', async () => {
    const first = page
    await inNewTab('#play', async () => {
      await expectRun('own', ['own=1'])
      await settle()
      expect(await first.locator('#notice, #visit').filter({ visible: true }).count()).toBe(0)
      await submit('other=1')
    })
    expect(await readNotice()).toContain('Your run has changed in another tab')
    await expectRun('visit', ['own=1'])

    await page.evaluate(`{
      globalThis.saves = 0
      const { setItem } = Storage.prototype
      Storage.prototype.setItem = function (...args) { saves++; setItem.apply(this, args) }
    }`)
    await submit('own=2')
    expect(await page.evaluate('saves')).toBe(0)

    await click('Keep as my run')
    await expectRun('own', ['own=1', 'own=2'])
    expect(await readNotice()).toBe('This run has replaced your earlier one, with 1 write.')
    await click('Undo')
    await expectStored(['own=1', 'other=1'])
  })

  test('so an action does not overwrite a change that the tab has not yet shown', async () => {
    await page.evaluate(`{
      localStorage.setItem('quorate-own-run', localStorage.getItem('quorate-own-run').replace('"own"', '"other"'))
      visualizer.act({ kind: 'crash', node: 1 }, document.body)
    }`)
    expect(await readNotice()).toContain('Your run has changed in another tab')
    await expectInFreePlay(['other=1'])
  })

  test.each([
    ['no JSON', '{"seed'],
    ['no run', '[]'],
    ['invalid options', '{"seed":7,"base":"faultFree","overrides":{"raft":{"electionTick":0}}}'],
  ])('and counts as none if it has %s', async (_, text) => {
    await navigate(page, '#lesson=election')
    await page.evaluate((run) => localStorage.setItem('quorate-own-run', run), text)
    await navigate(page, elected)
    await expectRun('own', [])
    await submit('new=1')
    expect(await page.locator('#notice').isVisible()).toBe(false)
    await expectStored(['new=1'])
  })

  test.each(['{"t":"soon"}', '{"t":1e12,"isPlaying":true,"endTime":1e12}'])(
    'and opens even if its position is the unreadable %s',
    async (text) => {
      await navigate(page, '#lesson=election')
      await page.evaluate((position) => localStorage.setItem('quorate-own-position', position), text)
      await navigate(page, '#play')
      expect(await page.evaluate('visualizer.position.endTime')).toBeLessThan(10_000_000)
      await advance(page, 1000)
      await expectRun('own', ['own=1'])
    },
  )
})

test('Reset returns to the start of an experiment, even after a reload', async () => {
  const readRun = (): Promise<unknown> => page.evaluate('[visualizer.source.recording, visualizer.position]')
  await experiment()
  const start = await readRun()
  await submit('tried=1')
  await page.reload()
  await expectRun('visit', ['tried=1'])
  await click('Reset')
  expect(await readNotice()).toBe('Reset has discarded the run, with 1 write.')
  expect(await readRun()).toEqual(start)
  await expectStored(['own=1'])
})

describe('an experiment that equals the run of a new browser', () => {
  const readStorage = (): Promise<unknown> => page.evaluate('({ ...localStorage })')
  const countActions = (): Promise<unknown> => page.evaluate('visualizer.source.recording.script.length')
  beforeEach(async () => {
    await navigate(page, '#lesson=election&step=6')
    await page.evaluate('localStorage.clear()')
    await click('Experiment')
    await expectRun('visit', [])
  })

  test('is a visit, even after a reload, and leaves Free play untouched', async () => {
    await page.reload()
    await expectRun('visit', [])
    for (const node of [1, 2, 3]) {
      await page.locator(`.node[data-node="${node}"]`).click()
      await page.locator('#side h2', { hasText: `n${node}` }).waitFor()
      await click('Crash')
    }
    expect([await countActions(), await readStorage()]).toEqual([3, {}])
    await expectInFreePlay([])
    expect(await countActions()).toBe(0)
  })

  test('becomes the run when the user keeps it, and stays so after a reload', async () => {
    await click('Keep as my run')
    await advance(page, 1000)
    await submit('kept=1')
    await page.reload()
    await expectRun('own', ['kept=1'])
    await expectStored(['kept=1'])
  })
})

test('the focus moves to Play when a button that was pressed with the keyboard disappears', async () => {
  const pressWithKeyboard = async (name: string): Promise<void> => {
    // Another key ends the series, or Enter would count as a repeated press.
    await page.keyboard.press('Shift')
    await page.getByRole('button', { name, exact: true }).press('Enter')
  }
  const focused = () => expect.poll(() => page.evaluate('document.activeElement.id'))

  await pressWithKeyboard('Reset')
  await readNotice()
  await focused().toBe('reset')
  await pressWithKeyboard('Undo')
  await expectRun('own', ['own=1'])
  await focused().toBe('play')

  await navigate(page, theirLink)
  for (const name of ['Keep as my run', 'Dismiss']) {
    await pressWithKeyboard(name)
    await focused().toBe('play')
  }
})

test('a visit becomes the run when the user keeps it, and Undo restores the earlier run', async () => {
  await navigate(page, theirLink)
  await click('Keep as my run')
  await expectRun('own', ['theirs=1'])
  expect(await readNotice()).toBe('This run has replaced your earlier one, with 1 write.')
  await click('Undo')
  await expectRun('own', ['own=1'])
  await expectStored(['own=1'])

  await experiment()
  await click('Keep as my run')
  await submit('kept=1')
  await expectStored(['kept=1'])
})

test('keeping a visit warns again if the browser still refuses to store the run', async () => {
  await page.evaluate(`void (Storage.prototype.setItem = () => { throw new Error('full') })`)
  onTestFinished(async () => void (await page.reload()))
  await submit('own=2')
  await navigate(page, theirLink)
  await click('Keep as my run')
  expect(await readNotice()).toMatch(/^This run has replaced your earlier one.*not being saved/)
})

describe('an action in the past', () => {
  async function switchRuleAtElection(): Promise<void> {
    await page.getByRole('tab', { name: 'Events' }).click()
    await page.locator('.event', { hasText: 'n4' }).last().click()
    await page.getByRole('tab', { name: 'Safety' }).click()
    await page.getByRole('switch', { name: 'up-to-date' }).click()
    await page.getByRole('tab', { name: 'Inspect' }).click()
  }

  test('says what it has discarded, and Undo restores that', async () => {
    await submit('own=2')
    await click('Read')
    await settle()
    await switchRuleAtElection()
    expect(await readNotice()).toMatch(
      /^Acting in the past has discarded the run after 0\.\d+ s, with 2 writes and 1 other action\.$/,
    )
    await expectRun('own', [])

    await click('Undo')
    await expectRun('own', ['own=1', 'own=2'])
    expect(await readNotice()).toBe('The earlier run has replaced the newer one, with 1 action.')
    await expectStored(['own=1', 'own=2'])
  })

  test('has a notice even if it discards only the outcome of a write', async () => {
    await advance(page, -290)
    await click('Crash')
    expect(await readNotice()).toMatch(/^Acting in the past has discarded the run after [\d.]+ s\.$/)
  })

  test.each([
    ['own', 'a reload', () => page.reload()],
    ['own', 'a lesson', () => navigate(page, '#lesson=election').then(() => navigate(page, '#play'))],
    ['visit', 'a reload', () => page.reload()],
  ] as const)('has a notice for the outcome of a write (%s), even after %s', async (mode, _, reopen) => {
    if (mode === 'visit') await navigate(page, elected)
    await submit('last=1')
    await page.getByRole('tab', { name: 'Events' }).click()
    await page.locator('.event', { hasText: 'last=1' }).last().click()
    await page.waitForFunction('history.state.t === visualizer.player.t')
    await reopen()

    await page.getByRole('tab', { name: 'Inspect' }).click()
    await click('Crash')
    expect(await readNotice()).toMatch(/^Acting in the past has discarded the run after [\d.]+ s\.$/)
    await click('Undo')
    await expect.poll(() => page.locator('#client li').last().textContent()).toBe('set last=1 OK')
  })

  test('can be undone in a visit, which does not change the stored run', async () => {
    await navigate(page, theirLink)
    await switchRuleAtElection()
    await click('Undo')
    await expectRun('visit', ['theirs=1'])
    await expectInFreePlay(['own=1'])
  })

  test('differs from one after Next event, which has no notice', async () => {
    await click('Crash')
    for (let event = 0; event < 3; event++) {
      await click('Next event')
      await page.evaluate(`visualizer.act({ kind: 'delay', delay: 0 }, document.body)`)
    }
    expect(await page.locator('#notice').isVisible()).toBe(false)
  })
})

test('Reset saves an empty run, and both Undo and Back return to the earlier one', async () => {
  await page.getByRole('button', { name: 'Reset' }).dblclick()
  expect(await readNotice()).toBe('Reset has discarded the run, with 1 write.')
  await click('Undo')
  await expectRun('own', ['own=1'])
  await settle()

  await click('Reset')
  await settle()
  await page.reload()
  await expectRun('own', [])
  await page.goBack()
  await expectRun('visit', ['own=1'])
  await expectInFreePlay([])
})

test('a second Reset leaves the Undo of the first', async () => {
  await click('Reset')
  await click('Reset')
  await click('Undo')
  await expectRun('own', ['own=1'])
  expect(await page.locator('#notice').isVisible()).toBe(false)
})

test('a run that is too long for a link survives a reload in Free play, and a visit has a notice', async () => {
  const key = randomBytes(60_000).toString('base64')
  const readLongKey = `visualizer.act({ kind: 'read', node: 'leader', key: '${key}' }, document.body)`
  await page.evaluate(readLongKey)
  await page.waitForURL(/#play$/)
  await page.reload()
  await expectRun('own', ['own=1'])
  expect(await page.evaluate('visualizer.source.recording.script.length')).toBe(2)

  await navigate(page, theirLink)
  await page.evaluate(readLongKey)
  expect(await readNotice()).toContain('too long for a link')
  expect(new URL(page.url()).hash).toBe(theirLink)
})

test('on a very small phone, the way back and Undo are on the screen, and accessible', async () => {
  await page.setViewportSize({ width: 320, height: 568 })
  await navigate(page, theirLink)
  await click('Reset')
  await readNotice()
  for (const control of await page.locator(':is(#visit, #notice) :is(a, button)').all()) {
    const { x, width } = (await control.boundingBox())!
    expect([await isUncovered(control), x + width <= 320]).toEqual([true, true])
  }
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme })
    expect(await violations(page, '#visit, #notice')).toEqual([])
  }
})

test('on the small stage below a notice, labels keep clear of Add node', async () => {
  await page.setViewportSize({ width: 320, height: 568 })
  await navigate(page, theirLink)
  await click('Reset')
  await readNotice()
  await advance(page, 0)
  // The first election, in which two candidates ask for votes.
  const faults = await page.evaluate<string[]>(`Array.from({ length: 30 }, (_, frame) => {
    visualizer.seek(600_000 + 10_000 * frame)
    visualizer.draw(performance.now())
    return (${String(findStageFaults)})()
  }).flat()`)
  expect(faults.filter((fault) => fault.includes('Add node'))).toEqual([])
})
