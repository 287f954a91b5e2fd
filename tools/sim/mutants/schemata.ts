/**
 * Compiles many mutants into one program, in which `globalThis.activeMutant` selects one at run time (mutant
 * schemata). A program per mutant would spend most of its time in code that V8 has not optimized yet.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { join, relative, sep } from 'node:path'
import ts from 'typescript'
import { bundle, root } from '../../support/bundle.ts'
import type { Mutant } from './catalog.ts'

/** Mutants name no files, so that code can move within these folders. */
const folders = ['src', 'tools/sim/core/env', 'tools/sim/node']

type Sources = ReadonlyMap<string, string>

/** A branch to a mutated copy of a function body, to be inserted at the start of that body. */
interface Switch {
  readonly file: string
  readonly at: number
  readonly text: string
}

/**
 * Bundles `program` into `outfile` with a switch for each mutant. Returns those that no longer fit the
 * source, with the reasons.
 */
export async function bundleSchemata(
  mutants: readonly Mutant[],
  program: string,
  outfile: string,
): Promise<Map<Mutant, string>> {
  const sources = readSources()
  const stale = new Map<Mutant, string>()
  const switches: Switch[] = []
  for (const mutant of mutants) {
    const result = switchFor(mutant, sources)
    if (typeof result === 'string') stale.set(mutant, result)
    else switches.push(result)
  }
  for (const { file, at, text } of switches.sort((a, b) => b.at - a.at)) {
    const source = sources.get(file) as string
    sources.set(file, source.slice(0, at) + text + source.slice(at))
  }
  await bundle(program, outfile, sources)
  return stale
}

function readSources(): Map<string, string> {
  const files = folders.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.ts') && !path.startsWith(`test${sep}`))
      .map((path) => join(root, folder, path)),
  )
  return new Map(files.map((file) => [file, readFileSync(file, 'utf8')]))
}

/** Returns the switch for a mutant, or the reason why there is none. */
function switchFor({ id, find, replace }: Mutant, sources: Sources): Switch | string {
  const matches = [...sources].flatMap(([file, source]) =>
    source
      .split(find)
      .slice(1)
      .map(() => file),
  )
  const places = matches.map((file) => relative(root, file)).join(', ')
  const snippet = JSON.stringify(find)
  const [file] = matches
  if (file === undefined) return `${snippet} does not occur in ${folders.join(', ')}`
  if (matches.length > 1) return `${snippet} occurs ${matches.length} times, in ${places}`
  const source = sources.get(file) as string
  const start = source.indexOf(find)
  const end = start + find.length
  const body = innermostBody(ts.createSourceFile(file, source, ts.ScriptTarget.Latest, true), start, end)
  if (body === undefined) return `${snippet} is not within a function body in ${places}`
  const copy = source.slice(body.getStart(), start) + replace + source.slice(end, body.end)
  const isActive = `globalThis.activeMutant === '${id}'`
  return ts.isBlock(body)
    ? { file, at: body.getStart() + 1, text: `if (${isActive}) { ${copy} return; }` }
    : { file, at: body.getStart(), text: `${isActive} ? (${copy}) : ` }
}

/** Returns the body of the innermost function that contains the range. */
function innermostBody(node: ts.Node, start: number, end: number): ts.Node | undefined {
  if (node.getStart() > start || node.end < end) return undefined
  const inner = node.forEachChild((child) => innermostBody(child, start, end))
  const isBody =
    !ts.isSourceFile(node) &&
    ts.isFunctionLike(node.parent) &&
    'body' in node.parent &&
    node.parent.body === node
  return inner ?? (isBody ? node : undefined)
}
