/** Follows the operations guide with the packed `quorate` executable, against processes of the counter in the guide to machines. */

import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

export async function checkCommand(project: string): Promise<void> {
  const cwd = join(project, 'operations')
  const installed = (path: string): string =>
    readFileSync(join(project, 'node_modules/quorate', path), 'utf8')
  mkdirSync(cwd)
  writeFileSync(
    join(cwd, 'counter.mjs'),
    /^\/\/ counter\.mjs\n[^]*?(?=^```)/m.exec(installed('docs/guide/machines.md'))?.[0] ?? '',
  )

  const members = new Map<number, ChildProcess>()
  const start = (...numbers: number[]): void => {
    for (const n of numbers)
      members.set(n, spawn(process.execPath, ['counter.mjs', String(n)], { cwd, stdio: 'ignore' }))
  }
  const kill = async (...numbers: number[]): Promise<void> => {
    const running = numbers.flatMap((n) => members.get(n) ?? []).filter((member) => member.kill('SIGKILL'))
    await Promise.all(running.map((member) => once(member, 'exit')))
  }
  /** Returns the exit code, followed by the output on one line. */
  const shell = (line: string): Promise<string> =>
    new Promise((resolve) => {
      const env = { ...process.env, PATH: `${join(project, 'node_modules/.bin')}:${process.env['PATH']}` }
      execFile('sh', ['-c', line], { cwd, env }, (error, stdout, stderr) =>
        resolve(`${error?.code ?? 0} ${stdout}${stderr}`.replaceAll(/\s+/g, ' ')),
      )
    })
  const until = async (line: string, expected: RegExp): Promise<void> => {
    const deadline = performance.now() + 60_000
    for (;;) {
      const output = await shell(line)
      if (expected.test(output)) return
      assert.ok(performance.now() < deadline, `\`${line}\` printed: ${output}`)
      await sleep(500)
    }
  }
  const count = async (method: 'GET' | 'POST'): Promise<number> =>
    Number(await (await fetch('http://127.0.0.1:8100', { method })).text())

  try {
    const { version } = JSON.parse(installed('package.json')) as { version: string }
    assert.equal(await shell('quorate --version'), `0 ${version} `)
    start(0, 1, 2)
    await until('quorate status', /^0 HEALTHY/)

    await kill(2)
    await until('quorate status', /^1 DEGRADED.*`quorate member remove app-2`/)
    start(3)
    await until('quorate member list', /app-3/)
    assert.match(await shell('quorate member remove app-2 --yes'), /^0 Removed app-2/)
    await until('quorate status', /^0 HEALTHY.* failure of 1 voter/)
    assert.match(await shell('quorate transfer-leader app-3'), /^0 app-3 is the leader/)

    const before = await count('POST')
    const saved = shell('quorate backup app.backup')
    while (typeof (await Promise.race([saved, count('POST')])) === 'number');
    assert.match(await saved, /^0 Saved and verified/)
    assert.match(await shell('quorate inspect app.backup'), /^0 INTACT/)
    // A file size limit stands in for a full disk.
    assert.match(
      await shell('ulimit -f 0; quorate backup full.backup'),
      /^1 quorate: Cannot save the backup to full.backup: /,
    )
    assert.deepEqual(
      readdirSync(cwd).filter((name) => name.includes('backup')),
      ['app.backup'],
    )
    const total = await count('GET')

    await kill(1, 3)
    await until('quorate status', /^1 UNAVAILABLE.*The quorum is lost.*quorate recover/)
    await kill(0)
    assert.match(await shell('quorate inspect data/app-0'), /^0 .*last entry: term \d+, index \d+ .*INTACT/)
    assert.match(await shell('quorate recover data/app-0 --yes'), /^0 Recovered app-0.*will be lost/)
    rmSync(join(cwd, 'data/app-1'), { recursive: true })
    start(0)
    await until('quorate health', /^0 /)
    start(1)
    await until('quorate status', /^1 DEGRADED.*app-1 learner 1 ready.*only 1 of its 3 voters/)
    assert.equal(await count('GET'), total)

    await kill(0, 1)
    rmSync(join(cwd, 'data'), { recursive: true })
    assert.match(await shell('quorate restore app.backup data/app-0 --name app-0 --yes'), /^0 Restored/)
    start(0)
    await until('quorate health', /^0 /)
    const restored = await count('GET')
    assert.ok(restored >= before && restored <= total, `restored ${restored}, outside ${before} to ${total}`)
  } finally {
    await kill(...members.keys())
  }
}
