/**
 * Builds the documentation site into docs/api: the guides, the API reference and the visualizer. Exits with 1 after a
 * warning or a broken link. With `--serve`, it then serves the site, which the visualizer needs to load its scripts.
 */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Application } from 'typedoc'
import { build, preview } from 'vite'
import { addApiLinks } from './api-links.ts'
import { contents } from './contents.ts'
import { findBrokenLinks } from './links.ts'
import { addPages } from './pages.ts'
import { defineTheme } from './theme.ts'

const { values } = parseArgs({ options: { serve: { type: 'boolean' } } })

const app = await Application.bootstrapWithPlugins({ theme: 'site', router: 'site' })
const { logger } = app
const outDir = app.options.getValue('out')
defineTheme(app)
const project = await app.convert()
if (project === undefined) process.exit(1)

const pages = addPages(app, project, Object.values(contents).flat())
addApiLinks(project, pages)
app.validate(project)
await app.generateOutputs(project)
for (const file of list('docs', '.md').map((name) => join('docs', name)))
  if (!pages.some(({ path }) => join(path) === file))
    logger.error(`${file} is not on the site. Link to it, or add it to tools/docs/contents.ts`)

// Plugin timings would cause a warning on a busy machine.
const rolldownOptions = { checks: { pluginTimings: false } }
// The header of the visualizer shows this link, which the standalone page does not have.
const docsLink = { tag: 'link', attrs: { rel: 'help', href: '../index.html' } }
await build({
  configFile: 'examples/visualizer/vite.config.ts',
  logLevel: 'warn',
  plugins: [{ name: 'docs-link', transformIndexHtml: () => [docsLink] }],
  build: { outDir: join(outDir, 'visualizer'), rolldownOptions },
})
for (const problem of findBrokenLinks(outDir, list(outDir, '.html'))) logger.error(problem)

if (logger.hasErrors() || logger.hasWarnings()) process.exit(1)
if (values.serve === true) {
  const server = await preview({ configFile: false, appType: 'mpa', build: { outDir } })
  server.printUrls()
}

function list(directory: string, extension: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith(extension),
  )
}
