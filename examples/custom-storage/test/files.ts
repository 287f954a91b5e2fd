/** What the tests of both storages do to their files. */

import { cpSync, renameSync, rmSync, statSync } from 'node:fs'

export const modeOf = (path: string): number => statSync(path).mode & 0o777

/** The ways in which a file or a directory that is in use can leave its path. */
export const losses: [string, (path: string) => void][] = [
  ['deleted', (path) => rmSync(path, { recursive: true })],
  ['moved', (path) => renameSync(path, `${path}.old`)],
  [
    'replaced with a copy',
    (path) => {
      renameSync(path, `${path}.old`)
      cpSync(`${path}.old`, path, { recursive: true })
    },
  ],
]
