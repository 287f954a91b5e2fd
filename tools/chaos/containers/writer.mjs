/**
 * Runs in a container, and writes unique keys without retries. Its arguments are the HTTP method and the URL
 * prefixes of the keys. The test calls the `actions` on port 7000.
 */

import { Agent, createServer, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

// The test passes this file to `node --eval`, so there is no script name.
const [writeMethod, ...urls] = process.argv.slice(1)
const headers = { authorization: `Bearer ${process.env.QUORATE_KV_TOKEN}` }
const acknowledged = []
let backupSize = 0
let report = { writes: 0, failures: {}, slowestMs: 0 }

async function send(method, url, agent) {
  const response = await new Promise((resolve, reject) => {
    request(url, { method, headers, agent, signal: AbortSignal.timeout(15_000) }, resolve)
      .on('error', reject)
      .end(method === 'GET' ? undefined : 'true')
  })
  return { status: response.statusCode, body: await text(response) }
}

async function write(url, agent) {
  for (;;) {
    const key = crypto.randomUUID()
    const startedAt = Date.now()
    const { status, code } = await send(writeMethod, url + key, agent).catch((error) => error)
    if (status < 300) {
      acknowledged.push(key)
      report.writes++
    } else report.failures[status ?? code] = (report.failures[status ?? code] ?? 0) + 1
    report.slowestMs = Math.max(report.slowestMs, Date.now() - startedAt)
    await sleep(100)
  }
}

/** Retries until the service says whether it has the key. */
async function isStored(key) {
  for (;;) {
    const { status, body } = await send('GET', urls[0] + key).catch((error) => error)
    if (status === 200 || status === 404) return body.trim() === 'true'
    await sleep(500)
  }
}

const actions = {
  /** Waits for a successful write, and returns the figures since the previous report. */
  async report() {
    const { writes } = report
    while (report.writes === writes) await sleep(50)
    const result = report
    report = { writes: 0, failures: {}, slowestMs: 0 }
    return result
  },
  async verify() {
    const keys = [...acknowledged]
    const results = []
    while (keys.length > 0) results.push(...(await Promise.all(keys.splice(0, 32).map(isStored))))
    return { checked: results.length, lost: results.filter((found) => !found).length }
  },
  markBackup: () => (backupSize = acknowledged.length),
  forgetSinceBackup: () => (acknowledged.length = backupSize),
}

for (const url of urls) for (const keepAlive of [true, false]) void write(url, new Agent({ keepAlive }))
createServer(async ({ url }, response) => response.end(JSON.stringify(await actions[url.slice(1)]()))).listen(
  7000,
  '127.0.0.1',
)
process.once('SIGTERM', () => process.exit())
