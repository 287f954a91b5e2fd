/**
 * The options of the search, and a check of its results. VitePress sends the functions to the browser as
 * source text.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import MiniSearch, { type Options, type SearchOptions } from 'minisearch'
import { questions, searches } from './contents.ts'
import { errorCodes } from './errors.ts'
import { listFiles } from './files.ts'

export const options: Pick<Options, 'tokenize' | 'processTerm'> = {
  // An error code is also a term as a whole, because its words are common.
  tokenize: (text) => [...text.split(/[\s\p{P}]+/u), ...(text.match(/\bERR_\w+/gi) ?? [])],
  // Drops filler words and common endings, so that "remove a member" matches "Removing a member".
  processTerm: (term) =>
    /^(a|an|the|to|of|how|what|can|do|does|i|my|mean)$/i.test(term)
      ? null
      : term.toLowerCase().replace(/(?<=...)(ing|ed|es|e|s)$/, ''),
}

export const searchOptions: SearchOptions = {
  // Drops the function words of a question, which say nothing about its subject. The index keeps them, and so
  // does a query of one or two words, because some are names in the API, such as `on` and `has`.
  tokenize: (query) => {
    const lines = [
      'am is are was were be been being has have had did will would shall should could may might must',
      'me we us our you your it its they them their this that these those there here',
      'why when where which who whether if then than so and or but not no any some',
      'about across after as at before by during for from in into on onto with without',
    ]
    const functionWords = new Set(lines.flatMap((line) => line.split(' ')))
    const words = query.match(/[^\s\p{P}]+/gu) ?? []
    const subjects = words.filter((word) => !functionWords.has(word.toLowerCase()))
    const terms = words.length > 2 && subjects.length > 0 ? subjects : words
    return [...terms, ...(query.match(/\bERR_\w+/gi) ?? [])]
  },
  // A section that lacks a word still matches, with a lower score.
  combineWith: 'OR',
  prefix: true,
  fuzzy: 0.1,
  boost: { title: 3, text: 1, titles: 2 },
  // Otherwise "message" would find the page of MessageCodec before the pages that have the whole word.
  weights: { prefix: 0.2, fuzzy: 0.2 },
  // The order is: the introduction of a guide, the page of the class or function with that name, and the
  // other sections of the guides. So "locks" finds the guide first, and the function `locks` second.
  boostDocument: (id: string, term: string, fields) => {
    if (term.startsWith('err_') && id.includes(`#${term}`)) return 100
    // These pages are for contributors, or describe earlier releases.
    if (/\/(internals|source|test|tools|bench)\/|\/(contributing|changelog|earlier-upgrades)\.html/.test(id))
      return 0.3

    const [page = '', anchor = ''] = id.split('#')
    const { title, titles } = fields as { title: string; titles: string[] }
    const isTopOfPage = titles.length === 0
    if (/\/(guide|recipes)\//.test(page)) return isTopOfPage ? 5 : 3
    // A member whose name is a plain word, such as `tls`, occurs in many types and would hide the guide.
    if (page.includes('/api/') && !isTopOfPage && !/[a-z][A-Z]/.test(title)) return 0.3
    const isInPageTitle = isTopOfPage && anchor.split('-').some((word) => word.startsWith(term))
    return isInPageTitle && /\/(classes|functions)\//.test(page) ? 4.5 : 1
  },
  // `boostDocument` sees one term at a time, so this adjusts the scores that depend on all terms. MiniSearch
  // sorts after it filters, which `checkSearch` verifies.
  filter: (result) => {
    // A method or a property comes first if the query is its full name, such as `RawNode.propose`, in any
    // case and with any punctuation.
    const name = /\/(?:classes|interfaces)\/(\w+)\.html#(\w+)$/.exec(String(result.id))?.slice(1) ?? []
    // The terms have lost their endings.
    const stems = name.map((word) => word.toLowerCase().replace(/(?<=...)(ing|ed|es|e|s)$/, ''))
    if (stems.join() === result.queryTerms.join()) result.score *= 100
    return true
  },
}

/**
 * Returns a line for each of `searches`, each error code and each method whose first result is wrong, and for
 * each of `questions` and each exported class or function whose page is not among the first few results.
 */
export async function checkSearch(outDir: string): Promise<string[]> {
  const chunks = join(outDir, 'assets/chunks')
  const file = readdirSync(chunks).find((name) => name.startsWith('@localSearchIndex')) ?? ''
  const { default: json } = (await import(pathToFileURL(join(chunks, file)).href)) as { default: string }
  const index = MiniSearch.loadJSON(json, { fields: ['title', 'titles', 'text'], ...options, searchOptions })

  const check = (query: string, expected: string, count: number): string[] => {
    const results = index.search(query).slice(0, count)
    const found = results.map(({ id }) => String(id))
    if (found.some((id) => id.endsWith(expected) || id.includes(`${expected}#`))) return []
    return [`The search for "${query}" finds ${found.join(', ') || 'nothing'} instead of ${expected}`]
  }
  const codes = errorCodes().map(({ name }) => name)
  const exportPages = listFiles(outDir, '.html').filter((page) => /\/(classes|functions)\//.test(page))
  const methodsOf = (page: string): string[] =>
    readFileSync(join(outDir, page), 'utf8').match(/(?<=<h3 id="\w+"[^>]*>)\w+(?=\(\))/g) ?? []
  return [
    ...Object.entries(searches).flatMap(([query, expected]) => check(query, expected, 1)),
    ...Object.entries(questions).flatMap(([query, page]) => check(query, page, 5)),
    ...codes.flatMap((code) => check(code, `reference/errors.html#${code.toLowerCase()}`, 1)),
    ...exportPages.flatMap((page) => {
      const name = basename(page, '.html')
      return check(name, `${page}#${name.toLowerCase()}`, 3)
    }),
    ...exportPages.flatMap((page) =>
      methodsOf(page).flatMap((method) => {
        const name = `${basename(page, '.html')}.${method}`
        const queries = [name, name.toLowerCase(), name.replace('.', ' ')]
        return queries.flatMap((query) => check(query, `${page}#${method.toLowerCase()}`, 1))
      }),
    ),
  ]
}
