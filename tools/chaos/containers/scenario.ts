/** Runs the procedures of one deployment under a writer. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export interface Step {
  readonly name: string
  readonly script: string
  /** Whether the writer may see errors. No step may lose an acknowledged write. */
  readonly mayFailRequests?: true
}

/**
 * The strings are Bash scripts. `$RUN` is a unique name, `$WRITER` the source of the writer, and `$BACKUP` a
 * local path.
 */
export interface Scenario {
  /** Succeeds if the engine is available. */
  readonly probe: string
  /** Precedes each script. It defines `in_writer`, which runs a command in the writer's container. */
  readonly prelude: string
  readonly start: string
  readonly steps: readonly Step[]
  readonly backUp: string
  readonly deleteData: string
  readonly restore: string
  readonly logs: string
  readonly cleanUp: string
}

export function runScenario(title: string, scenario: Scenario): void {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-containers-'))
  const env = {
    ...process.env,
    RUN: `quorate-test-${randomBytes(4).toString('hex')}`,
    WRITER: readFileSync(new URL('writer.mjs', import.meta.url), 'utf8'),
    BACKUP: join(directory, 'backup'),
    QUORATE_SECRET: randomBytes(32).toString('hex'),
    QUORATE_KV_TOKEN: randomBytes(32).toString('hex'),
  }

  function bash(script: string): string {
    const args = ['-euo', 'pipefail', '-c', `${scenario.prelude}\n${script}`]
    return execFileSync('bash', args, { env, encoding: 'utf8', stdio: 'pipe', timeout: 600_000 })
  }

  function callWriter(action: string): Record<string, unknown> {
    const program = `fetch("http://127.0.0.1:7000/${action}").then((response) => response.text()).then(console.log)`
    return JSON.parse(bash(`in_writer node --eval '${program}'`)) as Record<string, unknown>
  }

  function runStep({ name, script, mayFailRequests }: Step): void {
    const startedAt = Date.now()
    bash(script)
    const report = callWriter('report')
    console.log(
      `${title}: ${name}: ${Math.round((Date.now() - startedAt) / 1000)} s, ${JSON.stringify(report)}`,
    )
    if (!mayFailRequests) assert.deepEqual(report['failures'], {}, `${title}: ${name}: requests have failed`)
  }

  function verify(): void {
    const result = callWriter('verify')
    console.log(`${title}: acknowledged writes: ${JSON.stringify(result)}`)
    assert.equal(result['lost'], 0, `${title}: acknowledged writes were lost`)
  }

  try {
    const awaitWriter = `until in_writer bash -c ': </dev/tcp/127.0.0.1/7000'; do sleep 1; done`
    runStep({ name: 'start', script: `${scenario.start}\n${awaitWriter}`, mayFailRequests: true })
    for (const step of scenario.steps) runStep(step)
    verify()
    callWriter('markBackup')
    bash(scenario.backUp)
    bash(scenario.deleteData)
    callWriter('forgetSinceBackup')
    runStep({ name: 'restore of a backup', script: scenario.restore, mayFailRequests: true })
    verify()
  } catch (error) {
    console.error(bash(`${scenario.logs} 2>&1 || true`))
    throw error
  } finally {
    rmSync(directory, { recursive: true })
    bash(scenario.cleanUp)
  }
}
