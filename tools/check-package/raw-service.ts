import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freeBasePort } from '../support/ports.ts'
import { TestProcess } from '../support/processes.ts'
import { repository } from './project.ts'
import { until } from './until.ts'

/** Follows the README of the example in the project at `folder`, on free ports. */
export async function checkRawService(folder: string): Promise<void> {
  const copy = join(folder, 'raw-service')
  cpSync(join(folder, 'node_modules/quorate-raft/examples/raw-service'), copy, { recursive: true })
  writeFileSync(join(copy, 'package.json'), JSON.stringify({ type: 'module' }))
  const base = await freeBasePort(4)
  for (const file of [join(copy, 'main.ts'), join(copy, 'cluster.ts')])
    writeFileSync(
      file,
      readFileSync(file, 'utf8').replaceAll(/[78]200/g, (port) => `${base + Number(port) - 7200}`),
    )
  const url = (id: number): string => `http://127.0.0.1:${base + 1000 + id}/keys/color`
  const cluster = new TestProcess(['cluster.ts'], { cwd: copy })
  try {
    await until('204', async () => `${(await fetch(url(1), { method: 'PUT', body: 'blue' })).status}`)
    for (const id of [2, 3]) await until('blue', async () => (await fetch(url(id))).text())
  } finally {
    assert.equal(await cluster.kill('SIGTERM'), 0, cluster.output)
  }

  await checkPropertyTest(copy)
}

async function checkPropertyTest(copy: string): Promise<void> {
  mkdirSync(join(copy, 'node_modules'))
  symlinkSync(join(repository, 'node_modules/fast-check'), join(copy, 'node_modules/fast-check'), 'junction')

  const args = ['--test-reporter=tap', 'simulation/service.test.ts']
  const env = { ...process.env, SEED: '1', RUNS: '3' }
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: copy, env })
  assert.match(stdout, /^# pass 1$/m)
}
