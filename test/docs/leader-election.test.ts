/** Runs the programs of the guide to leader election and of `Election` as real processes. */

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { guidePorts } from '../../tools/support/ports.ts'
import type { TestProcess } from '../../tools/support/processes.ts'
import { cluster as processes, useProject } from './project.ts'
import { snippets } from './snippets.ts'

const ports = await guidePorts()
const project = useProject()

/** The shorter lease only saves time. No assertion depends on a leader keeping its lock. */
function programOf(role: string): string {
  const { code } = snippets.find(({ file }) => file.endsWith(`/leader-${role}.ts`))!
  return ports
    .substitute(code)
    .replace("'consumer')", "'consumer', {})")
    .replace("'consumer', {", '$& ttlMs: 3000,')
}

/** The first leader pauses itself, so that it calls `isLeader()` after the pause before any timer has run. */
const pauseFirstLeader = String.raw`
  import * as fs from 'node:fs'
  console.log('started')
  setInterval(() => {
    if (fs.existsSync('paused') || !election.isLeader()) return
    fs.writeFileSync('paused', '')
    fs.writeSync(1, 'pausing\n')
    process.kill(process.pid, 'SIGSTOP')
    fs.writeSync(1, 'after the pause: ' + election.isLeader() + '\n')
  }, 20).unref()
`

function lastToken({ stdout }: TestProcess): number {
  return Number([...stdout.matchAll(/working with token (\d+)\n/g)].at(-1)?.[1] ?? 0)
}

test.each(['member', 'client'])(
  'the program for a %s survives a pause and a kill, and exits on a signal',
  async (role) => {
    const directory = join(project, 'docs/guide')
    for (const name of ['data', 'paused']) rmSync(join(directory, name), { recursive: true, force: true })
    const names = ['a', 'b', 'c']
    if (role === 'client') {
      // These members elect a leader of their own, under another name.
      writeFileSync(join(directory, 'server.ts'), programOf('member').replace("'consumer'", "'other'"))
      const members = processes('server.ts', directory, names)
      members.start(0, 1, 2)
      await vi.waitFor(() => expect(members.all.some(lastToken)).toBe(true), 60_000)
    }
    const program = programOf(role).replace('await election.run(', `${pauseFirstLeader}\n$&`)
    writeFileSync(join(directory, `paused-${role}.ts`), program)
    const instances = processes(`paused-${role}.ts`, directory, names)
    instances.start(0, 1, 2)
    const find = (matches: (instance: TestProcess) => boolean): Promise<TestProcess> =>
      vi.waitUntil(() => instances.all.find(matches), 60_000)

    const paused = await find(({ stdout }) => stdout.includes('pausing'))
    const successor = await find((instance) => lastToken(instance) > lastToken(paused))
    paused.resume()
    await find(({ stdout }) => stdout.includes('after the pause'))
    expect(paused.stdout).toContain('after the pause: false')

    await successor.kill()
    await find((instance) => lastToken(instance) > lastToken(successor))

    for (const instance of instances.all.filter(({ wasKilled }) => !wasKilled)) {
      await vi.waitFor(() => expect(instance.stdout).toContain('started'), 60_000)
      expect(await instance.kill('SIGTERM')).toBe(0)
      expect(instance.stderr).not.toContain('has failed:')
    }
  },
)
