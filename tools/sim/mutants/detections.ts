/** The cache of the seed that last detected each mutant. */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { root } from '../../support/bundle.ts'

const file = join(root, '.sim/mutants.json')

export function readDetections(): Record<string, number> {
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Record<string, number>) : {}
}

export function recordDetection(id: string, seed: number): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, JSON.stringify({ ...readDetections(), [id]: seed }))
}
