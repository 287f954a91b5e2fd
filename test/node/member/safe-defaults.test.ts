/**
 * `openNode` opens no port that nobody has asked for, and does not start where its data is not or will not
 * be.
 */

import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { Server } from 'node:net'
import { join } from 'node:path'
import { MemNetwork, MemTransport } from 'quorate-raft'
import { restoreBackup } from 'quorate-raft/node'
import { WalStorage } from 'quorate-raft/wal'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { Member, secret } from '../nodes.ts'

test('a node without any address refuses `tls`, because its peers are probably missing', async () => {
  const { ca, cert, key } = await (await TestCa.create('ca')).issue('URI:quorate://quorate/a')
  const a = await Member.create('a', { listen: undefined })
  const tls = { ca: String(ca), cert: String(cert), key: String(key) }
  await expect(a.open({ tls })).rejects.toThrow('`tls` to be omitted on a node without any address')
})

test('a node without any address opens no port, and gives a backup', async () => {
  const [a, b] = [await Member.create('a', { listen: undefined }), await Member.create('b')]
  const listen = vi.spyOn(Server.prototype, 'listen')
  onTestFinished(() => listen.mockRestore())
  const node = await a.open()
  await node.propose(5)
  const backup = await concatChunks(node.backup())
  // The lock of the directory has a Unix socket, which carries no data.
  expect(listen.mock.calls.filter(([target]) => !Object.hasOwn(target as object, 'path'))).toEqual([])
  expect(node.members()).toMatchObject([{ address: null }])

  await restoreBackup({ name: 'b', directory: b.directory, backup })
  expect(await (await b.open()).read(null)).toBe(5)
})

test('a node without any address reports a damaged log, at every start', async () => {
  const a = await Member.create('a', { listen: undefined })
  await (await a.open()).stop()
  writeFileSync(join(a.directory, 'raft', 'MANIFEST'), 'damaged')
  for (let start = 0; start < 2; start++) {
    const opening = a.open()
    await expect(opening).rejects.toMatchObject({ code: 'ERR_WAL_CORRUPT' })
    await expect(opening).rejects.toThrow(/header is damaged.*recover or restore the cluster/)
  }
})

describe('a log that is one level away', () => {
  async function withLog(): Promise<Member> {
    const a = await Member.create('a')
    const node = await a.open()
    await node.propose(5)
    await node.stop()
    return a
  }

  test.each(['.', 'raft/raft'])('in %s is refused, and opens once it is moved', async (place) => {
    const a = await withLog()
    const [log, other] = [join(a.directory, 'raft'), join(a.directory, place)]
    const files = readdirSync(log)
    mkdirSync(other, { recursive: true })
    for (const file of files) renameSync(join(log, file), join(other, file))
    await expect(a.open()).rejects.toThrow(`but is in ${other}.`)

    for (const file of files) renameSync(join(other, file), join(log, file))
    expect(await (await a.open()).read(null)).toBe(5)
  })

  test('is refused by `WalStorage` and by a restore, which leave nothing behind', async () => {
    const { directory } = await withLog()
    const log = join(directory, 'raft')
    const refusal = { code: 'ERR_INVALID_OPTION', option: 'directory' }
    await expect(WalStorage.open({ directory, cluster: 'quorate', node: 'a' })).rejects.toMatchObject(refusal)
    await expect(restoreBackup({ name: 'a', directory: log, backup: [] })).rejects.toMatchObject(refusal)
    expect(readdirSync(directory)).toEqual(['raft'])
    expect(readdirSync(log)).not.toContain('raft')
  })

  test("is not confused with the application's own files", async () => {
    const a = await Member.create('a')
    for (const file of ['MANIFEST', 'app.wal']) writeFileSync(join(a.directory, file), '')
    expect((await (await a.open()).propose(1)).result).toBe(1)
  })
})

describe.runIf(process.platform === 'linux')('a directory on tmpfs', () => {
  async function onTmpfs() {
    const root = mkdtempSync('/dev/shm/quorate-')
    onTestFinished(() => rmSync(root, { recursive: true }))
    return { root, a: await Member.create('a', { directory: join(root, 'a'), wal: { segmentSize: 65_536 } }) }
  }

  test.each([
    ['listens on', () => ({ listen: '0.0.0.0:7100', advertise: '127.0.0.1:7100', secret })],
    ['advertises', () => ({ advertise: 'a.invalid:7100', secret })],
    [
      'has its own transport at',
      () => ({ transport: new MemTransport(new MemNetwork(), { address: 'a.invalid:7100' }) }),
    ],
  ])('is refused if the member %s an address other than loopback', async (_, options) => {
    const { root, a } = await onTmpfs()
    await expect(a.open(options())).rejects.toThrow(/on a persistent volume.*tmpfs.*`disposable: true`/)
    expect(readdirSync(root)).toEqual([])
  })

  test('is refused behind a link', async () => {
    const { root } = await onTmpfs()
    const a = await Member.create('a', { advertise: 'a.invalid:7100', secret, wal: {} })
    symlinkSync(root, join(a.directory, 'raft'))
    await expect(a.open()).rejects.toThrow('tmpfs')
  })

  test('is accepted without a warning if the data is disposable', async () => {
    const { a } = await onTmpfs()
    await (await a.open({ advertise: 'a.invalid:7100', secret, disposable: true })).propose(1)
    expect(a.logs.warn.join()).not.toContain('tmpfs')
  })
})
