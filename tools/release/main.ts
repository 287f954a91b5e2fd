/**
 * Prepares the files for a release of the version in package.json. It neither commits nor publishes.
 *
 *   npm run prepare-release -- OWNER/REPOSITORY
 *
 * Exits with 1 if a file lacks the text to replace, and with 2 for invalid arguments. In both cases, it
 * changes no file.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { prepareFiles } from './prepare.ts'

const [, owner, repository] =
  /^([a-z\d-]+)\/([\w.-]+?)(?:\.git)?$/i.exec(process.argv.slice(2).join(' ')) ?? []
if (owner === undefined || repository === undefined) {
  console.error('Usage: npm run prepare-release -- OWNER/REPOSITORY (the name of the repository on GitHub)')
  process.exit(2)
}

const read = (file: string): string => readFileSync(file, 'utf8')
const { version } = JSON.parse(read('package.json')) as { version: string }
const date = new Date().toISOString().slice(0, 10)

try {
  const files = prepareFiles({ owner, repository, version, date }, read)
  for (const [file, text] of Object.entries(files)) writeFileSync(file, text)
} catch (error) {
  console.error(`Cannot prepare ${version}: ${(error as Error).message}`)
  process.exit(1)
}

console.log(`Prepared ${version}. Review the changes, and then publish it:

  git add -A && git commit -m "Release ${version}" && git tag v${version} && git push --atomic origin HEAD v${version}`)
