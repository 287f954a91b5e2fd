/** A reader starts the members of the first examples by hand, and may take minutes between them. */

import { rmSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { guidePorts } from '../../tools/support/ports.ts'
import { cluster, useProject } from './project.ts'
import { snippets } from './snippets.ts'

const ports = await guidePorts()

// A lone member first logs that it is waiting after four election timeouts. These timeouts expire before
// that, so the test need not wait for the defaults.
const shortTimeouts = 'timeoutMs: 3000, joinTimeoutMs: 3000,'

const project = useProject((code) =>
  ports
    .substitute(code)
    .replace(/openNode\(\{/, `$& ${shortTimeouts}`)
    // The doc comments show one of three machines, and print nothing.
    .replaceAll(/10\.0\.0\.(\d):\d+/g, (_, n: string) => `127.0.0.1:${ports.raft(Number(n) - 1)}`)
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
  [exampleIn('src/node/open-node.ts'), ['app-0', 'app-1', 'app-2']],
])('the first member of %s says what it is waiting for, and outlasts the timeouts', async (file, names) => {
  const nodes = cluster(basename(file), join(project, dirname(file)), names)
  nodes.start(0)
  await vi.waitFor(
    () => expect(nodes.get(0)!.stderr).toMatch(/waiting for the initial members|Error/),
    60_000,
  )
  expect(nodes.get(0)!.stderr).not.toContain('Error')
  nodes.start(1, 2)
  await vi.waitFor(() => expect(nodes.all.some(({ stdout }) => stdout !== '')).toBe(true), 60_000)
  expect(nodes.all.map(({ child }) => child.exitCode)).toEqual([null, null, null])
})

test('the service of Getting started exits cleanly on a signal while it waits for the initial members', async () => {
  rmSync(join(project, 'docs/guide/data'), { recursive: true, force: true })
  const nodes = cluster('app.ts', join(project, 'docs/guide'), ['c'])
  nodes.start(0)
  await vi.waitFor(() => expect(nodes.get(0)!.stderr).toContain('waiting for the initial members'), 60_000)
  expect(await nodes.get(0)!.kill('SIGINT')).toBe(0)
})
