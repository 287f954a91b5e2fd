import { RaftError } from '../../base/errors.ts'

let problem: string | null | undefined

/**
 * npm only warns about `engines`, and knows nothing of other runtimes, so this tests the behavior.
 * @throws RaftError (`ERR_UNSUPPORTED_RUNTIME`) if the runtime would corrupt data, is unsafe or lacks a
 * built-in
 */
export function assertSupportedRuntime(): void {
  if (problem === undefined) problem = findProblem()
  if (problem === null) return
  // The release is in the summary, because the `quorate-raft` command omits the fix.
  const summary = `quorate requires Node.js 26.12.1 or later, or a current Bun, Deno or browser, but ${problem}`
  throw new RaftError('ERR_UNSUPPORTED_RUNTIME', summary, 'Install such a release')
}

function findProblem(): string | null {
  const bun = (globalThis as { readonly Bun?: { readonly version: string } }).Bun?.version
  if (bun !== undefined && bun.localeCompare('1.4', 'en', { numeric: true }) < 0)
    return `Bun ${bun} does not verify certificates as quorate requires`
  // V8 must have room for a new object shape. It keeps shapes by property count, so several counts are tried.
  if ([61, 89, 113].some(changesNames))
    return 'JSON.parse of this runtime changes property names with escapes'
  return 'getOrInsert' in Map.prototype ? null : 'this runtime lacks Map.prototype.getOrInsert'
}

/** Detects nodejs/node issue 63785, in which a name is taken from an earlier object that is still alive. */
function changesNames(propertyCount: number): boolean {
  const head = Array.from({ length: propertyCount }, (_, i) => `"63785?${i}":0,`).join('')
  const earlier = JSON.parse(`{${head}"\\\\":0}`) as object
  const later = JSON.parse(`{${head}"\\n":0}`) as object
  return !Object.hasOwn(later, '\n') && Object.hasOwn(earlier, '\\')
}
