import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { spawnSync } from '../../support/sync-processes.ts'
import { temporaryDirectory } from '../../support/temporary.ts'
import { Reference } from './reference.ts'
import { command, type Script } from './script.ts'

const root = join(import.meta.dirname, '../../..')
let dir: string
beforeEach(() => void (dir = temporaryDirectory()))

/** Starts a fake harness that runs `body` per request, with `line` and `respond()` in scope. */
function fakeReference(body: string): Reference {
  const path = join(dir, 'reference.mjs')
  const lines = [
    `import { createInterface } from 'node:readline'`,
    `const respond = (outputs, last = false) =>`,
    `  console.log(JSON.stringify({ outputs, abort: last ? { kind: 'livelock', text: '' } : null, coverage: null, last }))`,
    `createInterface({ input: process.stdin }).on('line', (line) => { ${body} })`,
  ]
  writeFileSync(path, lines.join('\n'))
  return new Reference([process.execPath, path])
}

function script(text: string): Script {
  return { folder: 'interaction', steps: [command(text)] }
}

it('restarts the process after the watchdog ends it', async () => {
  const client = fakeReference(
    `const ends = /livelock/.test(line); respond(['x'], ends); if (ends) process.exit(0)`,
  )
  const results = await Promise.all(['a', 'livelock', 'b', 'c'].map((text) => client.replay(script(text))))
  expect(results.map(({ abort }) => abort?.kind)).toEqual([undefined, 'livelock', undefined, undefined])
  client.close()
})

it('rejects with the stderr output when the process exits unexpectedly', async () => {
  const client = fakeReference(`console.error('out of memory'); process.exit(3)`)
  await expect(client.replay(script('a'))).rejects.toThrow(/ended in the middle of a script\nout of memory/)
})

it('exits with 2 when Go is not installed', () => {
  const args = ['--import', 'tsx', 'tools/etcd/differential/main.ts', '--scripts', '1']
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: root,
    encoding: 'utf8',
    env: { ...process.env, PATH: dir, Path: dir },
  })
  expect(stdout).toBe('')
  expect(stderr).toBe('error: go not found: the build needs Go 1.27 or newer on the PATH (https://go.dev)\n')
  expect(status).toBe(2)
})
