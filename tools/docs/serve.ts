/** Serves the built site. */

import { existsSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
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
    plugins: [staticHost(outDir)],
    preview: { host: '127.0.0.1', port: 4173 },
  })
}

/** Like a static host, adds the missing slash to a folder, and answers an unknown address with `404.html`. */
function staticHost(outDir: string): Plugin {
  return {
    name: 'static-host',
    configurePreviewServer: (server) => {
      const { base } = server.config
      server.middlewares.use(({ url = '' }, response, next) => {
        const [, path = '', query = ''] = /^([^?]*)(.*)$/.exec(url) ?? []
        const index = join(outDir, unescape(path.slice(base.length)), 'index.html')
        if (path.endsWith('/') || !`${path}/`.startsWith(base) || !existsSync(index)) return next()
        // The relative links of the folder's page need the slash.
        response.writeHead(302, { location: `./${basename(path)}/${query}` }).end()
      })

      // Vite calls the returned function after it has added the handlers that serve assets and resolve pages.
      return () => {
        server.middlewares.use(({ url = '' }, response, next) => {
          const path = unescape(url.replace(/\?.*/, ''))
          if (path.endsWith('.html') && existsSync(join(outDir, path))) return next()
          response.writeHead(404, { 'content-type': 'text/html; charset=utf-8' })
          response.end(readFileSync(join(outDir, '404.html')))
        })
      }
    },
  }
}
