/** Free play: actions, time, links, panels, layout and accessibility. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { deflateRawSync, gzipSync } from 'node:zlib'
import type { Locator, Page } from 'playwright-core'
import { beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { faultFreeConfig, type ScheduledAction, type SimConfig } from '../../../../../tools/sim/core/index.ts'
import { toFragment } from '../../../../../tools/sim/run-link.ts'
import { parseCommand } from '../../session/command.ts'
import {
  advance,
  elected,
  isUncovered,
  linkTo,
  navigate,
  pressEnterTwice,
  readHeader,
  readLogs,
  readRefusal,
  startAfresh,
  violations,
  waitForLeader,
} from './site.ts'
import { findClippedLabels, findStageFaults } from './stage-faults.ts'
import { useSite } from './use-site.ts'

const site = await useSite()
let page: Page
beforeAll(async () => {
  // With reduced motion, the nodes are in their final positions at once.
  page = await site.open(elected, { reducedMotion: 'reduce' })
  await page.evaluate(() => document.fonts.ready)
})
beforeEach(() => startAfresh(page))

const texts = (selector: string): Promise<string[]> => page.locator(selector).allTextContents()
const button = (name: string): Locator => page.getByRole('button', { name, exact: true })
const click = (name: string): Promise<void> => button(name).click()
const openTab = (name: string): Promise<void> => page.getByRole('tab', { name }).click()

/** Performs an action of the inspector on a node. */
async function actOn(node: number, action: string): Promise<void> {
  await page.locator(`.node[data-node="${node}"]`).click()
  await page.locator('#side h2', { hasText: `n${node}` }).waitFor()
  await click(action)
}

async function submit(command: string): Promise<void> {
  await page.locator('#command').fill(command)
  await click('Submit')
  await advance(page, 300)
}

function runLink(overrides: Partial<SimConfig>, script: ScheduledAction[], at: number | null): string {
  const config = { ...faultFreeConfig(7), ...overrides }
  return linkTo({ config, excludedFaults: [], script, checkRecovery: at === null }, at)
}

const stepDownRule = 'A leader without a majority steps down'

const twoCandidates = [1, 2].map((node) => ({ at: 1, action: { kind: 'campaign', node } }) as const)

test('plays an election, replicates a command, reads it, and replaces a crashed leader', async () => {
  await navigate(page, '#seed=7')
  expect(await waitForLeader(page)).toBe('n4')
  await submit(' Pet = Cat ')
  expect(await texts('.node .value')).toEqual(Array.from({ length: 5 }, () => 'Pet=Cat'))
  await click('Read')
  await advance(page, 300)
  expect(await texts('#client li')).toEqual(['set Pet=Cat OK', 'read Pet Pet=Cat'])
  await actOn(4, 'Crash')
  await advance(page, 2500)
  expect(await readHeader(page)).toMatchObject({ term: 2, committed: 4 })
})

test('draws a partition with its majority and its old values, until it is healed', async () => {
  await submit('x=1')
  await actOn(2, 'Cut off')
  await actOn(3, 'Cut off')
  await submit('x=2')
  expect(await texts('.side text')).toEqual(['Majority', '3 of 5 voters', 'No majority', '2 of 5 voters'])
  expect(await texts('.node .value')).toEqual(['x=2', 'x=1 (old)', 'x=1 (old)', 'x=2', 'x=2'])
  await click('Heal')
  await expect.poll(() => page.locator('.wall').count()).toBe(0)
})

test('sends a request to the chosen node only, and says why it fails', async () => {
  await actOn(4, 'Cut off')
  await advance(page, 2500)
  expect((await readHeader(page)).term).toBe(2)
  await page.getByLabel('Send to').selectOption('to n4')
  await submit('x=1')
  expect(await readRefusal(button('Submit'))).toBe('Rejected: n4 knows no leader')
  await click('Read')
  await advance(page, 300)
  expect(await texts('#client li')).toEqual(['set x=1 failed', 'read x failed'])

  await click('Crash')
  await submit('x=2')
  expect(await readRefusal(button('Submit'))).toBe('Refused: n4 is down')
  expect(await texts('#recipient :checked')).toEqual(['to n4'])
})

test('sends a command to the leader while a restarted node is selected', async () => {
  await actOn(1, 'Crash')
  await click('Restart')
  await submit('x=1')
  expect(await texts('#recipient :checked, #client li')).toEqual(['set x=1 OK', 'to leader'])
})

test('keeps an old leader that accepts a command, once it need not step down', async () => {
  await actOn(4, 'Cut off')
  await page.getByText(stepDownRule).click()
  await advance(page, 5000)
  expect(await page.locator('.node[data-node="4"]').getAttribute('data-state')).toBe('old leader')
  // Space does not switch the rule on again.
  await page.keyboard.press('Space')
  await button('Pause').and(page.locator('#play')).waitFor()
  expect(await page.getByRole('switch').isChecked()).toBe(false)

  await page.getByLabel('Send to').selectOption('to n4')
  await submit('x=1')
  expect(await texts('#client li')).toEqual(['set x=1 waiting'])
  await click('Heal')
  await advance(page, 1000)
  expect(await readRefusal(button('Submit'))).toBe('Rejected: a new leader has replaced its entry')
})

test('ends the requests that a follower has forwarded into a partition, and says why', async () => {
  await actOn(1, 'Cut off')
  await page.getByLabel('Send to').selectOption('to n1')
  await click('Read')
  await advance(page, 0)
  await submit('x=1')
  await click('Heal')
  await advance(page, 2000)

  expect(await texts('#client li')).toEqual(['read x no response', 'set x=1 unknown'])
  expect(await readRefusal(button('Submit'))).toBe(
    'The write may still take effect: n1 has not responded within 2 s',
  )
})

test('says that a read has no response when it times out', async () => {
  await actOn(1, 'Cut off')
  await page.getByLabel('Send to').selectOption('to n1')
  await click('Read')
  await advance(page, 2100)
  expect(await readRefusal(button('Read'))).toBe('No response: n1 has not responded within 2 s')
})

describe('a switch leaves the past as it is', () => {
  // If leaders had never stepped down, n5 would lead, and its crash would prevent the write.
  const script: ScheduledAction[] = [
    { at: 1_100_000, action: { kind: 'partition', nodes: [4] } },
    { at: 4_100_000, action: { kind: 'partition', nodes: [] } },
    { at: 6_100_000, action: { kind: 'crash', node: 5 } },
    { at: 6_100_000, action: { kind: 'submit', node: 'leader', key: 'x', value: '1' } },
    { at: 6_400_000, action: { kind: 'restart', node: 5 } },
    { at: 6_900_000, action: { kind: 'partition', nodes: [2] } },
  ]
  const readRecords = (): Promise<string[]> =>
    page.evaluate('visualizer.source.trace.records.map((record) => JSON.stringify(record))')

  test.each([
    ['Inspect', stepDownRule],
    ['Safety', 'A node votes once per term'],
    ['Safety', 'Vote only for an up-to-date log'],
    ['Safety', 'Count copies only for the current term'],
  ])('%s: %s', async (tab, name) => {
    await navigate(page, runLink({}, script, 6_900_000))
    expect((await readHeader(page)).leader).toBe('n2')
    const [past, logs] = [await readRecords(), await readLogs(page)]
    expect(logs.filter((log) => log.includes('x=1'))).toHaveLength(5)

    await openTab(tab)
    const control = page.getByRole('switch', { name })
    await control.click()
    await advance(page, 100)
    expect((await readRecords()).slice(0, past.length)).toEqual(past)
    expect([await readLogs(page), await texts('#client li')]).toEqual([logs, ['set x=1 OK']])

    // The address holds the switch, and the timeline shows it as it was at each time.
    await page.waitForFunction('history.state?.t === visualizer.player.t')
    const records = await readRecords()
    await navigate(page, new URL(page.url()).hash)
    expect([await readRecords(), await control.isChecked()]).toEqual([records, false])
    await advance(page, -200)
    await expect.poll(() => page.locator('[role=switch]:visible:not(:checked)').count()).toBe(0)
  })
})

test.each([
  [1440, 900],
  [360, 640],
])('follows each of seven writes to its outcome on a screen of %i by %i', async (width, height) => {
  await page.setViewportSize({ width, height })
  onTestFinished(() => page.setViewportSize({ width: 1440, height: 900 }))
  const readClient = async (): Promise<string[]> => {
    await page.locator('#client').click()
    for (const row of await page.locator('#client li').all()) expect(await isUncovered(row)).toBe(true)
    return texts('#client li')
  }
  const [oldWrites, newWrites] = [
    ['a=1', 'a=2', 'a=3', 'a=4'],
    ['b=1', 'b=2', 'b=3'],
  ]
  const rows = (writes: string[], outcome: string): string[] => writes.map((text) => `set ${text} ${outcome}`)

  const script: ScheduledAction[] = [
    { at: 1_100_000, action: { kind: 'partition', nodes: [4] } },
    { at: 1_100_000, action: { kind: 'rule', rule: 'step-down', isEnabled: false } },
    ...[...oldWrites, ...newWrites].map((text, index) => ({
      at: 4_000_000 + index * 100_000,
      action: parseCommand('submit', text, oldWrites.includes(text) ? 4 : 'leader')!,
    })),
  ]
  await navigate(page, runLink({}, script, 5_000_000))
  expect(await texts('#client small')).toEqual(['+4 waiting'])
  expect(await readClient()).toEqual([...rows(oldWrites, 'waiting'), ...rows(newWrites, 'OK')])

  await click('Heal')
  await advance(page, 1000)
  expect((await readClient()).sort()).toEqual([...rows(oldWrites, 'failed'), ...rows(newWrites, 'OK')])
  await openTab('Events')
  await page.getByLabel('Filter by node').selectOption('All nodes')
  await page.getByLabel('Filter by topic').selectOption('Actions')
  for (const command of oldWrites)
    await page.locator('.event', { hasText: `The request to set ${command} at n4 has failed` }).waitFor()
  await page.getByLabel('Filter by topic').selectOption('All but messages')
})

test('lists every key of a node', async () => {
  const script = Array.from({ length: 10 }, (_, index) => ({
    at: 1_100_000,
    action: { kind: 'submit', node: 'leader', key: `k${index}`, value: '1' } as const,
  }))
  await navigate(page, runLink({}, script, 1_500_000))
  await openTab('Inspect')
  await expect.poll(() => texts('#panel-0 tr:has-text("set by entry")')).toHaveLength(10)
})

test('takes removed nodes off the stage, and adds nodes until there are nine', async () => {
  await actOn(1, 'Remove')
  await advance(page, 300)
  expect(await texts('.node .name')).toEqual(['n2', 'n3', 'n4', 'n5'])

  for (let added = 0; added < 5; added++) {
    await click('Add node')
    await advance(page, 0)
    if (added === 0) expect(await texts('#caption')).not.toEqual([expect.stringContaining('restarts')])
    await advance(page, 400)
  }
  expect(await page.locator('.node[data-state="learner"]').count()).toBe(5)
  await click('Add node')
  expect(await page.locator('#refusal:not(:empty)').innerText()).toContain('room for 9 nodes')
})

test('keeps a node that has not learned of its removal until it is shut down', async () => {
  await actOn(1, 'Cut off')
  await click('Remove')
  await advance(page, 300)
  await click('Shut down')
  await expect.poll(() => texts('.node .name')).toEqual(['n2', 'n3', 'n4', 'n5'])
})

test('lists old events, and keeps the focus on the one that is chosen', async () => {
  await actOn(1, 'Crash')
  await click('Add node')
  await advance(page, 30_000)
  await openTab('Events')
  await page.getByLabel('Filter by node').selectOption('All nodes')
  await page.getByLabel('Filter by topic').selectOption('Crashes')
  await expect
    .poll(() => texts('.event'))
    .toContainEqual(expect.stringContaining('n6 starts with an empty disk'))
  await page.locator('.event', { hasText: 'n1 is down' }).press('Enter')
  await expect.poll(() => texts('.clock')).toEqual(['1.100 s'])
  expect(await texts(':focus')).toEqual([expect.stringContaining('n1 is down')])
  await page.getByLabel('Filter by topic').selectOption('All but messages')
})

test('a click on an event counts, even if further events happen while the button is down', async () => {
  await openTab('Events')
  const row = page.locator('.event').first()
  await row.hover()
  const time = await row.locator('time').innerText()
  await page.mouse.down()
  await page.evaluate(`visualizer.act({ kind: 'crash', node: 'leader' }, document.body)`)
  await advance(page, 2000)
  await page.mouse.up()
  await expect.poll(() => page.locator('.clock').innerText()).toBe(time)

  await advance(page, 2000)
  await page.locator('.event', { hasText: 'n4 is down' }).waitFor()
})

describe('one gesture performs one action', () => {
  const readActions = (): Promise<string[]> =>
    page.evaluate('visualizer.source.recording.script.map(({ action }) => action.value ?? action.kind)')

  async function select(node: number): Promise<void> {
    await page.locator(`.node[data-node="${node}"]`).click()
    await page.locator('#side h2', { hasText: `n${node}` }).waitFor()
  }

  test('with a double click', async () => {
    await select(1)
    await page.locator('#command').fill('price=100')
    for (const name of ['Crash', 'Cut off', 'Submit', 'Read']) await button(name).dblclick({ delay: 30 })
    expect(await readActions()).toEqual(['crash', 'partition', '100', 'read'])
    expect(await page.locator('#command').inputValue()).toBe('price=100')

    await advance(page, 0)
    await page.locator('#command').fill('price')
    await button('Submit').dblclick()
    expect(await readRefusal(page.locator('#command'))).toContain('Enter a key and a value')

    await button('Lessons').dblclick()
    await page.locator('dialog').click({ position: { x: 8, y: 30 } })
    expect(await page.locator('dialog').count()).toBe(1)
    await page.mouse.click(4, 4)
    await page.locator('dialog').waitFor({ state: 'detached' })
  })

  test('and further clicks on Submit say why they send nothing', async () => {
    await page.locator('#command').fill('a=1')
    await button('Submit').click({ clickCount: 4 })
    expect(await readRefusal(button('Submit'))).toContain('Presses in quick succession count as one')
    await click('Submit')
    await expect.poll(() => texts('#refusal')).toEqual([''])
    expect(await readActions()).toEqual(['1', '1'])

    await page.locator('#command').dblclick()
    await advance(page, 0)
    expect(await texts('#refusal')).toEqual([''])
  })

  test('with Enter, pressed twice or held', async () => {
    await select(1)
    await button('Crash').focus()
    await pressEnterTwice(page)
    await page.locator('#command').fill('zip=01234')
    await pressEnterTwice(page)
    await page.locator('#command').fill('held=1')
    for (let repeat = 0; repeat < 3; repeat++) await page.keyboard.down('Enter')
    await page.keyboard.up('Enter')
    expect(await readActions()).toEqual(['crash', '01234', '1'])
  })

  test('but Enter after a pause performs the action that has taken the place of the first', async () => {
    await select(1)
    await button('Crash').focus()
    await pressEnterTwice(page, 1000)
    expect(await readActions()).toEqual(['crash', 'restart'])
  })

  test.each([
    ['a click', () => click('Remove')],
    ['Space', () => button('Remove').press('Space')],
  ])('and after %s on Remove, Space plays instead of removing the leader', async (_, remove) => {
    await select(1)
    await remove()
    await advance(page, 300)
    expect(await texts('#side h2')).toEqual(['Node n4leader'])
    // A key that is held plays only once.
    for (let repeat = 0; repeat < 2; repeat++) await page.keyboard.down('Space')
    await page.keyboard.up('Space')
    expect(await page.evaluate('visualizer.player.isPlaying')).toBe(true)
    expect(await readActions()).toEqual(['change'])
  })

  test('and after a click on a button, Space pauses, and Tab continues from there', async () => {
    await click('Submit')
    await page.keyboard.press('Space')
    expect(await page.evaluate('visualizer.player.isPlaying')).toBe(false)
    await page.keyboard.press('Tab')
    await page.keyboard.press('Space')
    expect(await readActions()).toEqual([expect.any(String), 'read'])
  })
})

test('adds a learner, promotes it, makes it the leader, and lists the events by topic and node', async () => {
  await click('Add node')
  for (const action of ['Promote', 'Make leader']) {
    await advance(page, 600)
    await actOn(6, action)
  }
  await advance(page, 600)
  expect((await readHeader(page)).leader).toBe('n6')
  await openTab('Events')
  await page.getByLabel('Filter by topic').selectOption('Elections')
  await page.getByLabel('Filter by node').selectOption('n4')
  await expect.poll(async () => (await texts('.event')).filter((text) => !/s(n4)/.test(text))).toEqual([])
  await page.locator('.event', { hasText: 'n4 transfers leadership to n6' }).click()
  await expect.poll(async () => (await readHeader(page)).leader).toBe('n4')
})

test('delays and labels messages, and shows their content under the pointer', async () => {
  await page.getByLabel('Message delay').fill('200')
  await advance(page, 150)
  await submit('x=1')
  const message = page.locator('.message[data-tip^="append response, n1"]').first()
  await message.dispatchEvent('pointermove')
  expect(await message.textContent()).toBe('stored')
  expect(await page.locator('#tip').innerText()).toContain('durable up to index 3')
})

test('on a phone, a tap on or near a message shows its content and selects no node', async () => {
  const viewport = { width: 360, height: 740 }
  const phone = await site.open(elected, {
    viewport,
    hasTouch: true,
    isMobile: true,
    reducedMotion: 'reduce',
  })
  const message = phone.locator('.message[data-tip]').first()
  while ((await message.count()) === 0) await advance(phone, 2)
  const { x, y, width, height } = (await message.boundingBox())!
  const tip = await message.getAttribute('data-tip')

  // The label is only about 15 pixels high, so a finger often lands above or below it.
  for (const offset of [0, -18, 18]) {
    await phone.keyboard.press('Shift') // Hides the previous tooltip.
    await phone.touchscreen.tap(x + width / 2, y + height / 2 + offset)
    await advance(phone, 0)
    expect(await phone.locator('#tip:visible').allTextContents(), `offset ${offset}`).toEqual([tip])
    expect(await phone.locator('.node.selected').count(), `offset ${offset}`).toBe(0)
  }

  await phone.locator('.node[data-node="4"] .body').tap({ force: true })
  await phone.locator('.node.selected[data-node="4"]').waitFor()
  await phone.context().close()
})

test.each([
  [390, 750],
  [375, 550],
  [640, 320],
])(
  'on a phone of %i by %i, all nodes stay in view while one is crashed, and a partition has a wall',
  async (width, height) => {
    const options = {
      viewport: { width, height },
      hasTouch: true,
      isMobile: true,
      reducedMotion: 'reduce',
    } as const
    const phone = await site.open(elected, options)

    // Playwright's own `tap` would scroll to its target first.
    const tap = async (target: Locator): Promise<void> => {
      const box = (await target.boundingBox())!
      await phone.touchscreen.tap(box.x + box.width / 2, box.y + box.height / 2)
      await advance(phone, 0)
    }
    const countVisibleRoles = (): Promise<number> =>
      phone.locator('.role').evaluateAll(
        (roles) =>
          roles.filter((role) => {
            const { left, right, top } = role.getBoundingClientRect()
            return role.contains(document.elementFromPoint((left + right) / 2, top + 4))
          }).length,
      )

    await tap(phone.locator('.node[data-node="4"] .body'))
    await phone.locator('.node.selected').waitFor()
    expect(await phone.locator('#tip').isVisible()).toBe(false)
    await tap(phone.getByRole('button', { name: 'Crash' }))
    await advance(phone, 2500)

    expect((await readHeader(phone)).term).toBe(2)
    expect(await countVisibleRoles()).toBe(5)
    await tap(phone.getByRole('button', { name: 'Cut off' }))
    await phone.locator('.wall').waitFor()
    await phone.context().close()
  },
)

test('on a phone, a node’s actions leave the logs in view, and a tab opens above the footer', async () => {
  const viewport = { width: 360, height: 640 }
  const phone = await site.open(elected, {
    viewport,
    hasTouch: true,
    isMobile: true,
    reducedMotion: 'reduce',
  })
  await phone.evaluate(() => document.fonts.ready)

  await phone.getByRole('tab', { name: 'Events' }).tap()
  const panel = (await phone.getByRole('tabpanel').boundingBox())!
  expect(panel.y + panel.height).toBeLessThanOrEqual((await phone.locator('#controls').boundingBox())!.y + 1)

  // n4 is the leader. A follower such as n2 has the most actions.
  for (const node of [4, 2]) {
    const box = (await phone.locator(`.node[data-node="${node}"] .body`).boundingBox())!
    await phone.touchscreen.tap(box.x + box.width / 2, box.y + box.height / 2)
    await phone.locator(`.node.selected[data-node="${node}"]`).waitFor()
    await advance(phone, 0)

    expect(await phone.locator('#main').evaluate((main) => main.scrollTop)).toBe(0)
    const last = (await phone.locator('#panel-0 .actions button').last().boundingBox())!
    expect(last.y + last.height).toBeLessThanOrEqual((await phone.locator('#controls').boundingBox())!.y)
  }

  // The switch that appears when the leader is cut off has no room unless the page scrolls.
  await phone.locator('.node[data-node="4"] .body').tap({ force: true })
  await phone.locator('#side h2', { hasText: 'n4' }).waitFor()
  await phone.getByRole('button', { name: 'Cut off' }).tap()
  await expect.poll(() => isUncovered(phone.locator('#step-down label'))).toBe(true)
  await phone.context().close()
})

test('on a very small phone, no role covers a name, and the panel shows that it scrolls', async () => {
  await page.setViewportSize({ width: 320, height: 568 })
  onTestFinished(() => page.setViewportSize({ width: 1440, height: 900 }))
  await actOn(2, 'Cut off')
  await actOn(3, 'Cut off')
  await advance(page, 0)
  const coveredNames = await page.locator('.node').evaluateAll(
    (nodes) =>
      nodes.filter((node) => {
        const name = node.querySelector('.name')!.getBoundingClientRect()
        // The top third of a line of text is above its lowercase letters.
        return node.querySelector('.role')!.getBoundingClientRect().bottom > name.top + name.height / 3
      }).length,
  )
  expect(coveredNames).toBe(0)

  await page.locator('#side.has-more').waitFor()
  for (const area of ['#main', '#panel-0'])
    await page.locator(area).evaluate((box) => box.scrollTo(0, 10_000))
  await page.locator('#side:not(.has-more)').waitFor()
})

test('rewinds on the timeline, shares the run, and discards the future after an action', async () => {
  await submit('x=1')
  const logs = await readLogs(page)
  await click('Share this run')
  const link = await page.getByRole('textbox', { name: 'Link' }).inputValue()
  await click('Close')
  await page.locator('#timeline').fill('1000000')
  await expect.poll(() => texts('.clock')).toEqual(['1.000 s'])
  await actOn(1, 'Pause')
  await advance(page, 1000)
  expect((await readLogs(page)).join()).not.toContain('x=1')
  expect(await page.locator('.node[data-node="1"] .queue rect').count()).toBeGreaterThan(1)
  await navigate(page, link.slice(link.indexOf('#')))
  expect(await readLogs(page)).toEqual(logs)
})

test('opens a rewound run with its future, which an action discards', async () => {
  await navigate(page, runLink({}, [{ at: 2_000_000, action: { kind: 'crash', node: 1 } }], 1_100_000))
  expect(await texts('.timeline .crash')).toHaveLength(1)
  await submit('x=1')
  expect(await texts('.timeline .crash')).toHaveLength(0)
})

test('works with the keyboard', async () => {
  await page.locator('.node[data-node="1"]').press('Enter')
  await page.getByRole('button', { name: 'Start election' }).press('Enter')
  await page.locator('.node[data-node="1"]').press('.')
  await expect
    .poll(() => texts('#caption'))
    .toEqual([expect.stringMatching(/ignores the vote request from n1/)])
  await page.locator('#timeline').press('Space')
  await expect.poll(() => page.locator('#play').getAttribute('aria-label')).toBe('Pause')
})

describe('a refusal changes nothing, and appears above its control', () => {
  const readState = (): Promise<string> =>
    page.evaluate(`{
      const { source, player, selected } = visualizer
      const inputs = [...document.querySelectorAll('#controls input')].map(({ value }) => value)
      JSON.stringify([source.recording.script, source.trace.records.length, source.endTime, player, selected, inputs])
    }`)

  async function expectRefusal(control: Locator, text: string, use = () => control.click()): Promise<void> {
    await advance(page, 0)
    const before = await readState()
    await use()
    expect(await readRefusal(control)).toContain(text)
    expect(await readState()).toBe(before)
  }

  test('for a membership change while another is in progress', async () => {
    await openTab('Inspect')
    await click('Add node')
    for (const name of ['Add node', 'Remove'])
      await expectRefusal(button(name), 'another change is in progress')
    expect(await page.locator('.node').count()).toBe(6)
  })

  test('for a request in the past, when there was no leader', async () => {
    await submit('x=1')
    await actOn(4, 'Crash')
    await advance(page, 2500)
    await page.locator('#timeline').fill('1500000')
    await page.locator('#command').fill('x=2')

    await expectRefusal(button('Read'), 'there is no leader')
    await expectRefusal(button('Submit'), 'there is no leader', () => page.locator('#command').press('Enter'))
    expect(await texts('#client li')).toEqual(['set x=1 OK', 'set x=2 refused'])

    await page.locator('#command').fill('hello')
    await expect.poll(() => texts('#refusal, #client li')).toEqual(['set x=1 OK', ''])
    await expectRefusal(page.locator('#command'), 'Enter a key and a value', () => click('Submit'))
  })

  test('for a command in the past, during a leadership transfer', async () => {
    await actOn(2, 'Cut off')
    await click('Make leader')
    await advance(page, 1500)
    await actOn(3, 'Crash')
    await page.locator('#timeline').fill('1200000')
    await page.locator('.node[data-node="4"]').click()

    await page.locator('#command').fill('x=1')
    await expectRefusal(button('Submit'), 'a leadership transfer is in progress')
  })

  test('for the next event of an idle cluster', async () => {
    await advance(page, 500)
    await expectRefusal(button('Next event'), 'nothing notable', () =>
      page.locator('.node').first().press('.'),
    )
  })

  test('after the run has ended', async () => {
    await navigate(page, runLink({ faultPhaseMs: 1000, disabledRules: ['one-vote'] }, twoCandidates, null))
    const reason = 'the run has ended'
    await expectRefusal(button('Crash'), reason)
    await expectRefusal(page.locator('#delay'), reason, () => page.getByLabel('Message delay').fill('200'))
    await expectRefusal(button('Play'), reason, () => page.locator('.node').first().press('Space'))
  })
})

describe('a failing run', () => {
  test('results from switching off a rule', async () => {
    await navigate(page, runLink({}, twoCandidates, 10_000))
    await openTab('Safety')
    const control = page.getByRole('switch', { name: 'votes once' })
    await control.click()
    await advance(page, 500)
    await expect.poll(() => texts('.properties [data-state="violated"] b')).toEqual(['✗ One leader per term'])

    await control.click()
    expect(await readRefusal(control)).toContain('the run has ended')
    expect(await control.isChecked()).toBe(false)
  })

  test('opens at its violation, or reports that it no longer fails', async () => {
    await navigate(page, runLink({ faultPhaseMs: 1000, disabledRules: ['one-vote'] }, twoCandidates, null))
    expect(await texts('#caption')).toEqual([expect.stringContaining('ElectionSafety')])
    expect(await page.locator('#notice').isVisible()).toBe(false)
    await navigate(page, runLink({ faultPhaseMs: 1000 }, twoCandidates, null))
    expect(await page.locator('#notice').innerText()).toMatch(/failure no longer reproduces/)
  })
})

test.each([
  ['#1.AAAA', /damaged/],
  ['#lesson=cooking', /no lesson "cooking"/],
  ['#lesson=pre-vote&step=9', /has steps 1 to 5/],
  ['#live=', /List the node addresses/],
  ['#seed=-1', /seed must be an integer/],
  ['#%E0%A4%A', /link is damaged/],
  [`#${toFragment(deflateRawSync('{"seed":7,"base":"faultFree","at":9e12}'))}`, /too long to load/],
])('shows a notice for %s', async (hash, expected) => {
  await page.evaluate(`location.hash = '${hash}'`)
  await expect.poll(() => page.locator('#notice').innerText(), { timeout: 30_000 }).toMatch(expected)
  expect(await page.locator('.node').count()).toBe(5)
})

describe.each(['light', 'dark'] as const)('in the %s theme', (colorScheme) => {
  test.each(['Inspect', 'Events', 'Dashboard', 'Safety'])(
    'the %s tab has no serious axe violations',
    async (tab) => {
      await page.emulateMedia({ colorScheme })
      await page.evaluate(`{
      visualizer.act({ kind: 'partition', nodes: [2] }, document.body)
      visualizer.act({ kind: 'submit', node: 'leader', key: 'x', value: '1' }, document.body)
    }`)
      await advance(page, 300)
      await openTab(tab)
      // This shows a refusal, which has colors of its own.
      await page.evaluate(`visualizer.act({ kind: 'restart', node: 1 }, document.getElementById('read'))`)
      expect(await violations(page, tab === 'Inspect' ? 'html' : '#side')).toEqual([])
    },
  )
})

/** Lists the elements of the stage and the header that overlap or leave the screen. */
function findOverlaps(): string[] {
  document.getElementById('main')!.scrollTo(0, 0)
  const parts = [
    ...document.querySelectorAll('.node .body, .role, .value, #client, .wall, #tools, #bar nav > *'),
  ]
  return parts.flatMap((part, index) => {
    const a = part.getBoundingClientRect()
    const overlapped = parts.slice(index + 1).filter((other) => {
      const b = other.getBoundingClientRect()
      const isSameNode = part.parentElement === other.parentElement && part.closest('.node') !== null
      return (
        !isSameNode &&
        a.left < b.right - 1 &&
        b.left < a.right - 1 &&
        a.top < b.bottom - 1 &&
        b.top < a.bottom - 1
      )
    })
    return a.left < 0 || a.right > innerWidth || overlapped.length > 0 ? part.outerHTML.slice(0, 60) : []
  })
}

test.each([
  [320, 640],
  [390, 664],
  [1024, 700],
  [1440, 900],
])('fits the nodes and reveals their actions on a screen of %i by %i', async (width, height) => {
  await page.setViewportSize({ width, height })
  const write = {
    at: 1_300_000,
    action: { kind: 'submit', node: 'leader', key: 'color', value: 'maroon' },
  } as const
  const partition = { at: 1_600_000, action: { kind: 'partition', nodes: [1, 3] } } as const
  for (const link of [
    runLink({ voters: 9 }, [write], 1_610_000),
    runLink({}, [write, partition], 1_610_000),
  ]) {
    await navigate(page, link)
    expect(await page.evaluate(findOverlaps)).toEqual([])
    expect(await page.evaluate(findClippedLabels)).toEqual([])
  }
  await page.locator('.node[data-node="2"]').click()
  // The button has no box if it is replaced by a render during the measurement.
  const bottomOfButton = async (): Promise<number> => {
    const box = await page.getByRole('button', { name: 'Crash' }).boundingBox()
    return box === null ? Infinity : box.y + box.height
  }
  await expect.poll(bottomOfButton).toBeLessThanOrEqual((await page.locator('#controls').boundingBox())!.y)
})

test.each([
  [390, 750],
  [1366, 768],
])('keeps labels and log cells readable in a busy cluster on a screen of %i by %i', async (width, height) => {
  await page.setViewportSize({ width, height })
  const changes = [{ type: 'AddLearnerNode', nodeId: 7 }] as const
  const script: ScheduledAction[] = [
    { at: 1_300_000, action: { kind: 'change', transition: 'auto', changes } },
    { at: 1_400_000, action: { kind: 'submit', node: 'leader', key: 'color', value: 'maroon' } },
    { at: 1_700_000, action: { kind: 'transfer', to: 1 } },
  ]
  await navigate(page, runLink({ voters: 6 }, script, 1_300_000))

  // With reduced motion, every label would stay in the middle of its arrow.
  await page.emulateMedia({ reducedMotion: 'no-preference' })
  const faults = await page.evaluate(`Array.from({ length: 80 }, () => {
    visualizer.seek(visualizer.player.t + 7000)
    visualizer.draw(performance.now())
    return (${String(findStageFaults)})()
  }).flat()`)
  await page.emulateMedia({ reducedMotion: 'reduce' })

  expect(faults).toEqual([])
  expect((await readLogs(page)).join()).toContain('learner n7')
})

test.each([
  [360, 640],
  [1366, 768],
])('keeps labels off the warning of a lost majority on a screen of %i by %i', async (width, height) => {
  await page.setViewportSize({ width, height })
  for (const node of [1, 2, 3]) await actOn(node, 'Crash')
  await advance(page, 100)
  expect(await page.evaluate(findStageFaults)).toEqual([])
  expect(await texts('#backdrop .note')).toEqual(['No majority', '2 of 5 voters available'])
})

test.each([
  [320, 480, 'pre-cand.'],
  [1366, 768, 'pre-candidate'],
])('keeps the roles of pre-candidates apart on a screen of %i by %i', async (width, height, role) => {
  await page.setViewportSize({ width, height })
  const raft = { ...faultFreeConfig(7).raft, preVote: true }
  const script = [1, 2, 3].map((node) => ({ at: 1, action: { kind: 'pause', node } }) as const)
  await navigate(page, runLink({ raft }, script, 3_000_000))
  expect(await page.evaluate(findStageFaults)).toEqual([])
  // The order of the nodes in the document depends on the runs that the page has shown before.
  expect((await texts('.node .role')).toSorted()).toEqual(['paused', 'paused', 'paused', role, role])
})

/**
 * Plays 300 frames of 2 ms. Returns the text of each message, and its shape in every frame of its flight. It
 * runs in the page.
 */
function recordShapes(): { text: string; shapes: string[] }[] {
  const { visualizer } = globalThis as unknown as {
    visualizer: { player: { t: number }; seek(t: number): void; draw(now: number): void }
  }
  const shapes = new Map<Element, string[]>()
  for (let frame = 0; frame < 300; frame++) {
    visualizer.seek(visualizer.player.t + 2000)
    visualizer.draw(performance.now())
    for (const message of document.querySelectorAll('.message[data-shape]'))
      shapes.set(message, [...(shapes.get(message) ?? []), message.getAttribute('data-shape')!])
  }
  return [...shapes].map(([message, list]) => ({ text: message.textContent, shapes: list }))
}

describe.each([
  [390, 750],
  [1366, 768],
])('on a screen of %i by %i', (width, height) => {
  beforeAll(() => page.setViewportSize({ width, height }))

  test.each([3, 5, 9])('a label changes at most once in a flight between %i nodes', async (voters) => {
    const script: ScheduledAction[] = [
      { at: 1, action: { kind: 'campaign', node: 1 } },
      { at: 300_000, action: { kind: 'submit', node: 'leader', key: 'color', value: 'maroon' } },
    ]
    await navigate(page, runLink({ voters }, script, 0))

    // With reduced motion, every label would stay in the middle of its arrow.
    await page.emulateMedia({ reducedMotion: 'no-preference' })
    const flights = await page.evaluate(recordShapes)
    await page.emulateMedia({ reducedMotion: 'reduce' })

    const changes = (shapes: string[]): number =>
      shapes.slice(1).filter((shape, i) => shape !== shapes[i]).length
    expect(flights.filter(({ shapes }) => changes(shapes) > 1)).toEqual([])

    // Drawing only dots would satisfy the rule above.
    const requests = flights.filter(({ text }) => text === 'vote for me?')
    expect(requests).toHaveLength(voters - 1)
    const readable = requests.filter(({ shapes }) => shapes.every((shape) => shape === 'label'))
    expect(readable.length).toBeGreaterThanOrEqual(Math.min(requests.length, 4))
  })

  test('the ballot and the value of a bottom node do not cover the caption', async () => {
    const script: ScheduledAction[] = [
      { at: 1, action: { kind: 'campaign', node: 1 } },
      { at: 300_000, action: { kind: 'submit', node: 'leader', key: 'x', value: '2' } },
      { at: 700_000, action: { kind: 'partition', nodes: [1, 2] } },
      { at: 800_000, action: { kind: 'campaign', node: 4 } },
    ]
    await navigate(page, runLink({ voters: 6 }, script, 830_000))
    expect(await page.evaluate(findStageFaults)).toEqual([])
    expect(await texts('.node[data-node="4"] :is(.ballot, .value)')).toEqual(['1 vote', 'x=2'])
    expect(await page.locator('#caption').innerText()).toContain('n4')
  })
})

test('keeps the compressed page under 175 kB', () => {
  const files = readdirSync(site.folder, { recursive: true, withFileTypes: true }).filter((file) =>
    file.isFile(),
  )
  const sizes = files.map(({ parentPath, name }) => gzipSync(readFileSync(join(parentPath, name))).length)
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(175_000)
})
