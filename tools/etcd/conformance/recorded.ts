/** Finds scripts whose expected output was recorded from etcd/raft. */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { confChangeHandler } from './confchange-commands.ts'
import { interactionHandler } from './interaction-commands.ts'
import { quorumHandler } from './quorum-commands.ts'
import { type Handler, type ReplayResult, replay } from './replay.ts'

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
  /** The kind and the file name, separated by a forward slash. */
  readonly name: string
  readonly folder: Folder
  readonly path: string
  readonly run: () => ReplayResult
}

/**
 * Lists the scripts in `dir`. Returns an empty list if it does not exist.
 * @param layout - the subdirectory for each kind of script, which defaults to the name of the kind
 */
export function recordedScripts(dir: string, layout?: Record<Folder, string>): readonly RecordedScript[] {
  return folders.flatMap((folder) => {
    const directory = join(dir, layout?.[folder] ?? folder)
    return listScripts(directory).map((file) => {
      const path = join(directory, file)
      return {
        name: posix.join(folder, file),
        path,
        folder,
        run: () => replay(readFileSync(path, 'utf8'), handlers[folder]()),
      }
    })
  })
}

/** Returns the error message for a directory without scripts. */
export function noScriptsMessage(dir: string): string {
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
