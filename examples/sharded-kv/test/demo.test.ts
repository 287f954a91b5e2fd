import { readdirSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { TestProcess } from '../../../test/support/child.ts'
import { temporaryDirectory } from '../../../test/support/temporary.ts'
import { pollOptions } from '../../test/service.ts'

function startDemo() {
  const [basePort, TMPDIR] = [20_000 + Math.floor(Math.random() * 10_000), temporaryDirectory()]
  const args = ['--import', 'tsx', 'examples/sharded-kv/demo-main.ts', String(basePort)]
  // The hosts share the demo's stderr, so `exited` also waits for them.
  const demo = new TestProcess(args, [], { TMPDIR })
  onTestFinished(async () => void (await demo.kill('SIGTERM')))
  return { demo, dataDirectories: () => readdirSync(TMPDIR).filter((name) => name.startsWith('quorate-')) }
}

test('gives a fourth host its share under load, and loses no acknowledged write', async () => {
  const { demo, dataDirectories } = startDemo()
  expect(await demo.exited, demo.output).toBe(0)
  expect(demo.output).toMatch(/^ +a 64\/\d+ +b 64\/\d+ +c 64\/\d+ +d 0\/0 /m)
  expect(demo.output).toMatch(/^ +a 48\/\d+ +b 48\/\d+ +c 48\/\d+ +d 48\/1\d /m)
  expect(demo.output).toMatch(/^Verified all [1-9]\d+ acknowledged writes/m)
  expect(dataDirectories()).toEqual([])
})

test('stops the hosts and deletes their data on Ctrl-C', async () => {
  const { demo, dataDirectories } = startDemo()
  await expect.poll(() => demo.output, pollOptions).toContain('Starting')
  expect(dataDirectories()).toHaveLength(1)
  expect(await demo.kill('SIGINT'), demo.output).toBe(130)
  expect(dataDirectories()).toEqual([])
})
