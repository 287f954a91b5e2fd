/**
 * Builds the visualizer and serves it for `kv up`, on the first free port from the one in its argument. It
 * prints the address of the page, and exits when stdin closes.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build, preview } from 'vite'

const outDir = mkdtempSync(join(tmpdir(), 'quorate-dashboard-'))
process.on('exit', () => rmSync(outDir, { recursive: true, force: true }))

const configFile = join(import.meta.dirname, '../visualizer/vite.config.ts')
const config = { configFile, build: { outDir }, logLevel: 'error' } as const
await build(config)
const { resolvedUrls } = await preview({ ...config, preview: { port: Number(process.argv[2]) } })

// The parent may have exited during the build.
process.stdout.on('error', () => process.exit())
process.stdin.on('end', () => process.exit()).resume()
console.log(resolvedUrls?.local[0])
