/** Finds scripts whose expected output was recorded from etcd/raft. */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, posix, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

import { confChangeHandler } from './confchange-commands.ts'
import { interactionHandler } from './interaction-commands.ts'
import { quorumHandler } from './quorum-commands.ts'
import { type Handler, type ReplayResult, replay } from './replay.ts'

const root = join(dirname(fileURLToPath(import.meta.url)), '../../..')

/** The kind of a script determines its commands, and is the name of the folder that contains it. */
export type Folder = 'confchange' | 'interaction' | 'quorum'

/** Handler factories by script kind. */
export const handlers = {
  confchange: confChangeHandler,
  interaction: interactionHandler,
  quorum: quorumHandler,
} satisfies Record<Folder, () => Handler>

const folders = Object.keys(handlers) as Folder[]

export interface RecordedScript {
  /** The path relative to the script directory, with forward slashes. */
  readonly name: string
  readonly folder: Folder
  readonly path: string
  readonly run: () => ReplayResult
}

/** Returns the directory that contains etcd/raft's scripts. They are not part of this repository. */
function conformanceDir(): string {
  const configured = process.env['CONFORMANCE_DIR'] ?? ''
  return configured === '' ? resolve(root, '../shared/conformance') : resolve(configured)
}

/** Lists the scripts in `dir`. Returns an empty list if it does not exist. */
export function recordedScripts(dir: string = conformanceDir()): readonly RecordedScript[] {
  return folders.flatMap((folder) =>
    listScripts(join(dir, folder)).map((file) => {
      const path = join(dir, folder, file)
      return {
        name: posix.join(folder, file),
        path,
        folder,
        run: () => replay(readFileSync(path, 'utf8'), handlers[folder]()),
      }
    }),
  )
}

/** Returns the error message for a directory without scripts. */
export function noScriptsMessage(dir: string = conformanceDir()): string {
  const problem = existsSync(dir) ? 'contains no scripts' : 'does not exist'
  return (
    `${dir} ${problem}: set CONFORMANCE_DIR to a directory with the folders ${folders.join(', ')} ` +
    '(in etcd/raft: confchange/testdata, testdata, quorum/testdata)'
  )
}

function listScripts(folder: string): readonly string[] {
  if (!existsSync(folder)) return []
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.txt') && statSync(join(folder, file)).isFile())
    .map((file) => file.replaceAll('\\', '/'))
    .toSorted()
}
