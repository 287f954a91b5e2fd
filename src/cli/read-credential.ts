import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { mayBeKey } from '../transport/tcp/pem.ts'
import { usageError } from './errors.ts'

/**
 * @throws CommandError if the file cannot be read. It omits a path that may be the secret or the key itself
 */
export function readCredential(option: string, path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    const isHidden = (option === 'secret-file' || mayBeKey(path)) && !isPath(path)
    const file = isHidden ? 'the file' : `the file ${path}`
    const hint = path.endsWith('\r')
      ? '. Its path ends with a carriage return, as in a script from Windows'
      : ''
    throw usageError(`Cannot read ${file} of --${option}: ${(error as NodeJS.ErrnoException).code}${hint}`)
  }
}

/**
 * Returns whether a text names a file, apart from white space, or is in an existing directory. The root and
 * the working directory do not count, because a secret in Base64 can seem to be in either.
 */
function isPath(text: string): boolean {
  const directory = dirname(text)
  return existsSync(text.trim()) || (!['', '.'].includes(basename(directory)) && existsSync(directory))
}
