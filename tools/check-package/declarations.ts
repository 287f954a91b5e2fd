/** Reads the declarations of a built package with the compiler. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'

interface Declarations {
  readonly checker: ts.TypeChecker
  /** The declaration files that the entry points load. */
  readonly files: readonly ts.SourceFile[]
  /** The keys of `exports` in package.json, such as `./node`. */
  readonly entryPoints: readonly string[]
  readonly exportsOf: (entryPoint: string) => ts.Symbol[]
}

export function readDeclarations(packageFolder: string): Declarations {
  const { exports } = JSON.parse(readFileSync(join(packageFolder, 'package.json'), 'utf8')) as {
    exports: Record<string, string | { types: { require: string } }>
  }
  const paths = new Map(
    Object.entries(exports).flatMap(([entryPoint, target]) =>
      typeof target === 'string' ? [] : [[entryPoint, join(packageFolder, target.types.require)] as const],
    ),
  )

  // Only the package's own names are resolved, so the standard library need not be loaded.
  const program = ts.createProgram([...paths.values()], {
    module: ts.ModuleKind.NodeNext,
    noLib: true,
    types: [],
  })
  const checker = program.getTypeChecker()
  const exportsOf = (entryPoint: string): ts.Symbol[] => {
    const file = program.getSourceFile(paths.get(entryPoint) ?? '')
    const module = file && checker.getSymbolAtLocation(file)
    assert.ok(module, `Cannot read the declarations of the entry point ${entryPoint}`)
    return checker.getExportsOfModule(module)
  }
  const files = program.getSourceFiles().filter((file) => !program.isSourceFileFromExternalLibrary(file))
  return { checker, files, entryPoints: [...paths.keys()], exportsOf }
}

export function declarationsOf(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Declaration[] {
  const isAlias = (symbol.flags & ts.SymbolFlags.Alias) !== 0
  return (isAlias ? checker.getAliasedSymbol(symbol) : symbol).declarations ?? []
}

export function isExperimental(node: ts.Node): boolean {
  return ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'experimental')
}
