/**
 * Compares the stability of each declaration and member with test/package/api-report/stability.txt. The API
 * reports omit the tag `@experimental`, so only this file shows a tag that is added or lost.
 */

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { declarationsOf, isExperimental, readDeclarations } from './declarations.ts'
import { type Packed, repository } from './project.ts'

const reportPath = join(repository, 'test/package/api-report/stability.txt')
const updateCommand = 'npm run check:package -- api --update'

/** @param update - whether to rewrite the report instead of failing on a difference */
export function checkStabilityReport({ staged }: Packed, update: boolean): void {
  const lines = [`# Written by: ${updateCommand}`, ...describePackage(staged), '']
  if (update) return writeFileSync(reportPath, lines.join('\n'))

  const [actual, pinned] = [new Set(lines), new Set(readFileSync(reportPath, 'utf8').split('\n'))]
  const changes = [
    ...[...pinned.difference(actual)].map((line) => `- ${line}`),
    ...[...actual.difference(pinned)].map((line) => `+ ${line}`),
  ]
  assert.ok(
    changes.length === 0,
    `stability.txt differs:\n${changes.join('\n')}\nIf the change is intended, run: ${updateCommand}`,
  )
}

/** Includes the types that no entry point exports, because exported types get members from them. */
function describePackage(packageFolder: string): string[] {
  const { checker, files, entryPoints, exportsOf } = readDeclarations(packageFolder)
  const exporters = new Map<ts.Node, string[]>()
  for (const entryPoint of entryPoints)
    for (const declaration of exportsOf(entryPoint).flatMap((symbol) => declarationsOf(checker, symbol)))
      exporters.getOrInsert(declaration, []).push(entryPoint)

  const lines = new Set<string>()
  const visit = (node: ts.Node, path: readonly string[], isInExperimental: boolean): void => {
    const name = nameOf(node)
    const ownPath = name === null ? path : [...path, name]
    const experimental = isInExperimental || isExperimental(node)
    if (name !== null) {
      const origin = path.length === 0 ? ` (${exporters.get(node)?.join(' ') ?? 'not exported'})` : ''
      lines.add(`${ownPath.join('.')} ${experimental ? 'experimental' : 'stable'}${origin}`)
    }
    ts.forEachChild(node, (child) => visit(child, ownPath, experimental))
  }
  for (const file of files) visit(file, [], false)
  return [...lines].sort()
}

/** Returns the name of a top-level declaration or of a member, and `null` for any other node. */
function nameOf(node: ts.Node): string | null {
  if (ts.isConstructorDeclaration(node)) return 'constructor'
  const isListed =
    ts.isClassElement(node) ||
    ts.isTypeElement(node) ||
    ts.isClassDeclaration(node) ||
    ts.isInterfaceDeclaration(node) ||
    ts.isTypeAliasDeclaration(node) ||
    ts.isFunctionDeclaration(node) ||
    ts.isVariableDeclaration(node)
  if (!isListed || node.name === undefined || ts.isPrivateIdentifier(node.name)) return null
  // The bundler appends a number to a name that is taken, as in `Storage$1`.
  return node.name.getText().replace(/\$\d+$/, '')
}
