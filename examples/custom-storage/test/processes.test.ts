import { setTimeout } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import { execFileSync } from '../../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { type Member, pollOptions, Service } from '../../test/service.ts'

const main = 'examples/custom-storage/main.ts'

test('each run of the program prints the earlier commands and its own', () => {
  const args = ['--import', 'tsx', main, temporaryDirectory()]
  const run = () => execFileSync(process.execPath, args, { encoding: 'utf8' }).trim().split('\n')

  const first = run()
  expect(first).toEqual([expect.stringMatching(/^run at /)])
  expect(run()).toEqual([...first, expect.stringMatching(/^run at /)])
})

function leaderOf(members: readonly Member[]): Promise<Member> {
  return vi.waitUntil(async () => {
    const { body } = await members[0]!.request<{ leader: string | null }>('/leader')
    return members.find(({ name }) => name === body.leader)
  }, pollOptions)
}

test('three processes keep every acknowledged write through kills of the leader and of all nodes', async () => {
  const { members } = await Service.start(main, { source: "import './test/member-process.ts'" })
  const acknowledged: number[] = []
  const load = { isRunning: true, next: 0 }
  const clients = members.map(async (member) => {
    while (load.isRunning) {
      const value = load.next++
      const reply = await member.request('/values', { value }).catch(() => null)
      if (reply?.status === 200) acknowledged.push(value)
      else await setTimeout(20)
    }
  })
  async function awaitProgress(): Promise<void> {
    const target = acknowledged.length + 50
    await expect.poll(() => acknowledged.length, pollOptions).toBeGreaterThan(target)
  }

  try {
    for (let round = 0; round < 2; round++) {
      await awaitProgress()
      const leader = await leaderOf(members)
      await leader.kill()
      await awaitProgress()
      await leader.start()

      await awaitProgress()
      await Promise.all(members.map((member) => member.kill()))
      await Promise.all(members.map((member) => member.start()))
    }
    await awaitProgress()
  } finally {
    load.isRunning = false
    await Promise.all(clients)
  }

  for (const member of members) {
    const { status, body } = await member.request<number[]>('/values')
    expect(status).toBe(200)
    const stored = new Set(body)
    expect(acknowledged.filter((value) => !stored.has(value))).toEqual([])
    expect(body).toHaveLength(stored.size)
  }
})
