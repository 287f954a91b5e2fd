/** The request loop of the node processes that run quorate. */

import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { type Hello, respond } from '../worker.ts'
import type { NodeSettings } from './protocol.ts'

type Handler = (...args: number[]) => object | Promise<object>

export const settings = JSON.parse(process.argv.at(-1) ?? '') as NodeSettings

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly version: string }
export const versions: Hello = { version, runtime: `Node ${process.version}` }

/**
 * Responds with `hello`, then serves requests until stdin closes. Adds the request `memory` (see scale.ts).
 */
export async function serve(hello: object, handlers: Readonly<Record<string, Handler>>): Promise<void> {
  respond(hello)
  for await (const line of createInterface({ input: process.stdin })) {
    const [name = '', ...args] = line.split(' ')
    const handler = name === 'memory' ? memory : handlers[name]
    if (!handler) throw new Error(`Unknown request "${line}"`)
    respond(await handler(...args.map(Number)))
  }
  process.exit()
}

function memory(): object {
  return { peakRssBytes: process.resourceUsage().maxRSS * 1024 }
}
