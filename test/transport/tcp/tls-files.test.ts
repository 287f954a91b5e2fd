/** Reloads that overlap with a replacement of the TLS files. */

import { writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import type { TcpTlsOptions } from 'quorate-raft/tcp'
import { expect, onTestFinished, test, vi } from 'vitest'
import { TlsLoader } from '../../../src/transport/tcp/tls-files.ts'
import { readTls } from '../../../src/transport/tcp/tls.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'

const uri = 'URI:quorate://quorate/a'
const before = await (await TestCa.create()).issue(uri)
const after = await (await TestCa.create('next CA')).issue(uri)

/** Calls `action` after each read of the file, before the reader continues. */
function afterRead(path: string, action: () => void): void {
  const { readFile } = fs
  const spy = vi.spyOn(fs, 'readFile').mockImplementation(async (file, options) => {
    const contents = await readFile(file, options)
    if (file === path) action()
    return contents
  })
  syncBuiltinESMExports()
  onTestFinished(() => {
    spy.mockRestore()
    syncBuiltinESMExports()
  })
}

test.each(['ca', 'cert', 'key'] as const)(
  'a reload does not mix old and new files if all are replaced after it has read `%s`',
  async (lastRead) => {
    const directory = temporaryDirectory()
    const paths = { ca: join(directory, 'ca'), cert: join(directory, 'cert'), key: join(directory, 'key') }
    const write = (tls: TcpTlsOptions): void => {
      for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(paths[name], String(tls[name]))
    }
    write(before)
    const loader = new TlsLoader(paths, 'quorate', 'a')
    await loader.load()

    afterRead(paths[lastRead], () => write(after))
    expect(await loader.load()).toEqual(readTls(before))
    expect(await loader.load()).toEqual(readTls(after))
  },
)
