/** The default output: numbered steps, the final state of each node, and the result. */

import { pluralize, formatTable } from '../format.ts'
import type { DemoNode } from '../node.ts'
import type { Output, ScenarioResult } from '../scenario.ts'

/** Writes one line. */
export type Write = (line: string) => void

/** Styles text, or returns it unchanged when color is disabled. */
export type Colorize = (style: 'bold' | 'dim' | 'green' | 'red', text: string) => string

const width = 100

export function textOutput(write: Write, colorize: Colorize): Output {
  let steps = 0
  return {
    begin({ name, summary }, nodes, seed) {
      write(colorize('bold', `${name}: ${summary}`))
      write(colorize('dim', `${pluralize(nodes, 'node')}, seed ${seed}`))
      write('')
    },
    step(text) {
      const number = `${++steps}.`.padStart(3)
      for (const [i, line] of wrap(text, width - 4).entries()) write(`${i === 0 ? number : '   '} ${line}`)
    },
    end(nodes, result) {
      write('')
      const rows = [['node', 'role', 'term', 'log', 'commit', 'applied', 'data'], ...nodes.map(nodeRow)]
      for (const [i, line] of formatTable(rows, '    ').entries())
        write(i === 0 ? colorize('dim', line) : line)
      write('')
      write(colorize(result.passed ? 'green' : 'red', formatResult(result)))
    },
  }
}

export function formatResult({ scenario, passed, checks, failure, ticks }: ScenarioResult): string {
  if (passed) return `✔ ${scenario}: passed, ${pluralize(checks, 'check')} in ${pluralize(ticks, 'tick')}`
  return `✘ ${scenario}: check failed at tick ${ticks}: ${failure}`
}

function nodeRow(node: DemoNode): readonly string[] {
  const { id, role, term, firstIndex, lastIndex, commit, applied } = node.status()
  const log = lastIndex < firstIndex ? 'empty' : `${firstIndex}-${lastIndex}`
  const data = node.store.pairs().map(([key, value]) => `${key}=${value}`)
  return [String(id), role, String(term), log, String(commit), String(applied), data.join(' ') || '-']
}

function wrap(text: string, columns: number): readonly string[] {
  const lines: string[] = []
  let line = ''
  for (const word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > columns) {
      lines.push(line)
      line = ''
    }
    line += line === '' ? word : ` ${word}`
  }
  return [...lines, line]
}
