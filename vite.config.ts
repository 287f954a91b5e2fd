import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vite'
import { pagePort as port } from './examples/visualizer/url.ts'

/** Builds and serves examples/visualizer. Vitest has its own configuration files. */
export default defineConfig({
  root: fileURLToPath(new URL('examples/visualizer', import.meta.url)),
  base: './',
  // Resolve `quorate` to src/, so that the page runs the current checkout.
  resolve: { tsconfigPaths: true },
  build: {
    outDir: fileURLToPath(new URL('dist-visualizer', import.meta.url)),
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: { polyfill: false },
  },
  server: { host: '127.0.0.1', port, strictPort: false },
  preview: { host: '127.0.0.1', port, strictPort: false },
  clearScreen: false,
})
