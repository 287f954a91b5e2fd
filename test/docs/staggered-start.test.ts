/** A reader starts the members of the first examples by hand, and may take minutes between them. */

import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { freePorts } from '../support/tcp-network.ts'
import { cluster } from './processes.ts'
import { useProject } from './project.ts'
import { snippets } from './snippets.ts'

const ports = await freePorts(3)

// A lone member first logs that it is waiting after four election timeouts. These timeouts expire before that, so the test
// need not wait for the defaults.
const shortTimeouts = 'timeoutMs: 3000, joinTimeoutMs: 3000,'

const project = useProject((code) =>
  code
    .replace(/openNode\(\{/, `$& ${shortTimeouts}`)
    .replaceAll(/127\.0\.0\.1:710(\d)/g, (_, n: string) => `127.0.0.1:${ports[Number(n)]}`)
    // The doc comments show one of three machines, and print nothing.
    .replaceAll(/10\.0\.0\.(\d):7100/g, (_, n: string) => `127.0.0.1:${ports[Number(n) - 1]}`)
    .replace(/name: 'app-0',\s+directory: '.\/data',([^]*)/, (_, rest: string) => {
      return `name: process.argv[2], directory: \`\${import.meta.filename}-\${process.argv[2]}\`, ${rest}console.log('done')`
    }),
)

function exampleIn(source: string): string {
  return snippets.find(({ location }) => location.startsWith(`${source}:`))?.file ?? source
}

test.each([
  ['cron.mts', ['a', 'b', 'c']],
  ['tools/docs/cron.mts', ['a', 'b', 'c']],
  ['docs/guide/app.ts', ['a', 'b', 'c']],
  [exampleIn('src/server/open-node.ts'), ['app-0', 'app-1', 'app-2']],
])('the first member of %s says what it is waiting for, and outlasts the timeouts', async (file, names) => {
  const { start, output, processes, errors } = cluster(basename(file), join(project, dirname(file)), names)
  start(0)
  await vi.waitFor(() => expect(errors()).toMatch(/waiting for the initial members|Error/), 60_000)
  expect(errors()).not.toContain('Error')
  start(1, 2)
  await vi.waitFor(() => expect(output.size, errors()).toBeGreaterThan(0), 60_000)
  expect([...processes.values()].map(({ exitCode }) => exitCode)).toEqual([null, null, null])
})

test('the service of Getting started exits cleanly on a signal while it waits for the initial members', async () => {
  rmSync(join(project, 'docs/guide/data'), { recursive: true, force: true })
  const { start, processes, errors } = cluster('app.ts', join(project, 'docs/guide'), ['c'])
  start(0)
  await vi.waitFor(() => expect(errors()).toContain('waiting for the initial members'), 60_000)
  const exits = [...processes.values()].map((child) => once(child, 'exit'))
  for (const child of processes.values()) child.kill('SIGINT')
  expect(await Promise.all(exits)).toEqual([[0, null]])
})
