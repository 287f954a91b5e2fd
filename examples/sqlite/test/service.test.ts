import { rmSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { expect, test } from 'vitest'
import { quorate } from '../../../test/support/command.ts'
import { temporaryDirectory } from '../../../test/support/temporary.ts'
import { type Member, Service } from '../../test/service.ts'

function dump({ directory }: Member) {
  const db = new Database(join(directory, 'bank.db'))
  const all = (table: string) => db.prepare(`SELECT * FROM ${table} ORDER BY 1`).all()
  const contents = {
    check: db.pragma('integrity_check'),
    accounts: all('accounts'),
    transfers: all('transfers'),
  }
  db.close()
  return contents
}

/** Checks the accounts on every member, then stops the members and returns their databases. */
async function stopAndDump({ members }: Service, accounts: object[]) {
  for (const member of members) expect((await member.request('/queries/accounts')).body).toEqual(accounts)
  expect(await Promise.all(members.map((member) => member.kill('SIGTERM')))).toEqual([0, 0, 0])
  return members.map(dump)
}

test('applies each transfer once while every member is killed in turn', async () => {
  const service = await Service.start('examples/sqlite/main.ts')
  await service.request('/commands/open', { name: 'ann', balance: 1e6 })
  await service.request('/commands/open', { name: 'bob', balance: 0 })

  const transfer = (key: string, amount: number) =>
    service.request<object[]>(
      '/commands/transfer',
      { from: 'ann', to: 'bob', amount },
      { 'idempotency-key': key },
    )
  const first = await transfer('first', 1)
  let count = 1
  await service.killEachUnderLoad(async () => {
    expect(await transfer(`key-${count++}`, 1)).toMatchObject({ status: 200 })
  })

  expect(await transfer('first', 1)).toEqual(first)
  expect(await transfer('first', 2)).toMatchObject({
    status: 422,
    body: { reason: 'idempotency-key-reused' },
  })
  expect(await transfer('large', 2e6)).toMatchObject({
    status: 409,
    body: { reason: 'SQLITE_CONSTRAINT_CHECK' },
  })
  expect(await transfer('x'.repeat(300), 1)).toMatchObject({ status: 400 })
  expect(await service.request('/queries/transfers')).toMatchObject({
    body: { reason: 'INVALID_PARAMETERS' },
  })
  expect(await service.request('/commands/constructor', {})).toMatchObject({ status: 404 })

  const accounts = [
    { name: 'ann', balance: 1e6 - count },
    { name: 'bob', balance: count },
  ]
  const dumps = await stopAndDump(service, accounts)
  expect(dumps[0]).toMatchObject({ check: [{ integrity_check: 'ok' }], transfers: { length: count } })
  expect(dumps).toEqual([dumps[0], dumps[0], dumps[0]])
})

test('restores a backup on one member, which sends the database to the others', async () => {
  const service = await Service.start('examples/sqlite/main.ts')
  const [a, b, c] = service.members
  const ann = { name: 'ann', balance: 100 }
  await service.request('/commands/open', ann)
  const file = join(temporaryDirectory(), 'bank.backup')
  expect(await quorate('backup', file, '--endpoints', b.raftAddress)).toMatchObject({ code: 0 })
  for (const member of service.members) {
    await member.kill()
    rmSync(member.directory, { recursive: true })
  }

  expect(await quorate('restore', file, a.directory, '--name', a.name, '--yes')).toMatchObject({ code: 0 })
  await a.start()
  await Promise.all([b.start(), c.start()])
  const bob = { name: 'bob', balance: 0 }
  await service.request('/commands/open', bob)
  await stopAndDump(service, [ann, bob])
})
