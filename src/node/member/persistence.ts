/** Detects a data directory that does not outlive its host or its container. */

import { existsSync, statfsSync } from 'node:fs'
import { dirname } from 'node:path'
import { OptionsError } from '../../base/errors.ts'
import type { WalOptions } from '../../storage/wal/wal-options.ts'
import type { DirectoryOptions } from './directory.ts'

/** By their types in statfs(2). */
const volatileFileSystems: Readonly<Record<number, string>> = {
  0x0102_1994: 'tmpfs, which is lost at a reboot',
  0x8584_58f6: 'ramfs, which is lost at a reboot',
  0x794c_7630: 'an overlay file system, which is lost with its container',
}

/**
 * Returns a warning if the log of a member on loopback, which is probably in development, would not last.
 * @throws OptionsError if the log of a member with another address would not last
 */
export function checkPersistence(
  { name, directory, disposable = false }: DirectoryOptions & { readonly disposable?: boolean | undefined },
  wal: WalOptions,
  isRemote: boolean,
): string | null {
  if (typeof disposable !== 'boolean') throw new OptionsError('disposable', 'a boolean', disposable)
  if (disposable || wal.fileSystem !== undefined || process.platform !== 'linux') return null

  let existing = wal.directory
  while (!existsSync(existing)) existing = dirname(existing)
  const volatile = volatileFileSystems[statfsSync(existing).type]
  if (volatile === undefined) return null
  if (!isRemote)
    return `The directory of ${name}, ${directory}, is on ${volatile}. Put it on a persistent volume`
  throw new OptionsError(
    'directory',
    'on a persistent volume',
    directory,
    `It is on ${volatile}. Mount a volume there, with any data that the directory already has. If the data may be lost, pass \`disposable: true\``,
  )
}
