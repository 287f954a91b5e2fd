/** Serves the built site. */

// Not the older Vite that VitePress has installed in this folder.
import { preview, type PreviewServer } from '../../node_modules/vite/dist/node/index.js'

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
    preview: { host: '127.0.0.1', port: 4173 },
  })
}
