import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { TestProcess } from '../../tools/support/processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { pollOptions } from './service.ts'

function launch(...names: string[]) {
  const script = join(temporaryDirectory(), 'main.mjs')
  writeFileSync(
    script,
    `process.on('SIGTERM', () => process.exit(0))
     setInterval(() => {}, 1000)
     console.error('port', process.env.PORT, 'raft', JSON.parse(process.env.MEMBERS)[process.env.NAME])`,
  )
  const launcher = new TestProcess(['--import', 'tsx', 'examples/launch.ts', script, '3100', ...names])
  onTestFinished(async () => void (await launcher.kill('SIGTERM')))
  const lines = (text: string): string[] =>
    launcher.output
      .split('\n')
      .filter((line) => line.includes(text))
      .sort()
  return { launcher, lines }
}

test('keeps the other members running after one is killed, and stops them on Ctrl-C', async () => {
  const { launcher, lines } = launch()
  await expect.poll(() => lines('] port'), pollOptions).toHaveLength(3)
  process.kill(Number(/pid (\d+)/.exec(lines('[b] pid')[0]!)![1]), 'SIGKILL')
  await expect.poll(() => lines('exited'), pollOptions).toEqual(['[b] exited with SIGKILL'])
  expect(await launcher.kill('SIGINT')).toBe(0)
  expect(lines('code 0')).toEqual(['[a] exited with code 0', '[c] exited with code 0'])
})

test('starts only the named member, on its usual ports', async () => {
  const { lines } = launch('b')
  await expect.poll(() => lines('] port'), pollOptions).toEqual(['[b] port 3102 raft 127.0.0.1:3112'])
  expect(lines('] pid')).toHaveLength(1)
})
