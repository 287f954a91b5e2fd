/** Makes the visualizer a part of the site. */

import { join } from 'node:path'
// Not the older Vite that VitePress has installed in this folder.
import { build, createLogger } from '../../node_modules/vite/dist/node/index.js'

/**
 * Builds the visualizer, with a link to the site in its header, and the cluster of the landing page. Returns
 * any problem.
 */
export async function buildVisualizer(outDir: string): Promise<string[]> {
  const customLogger = createLogger('warn')
  const variants: Record<string, (html: string) => string> = {
    visualizer: (html) => html.replace('</head>', '<link rel="help" href="../index.html" /></head>'),
    cluster: (html) => html.replace('./main.ts', './embed.ts'),
  }
  for (const [folder, handler] of Object.entries(variants))
    await build({
      configFile: 'examples/apps/visualizer/vite.config.ts',
      logLevel: 'warn',
      customLogger,
      plugins: [{ name: 'site', transformIndexHtml: { order: 'pre', handler } }],
      // The timings would cause a warning on a busy machine.
      build: { outDir: join(outDir, folder), rolldownOptions: { checks: { bundlerTimings: false } } },
    })
  return customLogger.hasWarned ? ['Vite has printed a warning for the visualizer'] : []
}
