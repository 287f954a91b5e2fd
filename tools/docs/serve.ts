/** Serves the built site. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { unescape } from 'node:querystring'
// Not the older Vite that VitePress has installed in this folder.
import { type Plugin, preview, type PreviewServer } from '../../node_modules/vite/dist/node/index.js'

/**
 * Serves `outDir` at the path `base`, on the first free port from 4173. The server of VitePress is not used,
 * because it always listens on all interfaces.
 */
export function serveSite(outDir: string, base: string): Promise<PreviewServer> {
  return preview({
    configFile: false,
    appType: 'mpa',
    base,
    build: { outDir },
    plugins: [notFoundPage(outDir)],
    preview: { host: '127.0.0.1', port: 4173 },
  })
}

/** Answers an unknown address with the site's `404.html`, as static hosts do. */
function notFoundPage(outDir: string): Plugin {
  return {
    name: 'not-found-page',
    // Vite calls the returned function after it has added the handlers that serve assets and resolve pages.
    configurePreviewServer: (server) => () => {
      server.middlewares.use(({ url = '' }, response, next) => {
        const path = unescape(url.replace(/\?.*/, ''))
        if (path.endsWith('.html') && existsSync(join(outDir, path))) return next()
        response.writeHead(404, { 'content-type': 'text/html; charset=utf-8' })
        response.end(readFileSync(join(outDir, '404.html')))
      })
    },
  }
}
