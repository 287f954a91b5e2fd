/** The options of the search, and a check of its results. VitePress sends the functions to the browser as source text. */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import MiniSearch, { type Options, type SearchOptions } from 'minisearch'
import { searches } from './contents.ts'

export const options: Pick<Options, 'processTerm'> = {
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
  boostDocument: (id: string) => (/\/(guide|recipes)\//.test(id) ? 3 : /\/internals\//.test(id) ? 0.3 : 1),
}

/** Returns a line for each of `searches` whose first result is wrong. */
export async function checkSearch(outDir: string): Promise<string[]> {
  const chunks = join(outDir, 'assets/chunks')
  const file = readdirSync(chunks).find((name) => name.startsWith('@localSearchIndex')) ?? ''
  const { default: json } = (await import(pathToFileURL(join(chunks, file)).href)) as { default: string }
  const index = MiniSearch.loadJSON(json, { fields: ['title', 'titles', 'text'], ...options, searchOptions })
  return Object.entries(searches).flatMap(([query, expected]) => {
    const first = String(index.search(query)[0]?.id)
    return first.endsWith(expected) ? [] : `The search for "${query}" finds ${first} instead of ${expected}`
  })
}
