import { readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { type Member, pollOptions, Service } from '../../test/service.ts'

test('misses none of 20 slots while leaders are killed and paused', async () => {
  expect(readFileSync('examples/cron/main.ts', 'utf8').trimEnd().split('\n').length).toBeLessThanOrEqual(15)
  const { members } = await Service.start('examples/cron/main.ts', { hasHttp: false })
  const numbers = ({ lines }: Member, pattern: RegExp): number[] =>
    lines.flatMap((line) => pattern.exec(line)?.[1] ?? []).map(Number)
  const slots = () =>
    [...new Set(members.flatMap((member) => numbers(member, /^slot (\d+)/)))].sort((a, b) => a - b)
  const lastTerm = (member: Member) =>
    Math.max(0, ...numbers(member, /this node is the leader of term (\d+)/))

  await expect.poll(() => slots().length, pollOptions).toBeGreaterThan(0)
  let faults = 0
  for (; faults < 2 || slots().length < 20; faults++) {
    const leader = members.toSorted((a, b) => lastTerm(b) - lastTerm(a))[0] as Member
    if (faults % 2 === 0) await leader.kill().then(() => setTimeout(3000).then(() => leader.start()))
    else await leader.pause(4000)
    // The delay varies, so that some faults hit a run.
    await setTimeout(2000 + 137 * faults)
  }
  const ran = slots()
  expect(ran).toEqual(ran.map((_, i) => (ran[0] as number) + 1000 * i))
  expect(Math.max(...members.map(lastTerm))).toBeGreaterThan(faults / 2)
})
