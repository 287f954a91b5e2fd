/** The libraries under comparison and the commands that start one of their nodes. */

import { fileURLToPath } from 'node:url'
import { buildGoProgram } from '../install.ts'
import { logProgress } from '../report.ts'
import type { Command } from '../worker.ts'

export const libraryNames: readonly string[] = ['quorate', 'dragonboat', 'hashicorp']

export interface Library {
  readonly name: string
  readonly command: Command
}

/** @throws UnavailableError if a Go library is selected and Go is missing or the download fails */
export async function buildLibraries(names: readonly string[]): Promise<Library[]> {
  const libraries: Library[] = []
  let program: string | undefined
  for (const name of libraryNames.filter((known) => names.includes(known))) {
    if (name === 'quorate') libraries.push({ name, command: bundledScript('quorate-process') })
    else {
      program ??= await buildGoProgram('raft-node', 'bench/node/go', logProgress)
      libraries.push({ name, command: { program, args: [name] } })
    }
  }
  return libraries
}

/** Returns the command for a script that tools/bench.mjs has bundled next to this one. */
export function bundledScript(name: 'quorate-process' | 'sqlite-process'): Command {
  return { program: process.execPath, args: [fileURLToPath(new URL(`${name}.mjs`, import.meta.url))] }
}
