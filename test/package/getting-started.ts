/** Runs the program from the getting-started guide as real processes, in a project that has installed the tarball. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, onTestFinished, vi } from 'vitest'
import { freePorts } from '../support/tcp-network.ts'
import { run } from './install.ts'

export async function runGettingStarted(folder: string, source: string): Promise<void> {
  const ports = await freePorts(8)
  // The guide's ports may be in use, and its election timeout would make the test slow.
  const program = source
    .replace('7000 + n', `${JSON.stringify(ports)}[n]`)
    .replace('8000 + n', `${JSON.stringify(ports)}[4 + n]`)
    .replaceAll(/:700(\d)/g, (_, n: string) => `:${ports[Number(n)]}`)
    .replace('stateMachine:', 'electionTimeoutMs: 300, stateMachine:')
  writeFileSync(join(folder, 'counter.mjs'), transformSync(program, { loader: 'ts' }).code)

  const processes = new Map<number, ChildProcess>()
  const kill = async (n: number): Promise<void> => {
    const child = processes.get(n)
    processes.delete(n)
    if (child?.kill('SIGKILL') === true) await once(child, 'exit')
  }
  onTestFinished(async () => void (await Promise.all([0, 1, 2, 3].map(kill))))
  const start = (n: number): void => {
    processes.set(n, spawn(process.execPath, ['counter.mjs', String(n)], { cwd: folder, stdio: 'ignore' }))
  }
  const url = (n: number): string => `http://127.0.0.1:${ports[4 + n]}`
  const expectCount = (n: number, count: number): Promise<void> =>
    vi.waitFor(async () => expect(await (await fetch(url(n))).text()).toBe(`${count}\n`), { timeout: 30_000 })
  const increment = async (n: number): Promise<string> => (await fetch(url(n), { method: 'POST' })).text()

  for (const n of [0, 1, 2]) start(n)
  for (const n of [0, 1, 2]) await expectCount(n, 0)
  for (const n of [0, 1, 2]) {
    await kill(n)
    expect(await increment((n + 1) % 3)).toBe(`${n + 1}\n`)
    start(n)
    await expectCount(n, n + 1)
  }

  start(3)
  await expectCount(3, 3)
  writeFileSync(
    join(folder, 'app.backup'),
    new Uint8Array(await (await fetch(`${url(3)}/backup`)).arrayBuffer()),
  )
  await increment(3)

  await Promise.all([0, 1, 2, 3].map(kill))
  rmSync(join(folder, 'data'), { recursive: true })
  const restore = `import { createReadStream } from 'node:fs'
    import { restoreBackup } from 'quorate/node'
    await restoreBackup({ name: 'app-0', directory: 'data/app-0', backup: createReadStream('app.backup') })`
  expect(run(process.execPath, ['--input-type=module', '--eval', restore], folder)).toBe('')
  start(0)
  await expectCount(0, 3)
  for (const n of [1, 2]) start(n)
  for (const n of [1, 2]) await expectCount(n, 3)
  expect(await increment(2)).toBe('4\n')
}
