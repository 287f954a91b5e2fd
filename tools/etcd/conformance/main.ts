/**
 * `npm run conformance`: replays etcd/raft's test scripts, from its Go module or from CONFORMANCE_DIR.
 * Exits with 0 if all pass, 1 if any fails, and 2 on a usage error or if no scripts are found.
 */

import { UnavailableError } from '../../support/compile.ts'
import { downloadEtcdRaft } from '../go-module.ts'
import { noScriptsMessage, type RecordedScript, recordedScripts } from './recorded.ts'

const moduleLayout = { confchange: 'confchange/testdata', interaction: 'testdata', quorum: 'quorum/testdata' }

const [argument] = process.argv.slice(2)
if (argument !== undefined) {
  console.error(`Expected no arguments, got '${argument}'. Set CONFORMANCE_DIR to select the scripts.`)
  process.exit(2)
}

try {
  replayAll(await findScripts())
} catch (error) {
  if (!(error instanceof UnavailableError)) throw error
  console.error('error:', error.message)
  process.exitCode = 2
}

async function findScripts(): Promise<readonly RecordedScript[]> {
  const configured = process.env['CONFORMANCE_DIR'] ?? ''
  const dir = configured === '' ? await downloadEtcdRaft() : configured
  const scripts = recordedScripts(dir, configured === '' ? moduleLayout : undefined)
  if (scripts.length === 0) throw new UnavailableError(noScriptsMessage(dir))
  return scripts
}

function replayAll(scripts: readonly RecordedScript[]): void {
  let failed = 0
  let commands = 0
  for (const { name, path, run } of scripts) {
    const { passed, failure } = run()
    commands += passed
    console.log(`${failure === null ? 'passed' : 'FAILED'}  ${name}  ${passed} commands`)
    if (failure === null) continue
    failed++
    console.log(`  ${path}:${failure.line}  ${failure.command}`)
    if (failure.command !== '') console.log('  - expected, + actual')
    console.log(failure.detail)
  }
  const passed = scripts.length - failed
  console.log(
    `conformance: ${passed} of ${scripts.length} scripts passed, ${failed} failed, ${commands} commands`,
  )
  process.exitCode = failed > 0 ? 1 : 0
}
