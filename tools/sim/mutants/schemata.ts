/**
 * Compiles many mutants into one program, in which `globalThis.activeMutant` selects one at run time (mutant schemata).
 * A program per mutant would spend most of its time in code that V8 has not optimized yet.
 */

import ts from 'typescript'
import type { Mutant } from './catalog.ts'
import { bundleWith, InvalidMutantError, mutate, readSource } from './inject.ts'

/** Bundles `program` into `outfile` with a switch for each mutant. */
export async function bundleSchemata(
  mutants: readonly Mutant[],
  outfile: string,
  program: string,
): Promise<void> {
  const sources = new Map<string, string>()
  for (const file of new Set(mutants.map((mutant) => mutant.file)))
    sources.set(
      file,
      withSwitches(
        readSource(file),
        mutants.filter((mutant) => mutant.file === file),
      ),
    )
  await bundleWith(sources, outfile, program)
}

/** Returns `source` in which each function that a mutant changes starts with a branch to its mutated body. */
export function withSwitches(source: string, mutants: readonly Mutant[]): string {
  const tree = ts.createSourceFile('source.ts', source, ts.ScriptTarget.Latest, true)
  const insertions = mutants.map((mutant) => {
    const mutated = mutate(source, mutant)
    const start = source.indexOf(mutant.find)
    const body = innermostBody(tree, start, start + mutant.find.length)
    if (body === undefined)
      throw new InvalidMutantError(`${mutant.id}: the match in ${mutant.file} is not within a function body`)
    const copy = mutated.slice(body.getStart(), body.end + mutated.length - source.length)
    const isActive = `globalThis.activeMutant === '${mutant.id}'`
    return ts.isBlock(body)
      ? { at: body.getStart() + 1, text: `if (${isActive}) { ${copy} return; }` }
      : { at: body.getStart(), text: `${isActive} ? (${copy}) : ` }
  })
  return insertions
    .sort((a, b) => b.at - a.at)
    .reduce((result, { at, text }) => result.slice(0, at) + text + result.slice(at), source)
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
