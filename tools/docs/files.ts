import { readdirSync } from 'node:fs'
import { sep } from 'node:path'

/**
 * Returns the relative paths of the files below `directory` that have this extension. They become paths on
 * the site, so their separator is `/` on Windows too.
 */
export function listFiles(directory: string, extension: string): string[] {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  return files.filter((file) => file.endsWith(extension)).map((file) => file.replaceAll(sep, '/'))
}
