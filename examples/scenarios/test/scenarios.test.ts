import { expect, test } from 'vitest'
import { textOutput } from '../output/text.ts'
import { runScenario } from '../scenario.ts'
import { scenarios } from '../scenarios/index.ts'

test.each(scenarios)('$name passes at every allowed cluster size', (scenario) => {
  for (const nodes of scenario.nodes.allowed) {
    for (let seed = 0; seed < 4; seed++) {
      const lines: string[] = []
      const output = textOutput(
        (line) => void lines.push(line),
        (_style, plain) => plain,
      )
      expect(runScenario(scenario, nodes, seed, output)).toMatchObject({
        passed: true,
        failure: null,
        nodes,
        seed,
      })
      expect(lines.length).toBeLessThanOrEqual(36)
      expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(100)
    }
  }
})
