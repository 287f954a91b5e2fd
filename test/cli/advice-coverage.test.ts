/** Fails if the command can print advice after "Next:" that no test in this folder quotes. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { expect, test } from 'vitest'

function parse(folder: string): ts.SourceFile[] {
  const directory = join(import.meta.dirname, folder)
  return readdirSync(directory).map((name) =>
    ts.createSourceFile(name, readFileSync(join(directory, name), 'utf8'), ts.ScriptTarget.Latest, true),
  )
}

function descendants(node: ts.Node): ts.Node[] {
  return [node, ...node.getChildren().flatMap(descendants)]
}

const isText = (node: ts.Node): node is ts.LiteralLikeNode =>
  ts.isStringLiteral(node) || ts.isTemplateLiteralToken(node)

/** Returns the fixed parts of the strings that an expression can evaluate to, including those in constants. */
function textsOf(node: ts.Node): string[] {
  if (isText(node)) return [node.text]
  if (ts.isConditionalExpression(node)) return [node.whenTrue, node.whenFalse].flatMap(textsOf)
  if (ts.isTemplateExpression(node))
    return [node.head, ...node.templateSpans.flatMap((span) => [span.expression, span.literal])].flatMap(
      textsOf,
    )
  if (!ts.isIdentifier(node)) return []
  return descendants(node.getSourceFile())
    .filter(ts.isVariableDeclaration)
    .flatMap(({ name, initializer }) =>
      name.getText() === node.text && initializer ? textsOf(initializer) : [],
    )
}

function adviceIn(node: ts.Node): string[] {
  if (ts.isPropertyAssignment(node) && node.name.getText() === 'nextStep') return textsOf(node.initializer)
  if (ts.isShorthandPropertyAssignment(node) && node.name.text === 'nextStep') return textsOf(node.name)
  const [text, prefix] = ts.isCallExpression(node) ? node.arguments : []
  return text !== undefined && prefix?.getText().includes('Next:') === true ? textsOf(text) : []
}

test('a test follows each sentence of advice', () => {
  const advice = parse('../../src/cli').flatMap(descendants).flatMap(adviceIn)
  const sentences = advice.flatMap((text) => text.split(/(?<=\.) /)).map((sentence) => sentence.trim())
  const quotes = parse('.')
    .flatMap(descendants)
    .filter(isText)
    .map(({ text }) => text)
  expect(sentences.length).toBeGreaterThan(40)
  expect(
    sentences.filter((sentence) => !quotes.some((quote) => quote.includes(sentence))),
    'Add a test that causes the problem and follows this advice; see node-advice.test.ts',
  ).toEqual([])
})
