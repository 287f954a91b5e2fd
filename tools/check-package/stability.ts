/**
 * Checks the boundary between the stable and the experimental exports of the machines and the client. If a
 * stable signature referred to an experimental type, a minor release that changes the type would break
 * programs that use only stable exports.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { declarationsOf, isExperimental, readDeclarations } from './declarations.ts'

/** @param folder - a project in which the tarball is installed */
export function checkStability(folder: string): void {
  const { checker, entryPoints, exportsOf } = readDeclarations(join(folder, 'node_modules/quorate-raft'))
  const isStable = (symbol: ts.Symbol): boolean => !declarationsOf(checker, symbol).some(isExperimental)

  // The program that every 1.x release must compile uses each stable export.
  const ownExports = [...exportsOf('./machines'), ...exportsOf('./client')]
  assert.deepEqual(
    new Set(ownExports.filter(isStable).map(({ name }) => name)),
    importedNames(join(folder, 'stable-exports.ts')),
  )

  const experimental = new Set(
    ownExports.filter((symbol) => !isStable(symbol)).flatMap((symbol) => declarationsOf(checker, symbol)),
  )
  const stable = entryPoints.flatMap(exportsOf).filter(isStable)
  const leaks = findLeaks(checker, stable, experimental)
  assert.ok(leaks.length === 0, `Stable signatures reach experimental types:\n${leaks.join('\n')}`)
}

/** Returns a chain of references, such as `map > MapClient > Table`, for each use of an experimental type. */
function findLeaks(
  checker: ts.TypeChecker,
  stable: readonly ts.Symbol[],
  experimental: ReadonlySet<ts.Node>,
): string[] {
  const leaks = new Set<string>()
  const visited = new Set<ts.Node>()

  const follow = (symbol: ts.Symbol, referrers: readonly string[]): void => {
    const chain = [...referrers, symbol.name]
    for (const declaration of declarationsOf(checker, symbol)) {
      if (experimental.has(declaration)) leaks.add(chain.join(' > '))
      else visit(declaration, chain)
    }
  }

  const visit = (node: ts.Node, chain: readonly string[]): void => {
    // An experimental member of a stable type may refer to anything.
    if (visited.has(node) || isExperimental(node)) return
    visited.add(node)

    const symbol = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined
    if (symbol !== undefined) follow(symbol, chain)
    ts.forEachChild(node, (child) => visit(child, chain))
  }

  for (const symbol of stable) follow(symbol, [])
  return [...leaks]
}

/** Returns the names that a file imports from the machines and the client. */
function importedNames(path: string): Set<string> {
  const imports = readFileSync(path, 'utf8').matchAll(/\{([^}]*)\} from 'quorate-raft\/(?:machines|client)'/g)
  return new Set([...imports].flatMap(([, names = '']) => names.match(/\b(?!type\b)\w+/g) ?? []))
}
