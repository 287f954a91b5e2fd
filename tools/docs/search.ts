/**
 * The options of the search, and a check of its results. VitePress sends the functions to the browser as
 * source text.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import MiniSearch, { type Options, type SearchOptions } from 'minisearch'
import { searches } from './contents.ts'
import { errorsPage } from './pages.ts'

export const options: Pick<Options, 'tokenize' | 'processTerm'> = {
  // An error code is also a term as a whole, because its words are common.
  tokenize: (text) => [...text.split(/[\s\p{P}]+/u), ...(text.match(/\bERR_\w+/gi) ?? [])],
  // Drops filler words and common endings, so that "remove a member" matches "Removing a member".
  processTerm: (term) =>
    /^(a|an|the|to|of|how|do|i)$/i.test(term)
      ? null
      : term.toLowerCase().replace(/(?<=...)(ing|ed|es|e|s)$/, ''),
}

export const searchOptions: SearchOptions = {
  combineWith: 'AND',
  prefix: true,
  fuzzy: 0.1,
  boost: { title: 6, text: 1, titles: 1 },
  boostDocument: (id: string, term: string) => {
    if (term.startsWith('err_') && id.includes(`#${term}`)) return 20
    if (id.includes('/internals/')) return 0.3
    return /\/(guide|recipes)\//.test(id) ? 3 : 1
  },
}

/** Returns a line for each of `searches`, and for each error code, whose first result is wrong. */
export async function checkSearch(outDir: string): Promise<string[]> {
  const chunks = join(outDir, 'assets/chunks')
  const file = readdirSync(chunks).find((name) => name.startsWith('@localSearchIndex')) ?? ''
  const { default: json } = (await import(pathToFileURL(join(chunks, file)).href)) as { default: string }
  const index = MiniSearch.loadJSON(json, { fields: ['title', 'titles', 'text'], ...options, searchOptions })
  const codes = new Set(readFileSync(errorsPage, 'utf8').match(/(?<=`)ERR_\w+(?=`)/g))
  const errors = [...codes].map((code) => [code, `reference/errors.html#${code.toLowerCase()}`] as const)
  return [...Object.entries(searches), ...errors].flatMap(([query, expected]) => {
    const first = String(index.search(query)[0]?.id)
    return first.endsWith(expected) ? [] : `The search for "${query}" finds ${first} instead of ${expected}`
  })
}
