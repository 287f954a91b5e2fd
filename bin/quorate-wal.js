#!/usr/bin/env node
// Falls back to the TypeScript sources in a clone that has not been built.
import { existsSync } from 'node:fs'

const built = new URL('../dist/quorate-wal.js', import.meta.url)
if (!existsSync(built)) await import('tsx')
await import(existsSync(built) ? built.href : '../src/storage/wal/cli.ts')
