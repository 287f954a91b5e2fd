import { defineConfig } from 'vite'
import { pagePort as port } from '../../../tools/sim/visualizer-address.ts'

export default defineConfig({
  root: import.meta.dirname,
  base: './',
  // Resolve `quorate-raft` to src/, so that the page runs the current checkout.
  resolve: { tsconfigPaths: true },
  build: {
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: { polyfill: false },
  },
  server: { host: '127.0.0.1', port, strictPort: false },
  preview: { host: '127.0.0.1', port, strictPort: false },
  clearScreen: false,
})
