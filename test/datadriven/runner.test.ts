/**
 * Replays the handwritten scripts in this folder, with all deviations from etcd/raft enabled as in
 * production.
 */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { nodeOptionNames } from '../../tools/etcd/conformance/add-nodes.ts'
import {
  confChangeCommandNames,
  confChangeHandler,
} from '../../tools/etcd/conformance/confchange-commands.ts'
import { type Case, parseScript, withOutputs } from '../../tools/etcd/conformance/datadriven.ts'
import { commandNames, interactionHandler } from '../../tools/etcd/conformance/interaction-commands.ts'
import { quorumCommandNames, quorumHandler } from '../../tools/etcd/conformance/quorum-commands.ts'
import { type Handler, replay } from '../../tools/etcd/conformance/replay.ts'
import { extensions } from './extension-commands.ts'

const folder = import.meta.dirname
// REWRITE=1 replaces the expected output with the actual output. Review the diff before committing it.
const shouldRewrite = process.env['REWRITE'] === '1'

const scripts = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .map((name) => name.replaceAll('\\', '/'))
  .filter((name) => name.endsWith('.txt') && !name.startsWith('etcd/'))
  .toSorted()
  .map((name) => ({ name, text: readFileSync(join(folder, name), 'utf8') }))

function handlerFor(name: string): Handler {
  if (name.startsWith('confchange/')) return confChangeHandler()
  if (name.startsWith('quorum/')) return quorumHandler()
  return interactionHandler({}, extensions)
}

function rewrite(name: string, text: string): void {
  const cases = parseScript(text)
  const handler = handlerFor(name)
  writeFileSync(
    join(folder, name),
    withOutputs(
      text,
      cases,
      cases.map((testCase) => handler(testCase)),
    ),
  )
}

describe('handwritten scripts', () => {
  it.each(scripts)('$name', ({ name, text }) => {
    if (shouldRewrite) return rewrite(name, text)
    const { failure } = replay(text, handlerFor(name))
    expect(failure === null ? '' : `${name}:${failure.line}  ${failure.command}\n${failure.detail}`).toBe('')
  })

  it.each(scripts)('$name has a description and cites the paper or thesis', ({ text }) => {
    expect(text).toMatch(/^#.*/)
    expect(text).toMatch(/^#.*(?:§\d|figure \d)/im)
  })

  const cases: readonly Case[] = scripts.flatMap(({ text }) => parseScript(text))

  it('cover every command', () => {
    const used = new Set(cases.map(({ command }) => command))
    const all = [
      ...commandNames,
      ...extensions.commands.keys(),
      ...confChangeCommandNames,
      ...quorumCommandNames,
    ]
    expect(all.filter((name) => !used.has(name))).toEqual([])
  })

  it('cover every add-nodes option', () => {
    const used = new Set(
      cases
        .filter(({ command }) => command === 'add-nodes')
        .flatMap(({ args }) => args.map(({ key }) => key)),
    )
    const all = [...nodeOptionNames, ...extensions.nodeOptions.keys()]
    expect(all.filter((name) => !used.has(name))).toEqual([])
  })
})
