import { RaftError } from '../../base/errors.ts'

/** The cached result of `findProblem`: `undefined` before the first check, and `null` if all is well. */
let problem: string | null | undefined

/**
 * Checks the runtime itself, because npm only warns about `engines`, and knows nothing of other runtimes.
 * @throws RaftError (`ERR_UNSUPPORTED_RUNTIME`) if the runtime would corrupt data, is unsafe or lacks a
 * built-in
 */
export function assertSupportedRuntime(): void {
  if (problem === undefined) problem = findProblem()
  if (problem === null) return
  // The summary names the required release, because the `quorate-raft` command omits the error's `fix`.
  const summary = `quorate requires Node.js 26.12.1 or later, or a current Bun, Deno or browser, but ${problem}`
  throw new RaftError('ERR_UNSUPPORTED_RUNTIME', summary, 'Install such a release')
}

function findProblem(): string | null {
  const bun = (globalThis as { readonly Bun?: { readonly version: string } }).Bun?.version
  if (bun !== undefined && bun.localeCompare('1.4', 'en', { numeric: true }) < 0)
    return `Bun ${bun} does not verify certificates as quorate requires`
  // The bug appears only if V8 has room to record a new object shape. V8 keeps shapes by property count, so
  // several counts are tried, in case one of them has no room left.
  if ([61, 89, 113].some(changesPropertyNames))
    return 'JSON.parse of this runtime changes property names with escapes'
  return 'getOrInsert' in Map.prototype ? null : 'this runtime lacks Map.prototype.getOrInsert'
}

/**
 * Detects nodejs/node issue 63785, in which `JSON.parse` replaces an escaped property name with one from an
 * earlier object that is still alive. The two test objects differ only in their last name.
 */
function changesPropertyNames(propertyCount: number): boolean {
  const head = Array.from({ length: propertyCount }, (_, i) => `"63785?${i}":0,`).join('')
  const earlier = JSON.parse(`{${head}"\\\\":0}`) as object
  const later = JSON.parse(`{${head}"\\n":0}`) as object
  return !Object.hasOwn(later, '\n') && Object.hasOwn(earlier, '\\')
}
