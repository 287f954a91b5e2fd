/** Replays a script and compares each command's output with the expected output. */

import { type Case, parseScript, ScriptError } from './datadriven.ts'
import { diff } from './diff.ts'

/** Runs a command and returns its output. Each script gets its own handler. */
export type Handler = (command: Case) => string

interface Failure {
  readonly line: number
  /** The command line, or an empty string for a syntax error. */
  readonly command: string
  /** A diff of the output, or the syntax error. */
  readonly detail: string
}

export interface ReplayResult {
  /** The number of commands whose output matched. */
  readonly passed: number
  /** The first failure. Later commands are not run. */
  readonly failure: Failure | null
}

/** Replays a script up to the first difference. */
export function replay(text: string, handler: Handler): ReplayResult {
  let passed = 0
  try {
    const cases = parseScript(text)
    if (cases.length === 0) throw new ScriptError(1, 'the script has no commands')
    for (const testCase of cases) {
      const expected = normalize(testCase.expected)
      const actual = normalize(handler(testCase))
      if (actual !== expected) {
        const detail = diff(expected.split('\n'), actual.split('\n'))
        return { passed, failure: { line: testCase.line, command: testCase.text, detail } }
      }
      passed++
    }
    return { passed, failure: null }
  } catch (error) {
    if (!(error instanceof ScriptError)) throw error
    return { passed, failure: { line: error.line, command: '', detail: `    ${error.message}` } }
  }
}

const loggerLine = /^\s*(?:DEBUG|INFO|WARN|ERROR|FATAL) /

/** Removes etcd/raft's log lines and trailing spaces. Empty output becomes `ok`. */
export function normalize(output: string): string {
  const kept = output
    .split('\n')
    .filter((line) => !loggerLine.test(line))
    .map((line) => line.replace(/ +$/, ''))
  const text = kept.join('\n').replace(/\n+$/, '')
  return text === '' ? 'ok' : text
}
