/** Advice that contains a key or the name of a job, pasted into a real shell. */

import { readdirSync } from 'node:fs'
import { type MachineNode, map, scheduler } from 'quorate-raft/machines'
import { expect, test, vi } from 'vitest'
import { execFileSync } from '../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { Member } from '../node/nodes.ts'
import { quorate } from '../support/command.ts'

const machines = { values: map<string>(), jobs: scheduler() }
const waiting = { timeout: 60_000, interval: 50 }

const printedNames = [
  'report',
  'daily  report',
  'a$(touch x)',
  'a;>x',
  'https://a/?b=1&c=2',
  'a"b $HOME',
  '~',
  '#*',
  'été',
]
const omittedNames = ['--json', "a'$(touch x)'", 'a\\', 'a`touch x`', 'a\ntouch x', 'a\uD83D']

async function open() {
  const member = await Member.create('a')
  const node = await member.open({ stateMachine: undefined, machines } as never)
  const run = (...args: string[]) => quorate(...args, '--endpoints', member.address, '--timeout', '30')
  return { run, ...(node as unknown as MachineNode<typeof machines>).machines }
}

/** Returns the arguments that a shell makes of `line`. Fails if the shell creates a file. */
function paste(line: string): string[] {
  const cwd = temporaryDirectory()
  const output = execFileSync('sh', ['-c', `printf '%s\\0' ${line}`], { cwd, encoding: 'utf8' })
  expect(readdirSync(cwd)).toEqual([])
  return output.split('\0').slice(0, -1)
}

test('the advice of `machine rows` leads to the next page', async () => {
  const { values, run } = await open()
  const list = ['machine', 'rows', 'values', 'state.values', '--limit', '1']
  const lastKey = '\uFFFD'
  await values.set(lastKey, 'second page')

  for (const key of ['', ...printedNames, ...omittedNames]) {
    await values.set(key, 'first page')
    const advice = /There are more rows\. (.*)\n$/.exec((await run(...list)).out)?.[1] ?? ''
    const { next } = JSON.parse((await run(...list, '--json')).out) as { next: string }

    const isOmitted = omittedNames.includes(key)
    expect(advice).toMatch(isOmitted ? /`--after=` is `next` in the output of `--json`/ : /^Continue with /)
    const args = isOmitted ? [`--after=${next}`] : paste(advice.replace('Continue with ', ''))
    expect(args.join('=')).toBe(`--after=${key}`)
    expect((await run(...list, ...args)).out).toContain('second page')
    await values.delete(key)
  }
})

test('the advice of `status` acts on the failed job, or has a placeholder', async () => {
  const { jobs, run } = await open()

  for (const name of [...printedNames, ...omittedNames]) {
    const cancel = jobs.schedule(name, { everyMs: 3e10, maxAttempts: 1 }, () =>
      Promise.reject(new Error('no')),
    )
    await vi.waitFor(() => jobs.trigger(name), waiting)
    await vi.waitFor(async () => expect(await jobs.list()).toMatchObject([{ problem: 'failed' }]), waiting)
    cancel()

    const commands = Array.from((await run('status')).out.matchAll(/`quorate-raft (job .*?)`/g), (match) =>
      paste(match[1]!),
    )
    const argument = omittedNames.includes(name) ? 'NAME' : name
    expect(commands).toEqual([
      ['job', 'trigger', argument],
      ['job', 'remove', argument],
    ])

    if (argument === name) await run(...commands[1]!, '--yes')
    else await jobs.remove(name)
    expect(await jobs.list()).toEqual([])
  }
})
