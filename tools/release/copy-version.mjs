/** Copies the version from package.json into the source. `npm version` runs this. */

import { readFileSync, writeFileSync } from 'node:fs'

const file = 'src/base/package-version.ts'
const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
writeFileSync(file, readFileSync(file, 'utf8').replace(/= '.*'/, `= '${version}'`))
