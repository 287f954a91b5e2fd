import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { serveSite } from '../../tools/docs/serve.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'

test('serves the site at its base path, with a page for unknown addresses, and only on loopback', async () => {
  const site = temporaryDirectory()
  writeFileSync(join(site, 'index.html'), 'the home page')
  writeFileSync(join(site, '404.html'), 'no such page')
  mkdirSync(join(site, 'api'))
  writeFileSync(join(site, 'api/index.html'), 'the reference')
  const server = await serveSite(site, '/quorate/')
  onTestFinished(() => server.close())

  expect(server.httpServer.address()).toMatchObject({ address: '127.0.0.1' })
  const url = server.resolvedUrls!.local[0]!
  expect(url).toMatch(/\/quorate\/$/)
  expect(await (await fetch(url)).text()).toBe('the home page')
  expect(await (await fetch(`${url}index.html?from=search`)).text()).toBe('the home page')

  for (const [address, expected, text] of [
    [`${url}api`, `${url}api/`, 'the reference'],
    [`${url}api?from=search`, `${url}api/?from=search`, 'the reference'],
    [url.slice(0, -1), url, 'the home page'],
  ] as const) {
    const response = await fetch(address)
    expect([response.url, await response.text()]).toEqual([expected, text])
  }

  for (const path of [
    'missing.html',
    'missing',
    'missing/',
    'missing.png',
    '%E0%A4%A.html',
    'x'.repeat(5000),
  ]) {
    const response = await fetch(`${url}${path}`)
    expect([response.status, await response.text()], path.slice(0, 20)).toEqual([404, 'no such page'])
  }
})
