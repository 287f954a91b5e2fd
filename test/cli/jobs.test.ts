/** The commands for jobs, and their reports in the status, against members on real sockets. */

import { connect } from 'quorate-raft/client'
import { type MachineNode, scheduler } from 'quorate-raft/machines'
import { expect, onTestFinished, test, vi } from 'vitest'
import { systemClock } from '../../src/common/time/clock.ts'
import { aborted } from '../machines/cluster.ts'
import { Member } from '../node/nodes.ts'
import { quorate } from '../support/command.ts'

const machines = { jobs: scheduler() }
const yearly = { everyMs: 365 * 86_400_000, maxAttempts: 1 }
const waiting = { timeout: 60_000, interval: 50 }

async function open() {
  const member = await Member.create('a')
  const time = { offsetMs: 0 }
  const clock = { ...systemClock, wallTime: () => Date.now() + time.offsetMs }
  const instance = await member.open({ stateMachine: undefined, machines, clock } as never)
  const run = (line: string) => quorate(...line.split(' '), '--endpoints', member.address, '--timeout', '30')
  /** Waits until the output of a command, without its line breaks, contains all the texts. */
  const expectOutput = (line: string, ...texts: string[]) =>
    vi.waitFor(async () => {
      const out = (await run(line)).out.replaceAll(/\s+/g, ' ')
      for (const text of texts) expect(out).toContain(text)
    }, waiting)
  return {
    address: member.address,
    time,
    run,
    expectOutput,
    ...(instance as unknown as MachineNode<typeof machines>).machines,
  }
}

test('lists, pauses, triggers, resumes and removes a job', async () => {
  const { jobs, run, expectOutput } = await open()
  expect((await run('job list')).out).toBe('There are no jobs.\n')
  let finish = (): void => {}
  jobs.schedule('report', yearly, () => new Promise<void>((resolve) => (finish = resolve)))
  await expectOutput('job list', 'report every 31536000000 ms idle')
  expect((await run('job pause report')).out).toBe('The job report has been paused.\n')
  await run('job trigger report')
  await expectOutput('job show report', 'report: paused', 'attempt 1 is running on a')
  finish()
  await run('job resume report')
  await expectOutput('job show report', 'report: idle', 'completed')
  expect(JSON.parse((await run('job list --json')).out)).toMatchObject([
    { machine: 'jobs', name: 'report', completed: 1 },
  ])
  expect((await run('job remove report')).code).not.toBe(0)
  expect(await jobs.list()).toHaveLength(1)
  await run('job remove report --yes')
  for (const verb of ['show', 'pause'])
    expect(await run(`job ${verb} report`)).toMatchObject({
      code: 1,
      error: expect.stringContaining('No job is named "report"') as string,
    })
})

test('names the member of a hung run, and aborts the run when the job is removed', async () => {
  const { jobs, run, expectOutput } = await open()
  const signals: AbortSignal[] = []
  jobs.schedule('report', yearly, (attempt) => {
    signals.push(attempt.signal)
    return aborted(attempt)
  })
  await expectOutput('job trigger report', 'has been triggered')
  await expectOutput('job show report', 'attempt 1 is running on a')
  await vi.waitFor(() => expect(signals).toHaveLength(1), waiting)

  await run('job remove report --yes')
  await vi.waitFor(() => expect(signals[0]?.aborted).toBe(true), waiting)
})

test('the status names a failed job until it succeeds, and the member stays ready', async () => {
  const { jobs, run, expectOutput } = await open()
  let isBroken = true
  jobs.schedule('invoices', yearly, () => isBroken && Promise.reject(new Error('invalid recipient')))
  await expectOutput('job trigger invoices', 'has been triggered')
  await expectOutput(
    'status',
    'DEGRADED',
    'The job invoices has failed: invalid recipient',
    'Correct the cause, which is in the log of the member or client that ran the job.',
    'The next successful run clears this report; `quorate-raft job trigger invoices` starts one.',
    'Only if you have deleted the job from the code of all members and clients, run `quorate-raft job remove invoices`, which drops its due slots.',
  )
  expect((await run('health')).code).toBe(0)
  isBroken = false
  await run('job trigger invoices')
  await expectOutput('status', 'HEALTHY')
})

test('the first advice for the overdue job of a stopped client runs every due slot', async () => {
  const { address, jobs, time, expectOutput } = await open()
  const slots: number[] = []
  async function startClient() {
    const client = await connect({ endpoints: [address], machines, logger: false })
    onTestFinished(() => client.close())
    client.machines.jobs.schedule(
      'billing',
      { ...yearly, missed: 'all' },
      ({ slot }) => void slots.push(slot),
    )
    return client
  }
  const client = await startClient()
  await vi.waitFor(async () => expect(await jobs.list()).toHaveLength(1), waiting)
  await client.close()

  time.offsetMs = 3 * yearly.everyMs
  await expectOutput('status', 'is overdue. Next: Start the members or clients that schedule the job.')
  await startClient()
  await expectOutput('status', 'HEALTHY')
  await vi.waitFor(() => expect(new Set(slots).size).toBe(3), waiting)
})

test('the status names overdue jobs until they are removed', async () => {
  const { jobs, time, run, expectOutput } = await open()
  const names = Array.from({ length: 11 }, (_, i) => `old-${i}`)
  const cancels = names.map((name) => jobs.schedule(name, yearly, () => {}))
  await vi.waitFor(async () => expect(await jobs.list()).toHaveLength(11), waiting)
  for (const cancel of cancels) cancel()
  time.offsetMs = 2 * yearly.everyMs
  await expectOutput(
    'status',
    'The job old-0 is overdue.',
    '`quorate-raft job show old-0` shows whether a run is still in progress.',
    'Only if you have deleted the job from the code of all members and clients, run `quorate-raft job remove old-0`, which drops its due slots.',
    'More jobs have failed or are overdue. Next: Run `quorate-raft job list`.',
  )
  await expectOutput('job show old-0', 'Next slot')
  for (const name of names) await run(`job remove ${name} --yes`)
  expect((await run('status')).out).not.toContain('overdue')
})
