/**
 * Rewrites the lists in the error reference from the doc comments. Run it in the root of the repository:
 *
 *   node tools/docs/update-errors.ts
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { errorsPage, withErrorLists } from './errors.ts'

writeFileSync(errorsPage, withErrorLists(readFileSync(errorsPage, 'utf8')))
