import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary.ts'
import { pollOptions } from '../../test/service.ts'

function startDemo() {
  const [basePort, TMPDIR] = [20_000 + Math.floor(Math.random() * 10_000), temporaryDirectory()]
  const args = ['--import', 'tsx', 'examples/sharded-kv/demo-main.ts', String(basePort)]
  const child = spawn(process.execPath, args, { env: { ...process.env, TMPDIR } })
  onTestFinished(() => void child.kill())
  const demo = {
    child,
    output: '',
    // The hosts share the demo's stderr, so this also waits for them.
    closed: once(child, 'close'),
    dataDirectories: () => readdirSync(TMPDIR).filter((name) => name.startsWith('quorate-')),
  }
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => (demo.output += String(chunk)))
  return demo
}

test('gives a fourth host its share under load, and loses no acknowledged write', async () => {
  const demo = startDemo()
  expect(await demo.closed, demo.output).toEqual([0, null])
  expect(demo.output).toMatch(/^ +a 64\/\d+ +b 64\/\d+ +c 64\/\d+ +d 0\/0 /m)
  expect(demo.output).toMatch(/^ +a 48\/\d+ +b 48\/\d+ +c 48\/\d+ +d 48\/1\d /m)
  expect(demo.output).toMatch(/^Verified all [1-9]\d+ acknowledged writes/m)
  expect(demo.dataDirectories()).toEqual([])
})

test('stops the hosts and deletes their data on Ctrl-C', async () => {
  const demo = startDemo()
  await expect.poll(() => demo.output, pollOptions).toContain('Starting')
  expect(demo.dataDirectories()).toHaveLength(1)
  demo.child.kill('SIGINT')
  expect(await demo.closed, demo.output).toEqual([130, null])
  expect(demo.dataDirectories()).toEqual([])
})
