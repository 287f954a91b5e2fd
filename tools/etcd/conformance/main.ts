/**
 * `npm run conformance`: replays etcd/raft's test scripts from CONFORMANCE_DIR.
 * Exits with 0 if all pass, 1 if any fails, and 2 on a usage error or if no scripts are found.
 */

import { recordedScripts, noScriptsMessage } from './recorded.ts'

main()

function main(): void {
  const [argument] = process.argv.slice(2)
  if (argument !== undefined) {
    console.error(`Expected no arguments, got '${argument}'. Set CONFORMANCE_DIR to select the scripts.`)
    process.exitCode = 2
    return
  }
  const scripts = recordedScripts()
  if (scripts.length === 0) {
    console.error(noScriptsMessage())
    process.exitCode = 2
    return
  }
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
