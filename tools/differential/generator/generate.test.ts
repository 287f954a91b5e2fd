import { describe, expect, it } from 'vitest'

import { nodeOptionNames } from '../../conformance/add-nodes.ts'
import { parseScript } from '../../conformance/datadriven.ts'
import { generate, maxScripts, scriptSeed } from './generate.ts'
import { allCommands } from '../report.ts'
import { argsOf, commandsOf, nameOf, render, type Script } from '../script.ts'

const scripts: readonly Script[] = Array.from({ length: 200 }, (_, i) => generate(scriptSeed(1, i)))
const all = scripts.flatMap((script) =>
  commandsOf(script).map((command) => ({ folder: script.folder, command })),
)

it('generates equal scripts for equal seeds and different scripts otherwise', () => {
  for (const [i, script] of scripts.slice(0, 50).entries()) expect(generate(scriptSeed(1, i))).toEqual(script)
  expect(new Set(scripts.map(render)).size).toBe(scripts.length)
})

it('assigns disjoint script seeds to consecutive runs', () => {
  expect(scriptSeed(1, maxScripts - 1) + 1).toBe(scriptSeed(2, 0))
})

it('renders scripts that parse back to the same commands', () => {
  for (const script of scripts) {
    const read = parseScript(render(script)).map(({ text, input }) => ({ text, input }))
    expect(read).toEqual(commandsOf(script))
  }
})

describe('generated scripts', () => {
  it('cover every command, and only one deliberately unknown command', () => {
    const used = new Set(
      all.map(({ folder, command }) =>
        folder === 'interaction' ? nameOf(command) : `${folder}: ${nameOf(command)}`,
      ),
    )
    expect(allCommands.filter((name) => !used.has(name))).toEqual([])
    const unknown = [...used].filter((name) => !allCommands.includes(name))
    expect(unknown.filter((name) => !name.endsWith('no-such-command'))).toEqual([])
  })

  it('cover every add-nodes option', () => {
    const added = all.filter(({ command }) => nameOf(command) === 'add-nodes')
    const used = new Set(added.flatMap(({ command }) => argsOf(command).map(({ key }) => key)))
    expect(nodeOptionNames.filter((name) => !used.has(name))).toEqual([])
  })

  it('have clusters of one to seven nodes', () => {
    const sizes = scripts
      .filter(({ folder }) => folder === 'interaction')
      .map((script) =>
        commandsOf(script)
          .filter((command) => nameOf(command) === 'add-nodes')
          .reduce((sum, command) => sum + Number(argsOf(command)[0]?.key), 0),
      )
    expect(new Set(sizes.filter((size) => size <= 7))).toEqual(new Set([1, 2, 3, 4, 5, 6, 7]))
  })

  it('set the election timeout before every tick', () => {
    for (const { steps } of scripts) {
      for (const step of steps) {
        const tickIndex = step.findIndex((command) => nameOf(command).startsWith('tick-'))
        if (tickIndex < 0) continue
        const [before, tick] = [step[tickIndex - 1], step[tickIndex]]
        expect(before && nameOf(before)).toBe('set-randomized-election-timeout')
        expect(before && argsOf(before)[0]).toEqual(tick && argsOf(tick)[0])
      }
    }
  })
})
