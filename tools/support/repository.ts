import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { execFileSync } from './sync-processes.ts'

export const repository = join(import.meta.dirname, '../..')

/** Returns the files that match git pathspecs, including new ones and excluding ignored ones. */
export function repositoryFiles(...patterns: readonly string[]): string[] {
  const args = ['ls-files', '--cached', '--others', '--exclude-standard', '--', ...patterns]
  const files = execFileSync('git', args, { cwd: repository, encoding: 'utf8' }).trim().split('\n')
  return files.filter((file) => existsSync(join(repository, file)))
}

export function readSource(file: string): string {
  return readFileSync(join(repository, file), 'utf8')
}
