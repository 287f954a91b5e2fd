import { expect, test } from 'vitest'
import { type Member, pollOptions, Service } from '../../test/service.ts'

test('misses none of 20 slots while leaders are killed and paused', async () => {
  const { members } = await Service.start('examples/cron/main.ts', { hasHttp: false })
  const numbers = ({ lines }: Member, pattern: RegExp): number[] =>
    lines.flatMap((line) => pattern.exec(line)?.[1] ?? []).map(Number)
  const slots = () =>
    [...new Set(members.flatMap((member) => numbers(member, /^slot (\d+)/)))].sort((a, b) => a - b)
  const lastTerm = (member: Member) =>
    Math.max(0, ...numbers(member, /this node is the leader of term (\d+)/))

  await expect.poll(() => slots().length, pollOptions).toBeGreaterThan(0)
  for (let faults = 0; faults < 2 || slots().length < 20; faults++) {
    const leader = members.toSorted((a, b) => lastTerm(b) - lastTerm(a))[0] as Member
    const term = lastTerm(leader)
    const isKill = faults % 2 === 0
    if (isKill) await leader.kill()
    else leader.process.pause()
    await expect.poll(() => Math.max(...members.map(lastTerm)), pollOptions).toBeGreaterThan(term)
    if (isKill) await leader.start()
    else leader.process.resume()
    // The former leader has caught up once it reports new slots.
    const latest = Math.max(...slots())
    await expect
      .poll(() => Math.max(...numbers(leader, /^slot (\d+)/)), pollOptions)
      .toBeGreaterThan(latest + 2000)
  }
  const ran = slots()
  expect(ran).toEqual(ran.map((_, i) => (ran[0] as number) + 1000 * i))
})
