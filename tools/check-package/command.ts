/**
 * Follows the operations guide with the packed `quorate-raft` executable, against processes of the counter in
 * the guide to machines.
 */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { guidePorts } from '../support/ports.ts'
import { NodeProcesses, TestProcess } from '../support/processes.ts'
import { until } from './until.ts'

export async function checkCommand(project: string): Promise<void> {
  const cwd = join(project, 'operations')
  const installed = (path: string): string =>
    readFileSync(join(project, 'node_modules/quorate-raft', path), 'utf8')
  mkdirSync(cwd)
  const ports = await guidePorts()
  const program = /^\/\/ counter\.mjs\n[^]*?(?=^```)/m.exec(installed('docs/guide/machines.md'))?.[0] ?? ''
  writeFileSync(join(cwd, 'counter.mjs'), ports.substitute(program))

  const members = new NodeProcesses((n) => new TestProcess(['counter.mjs', String(n)], { cwd }))
  /** Returns the exit code, followed by the output on one line. */
  const shell = (line: string): Promise<string> =>
    new Promise((resolve) => {
      const env = {
        ...process.env,
        PATH: `${join(project, 'node_modules/.bin')}:${process.env['PATH']}`,
        QUORATE_ENDPOINTS: `127.0.0.1:${ports.raft(0)}`,
      }
      execFile('sh', ['-c', line], { cwd, env }, (error, stdout, stderr) =>
        resolve(`${error?.code ?? 0} ${stdout}${stderr}`.replaceAll(/\s+/g, ' ')),
      )
    })
  const prints = (line: string, expected: RegExp): Promise<void> => until(expected, () => shell(line))
  const count = async (method: 'GET' | 'POST'): Promise<number> =>
    Number(await (await fetch(`http://127.0.0.1:${ports.http(0)}`, { method })).text())

  try {
    const { version } = JSON.parse(installed('package.json')) as { version: string }
    assert.equal(await shell('quorate-raft --version'), `0 ${version} `)
    members.start(0, 1, 2)
    await prints('quorate-raft status', /^0 HEALTHY/)

    await members.kill(2)
    await prints('quorate-raft status', /^1 DEGRADED.*`quorate-raft member remove app-2`/)
    members.start(3)
    await prints('quorate-raft member list', /app-3/)
    assert.match(await shell('quorate-raft member remove app-2 --yes'), /^0 Removed app-2/)
    await prints('quorate-raft status', /^0 HEALTHY.* failure of 1 voter/)
    assert.match(await shell('quorate-raft transfer-leader app-3'), /^0 app-3 is the leader/)

    const before = await count('POST')
    const saved = shell('quorate-raft backup app.backup')
    while (typeof (await Promise.race([saved, count('POST')])) === 'number');
    assert.match(await saved, /^0 Saved and verified/)
    assert.match(await shell('quorate-raft inspect app.backup'), /^0 INTACT/)
    // A file size limit stands in for a full disk.
    assert.match(
      await shell('ulimit -f 0; quorate-raft backup full.backup'),
      /^1 quorate-raft: Cannot save the backup to full.backup: /,
    )
    assert.deepEqual(
      readdirSync(cwd).filter((name) => name.includes('backup')),
      ['app.backup'],
    )
    const total = await count('GET')

    await members.kill(1, 3)
    await prints('quorate-raft status', /^1 UNAVAILABLE.*The quorum is lost.*quorate-raft recover/)
    await members.kill(0)
    assert.match(
      await shell('quorate-raft inspect data/app-0'),
      /^0 .*last entry: term \d+, index \d+ .*INTACT/,
    )
    assert.match(await shell('quorate-raft recover data/app-0 --yes'), /^0 Recovered app-0.*will be lost/)
    rmSync(join(cwd, 'data/app-1'), { recursive: true })
    members.start(0)
    await prints('quorate-raft health', /^0 /)
    members.start(1)
    await prints('quorate-raft status', /^1 DEGRADED.*app-1 learner 1 ready.*only 1 of its 3 voters/)
    assert.equal(await count('GET'), total)

    await members.kill(0, 1)
    rmSync(join(cwd, 'data'), { recursive: true })
    assert.match(await shell('quorate-raft restore app.backup data/app-0 --name app-0 --yes'), /^0 Restored/)
    members.start(0)
    await prints('quorate-raft health', /^0 /)
    const restored = await count('GET')
    assert.ok(restored >= before && restored <= total, `restored ${restored}, outside ${before} to ${total}`)
  } finally {
    await members.killAll()
  }
}
