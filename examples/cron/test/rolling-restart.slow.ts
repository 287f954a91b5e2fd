import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { pollOptions, Service } from '../../test/service.ts'

test('ten rolling restarts under a job of three seconds repeat no run and miss no slot', async () => {
  // The example up to this comment opens the node, and ends inside its function `main`.
  const [setup] = readFileSync('examples/cron/main.ts', 'utf8').split('// One member')
  const source = `${setup}
    process.once('SIGTERM', () => node.stop())
    jobs.schedule('report', { everyMs: 3500 }, async ({ slot, signal }) => {
      console.log('began', String(slot))
      await (await import('node:timers/promises')).setTimeout(3000, null, { signal })
      console.log('ended', String(slot))
    })
    await jobs.list()
    console.log('joined')
  }
  await main()`
  const { members } = await Service.start('examples/cron/main.ts', { source, hasHttp: false })
  const slotsIn = (lines: readonly string[], word: string): number[] =>
    lines.filter((line) => line.startsWith(word)).map((line) => Number(line.split(' ')[1]))
  const slots = (word: string): number[] =>
    members.flatMap(({ lines }) => slotsIn(lines, word)).sort((a, b) => a - b)

  let stopsDuringRuns = 0
  for (let round = 0; round < 10; round++) {
    for (const member of members) {
      const count = (word: string): number => slotsIn(member.lines, word).length
      await expect.poll(() => count('joined'), pollOptions).toBe(round + 1)
      await expect.poll(() => slots('began').length, pollOptions).toBeGreaterThan(slots('ended').length)
      if (count('began') > count('ended')) stopsDuringRuns++
      expect(await member.kill('SIGTERM')).toBe(0)
      await member.start()
      await expect.poll(() => count('joined'), pollOptions).toBe(round + 2)
    }
  }
  const last = slots('began').at(-1) as number
  await expect.poll(() => slots('ended'), pollOptions).toContain(last)
  const began = slots('began').filter((slot) => slot <= last)
  console.log(`${began.length} runs; ${stopsDuringRuns} of 30 stops met a run on their member`)
  expect(stopsDuringRuns).toBeGreaterThan(2)
  expect(began).toEqual(began.map((_, i) => (began[0] as number) + 3500 * i))
  expect(slots('ended').filter((slot) => slot <= last)).toEqual(began)
})
