import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { serveSite } from '../../tools/docs/serve.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'

test('serves the site at its base path, and only on loopback', async () => {
  const site = temporaryDirectory()
  writeFileSync(join(site, 'index.html'), 'the home page')
  const server = await serveSite(site, '/quorate/')
  onTestFinished(() => server.close())

  expect(server.httpServer.address()).toMatchObject({ address: '127.0.0.1' })
  const url = server.resolvedUrls!.local[0]!
  expect(url).toMatch(/\/quorate\/$/)
  expect(await (await fetch(url)).text()).toBe('the home page')
  expect((await fetch(`${url}missing.html`)).status).toBe(404)
})
