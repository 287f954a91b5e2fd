/** Detects data that does not outlive its process, its host or its container. */

import { existsSync, statfsSync } from 'node:fs'
import { dirname } from 'node:path'
import { OptionsError } from '../../base/errors.ts'
import { MemStorage } from '../../storage/mem-storage.ts'
import type { DirectoryOptions } from './directory.ts'

/** The keys are the file system types of statfs(2). */
const volatileFileSystems: Readonly<Record<number, string>> = {
  0x0102_1994: 'tmpfs, which is lost at a reboot',
  0x8584_58f6: 'ramfs, which is lost at a reboot',
  0x794c_7630: 'an overlay file system, which is lost with its container',
}

/**
 * Returns a warning if `path`, which is in the member's directory, is on a volatile file system.
 * @throws OptionsError instead if the member uses a non-loopback address (`isRemote`), which suggests
 * production
 */
export function checkDirectory(
  { name, directory }: DirectoryOptions,
  path: string,
  isRemote: boolean,
): string | null {
  if (process.platform !== 'linux') return null

  let existing = path
  while (!existsSync(existing)) existing = dirname(existing)
  const volatile = volatileFileSystems[statfsSync(existing).type]
  if (volatile === undefined) return null
  if (!isRemote)
    return `The directory of ${name}, ${directory}, is on ${volatile}. Put it on a persistent volume`
  const fix = `It is on ${volatile}. Mount a volume there, with any data that the directory already has. If the data may be lost, pass \`disposable: true\``
  throw new OptionsError('directory', 'on a persistent volume', directory, fix)
}

/** Like `checkDirectory`, for a custom storage. Only a `MemStorage` is known not to last. */
export function checkStorage(name: string, storage: unknown, isRemote: boolean): string | null {
  if (!(storage instanceof MemStorage)) return null
  const problem = 'a MemStorage, which is lost with its process'
  if (!isRemote) return `The storage of ${name} is ${problem}. Use a durable storage`
  const fix = `It is ${problem}. If the data may be lost, pass \`disposable: true\``
  throw new OptionsError('storage', 'durable', storage, fix)
}
