import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { expect, test } from 'vitest'
import { quorate } from '../../../test/support/command.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { type Member, pollOptions, Service } from '../../test/service.ts'

function dump({ directory }: Member) {
  const db = new Database(join(directory, 'bank.db'))
  const all = (table: string) => db.prepare(`SELECT * FROM ${table} ORDER BY 1`).all()
  const contents = {
    check: db.pragma('integrity_check'),
    schema: db.prepare('SELECT sql FROM sqlite_schema ORDER BY name').pluck().all(),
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

const read = (file: string): string => readFileSync(join('examples/sqlite', file), 'utf8')

/** Returns the source of the service, with the README's change to bank.ts. */
function secondRelease(): string {
  const [, diff = ''] = /```diff\n(.*?)```/s.exec(read('README.md')) ?? []
  const before = diff.replaceAll(/^\+.*\n|^ /gm, '')
  const after = diff.replaceAll(/^[+ ]/gm, '')
  return read('main.ts').replace("import { bank } from './bank.ts'", read('bank.ts').replace(before, after))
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
  expect(await transfer('rounded', 2 ** 60)).toMatchObject({ status: 400 })
  expect(await service.request('/commands/open', {}, { origin: 'null' })).toMatchObject({ status: 403 })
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

test('restores a backup of the previous release on one member, which sends the database to the others', async () => {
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
  await service.build(secondRelease())
  await a.start()
  await Promise.all([b.start(), c.start()])
  const bob = { name: 'bob', balance: 0 }
  await service.request('/commands/open', bob)
  await service.request('/commands/setEmail', { name: 'bob', email: 'bob@example.com' })
  await stopAndDump(service, [
    { ...ann, email: null },
    { ...bob, email: 'bob@example.com' },
  ])
})

test("rolls the README's migration back, and then out under writes", async () => {
  const service = await Service.start('examples/sqlite/main.ts')
  const [a, b, c] = service.members
  await service.request('/commands/open', { name: 'ann', balance: 1e6 })
  await service.request('/commands/open', { name: 'bob', balance: 0 })
  const email = { name: 'ann', email: 'ann@example.com' }
  const restart = async (member: Member): Promise<void> => {
    await member.kill('SIGTERM')
    await member.start()
  }

  await service.build(secondRelease())
  await restart(a)
  await expect
    .poll(() => a.request('/commands/setEmail', email), pollOptions)
    .toMatchObject({ status: 503, body: { reason: 'version-not-active' } })
  await service.build(read('main.ts'))
  await restart(a)

  await service.build(secondRelease())
  let count = 0
  await service.killEachUnderLoad(async () => {
    const headers = { 'idempotency-key': `key-${count++}` }
    const reply = await service.request('/commands/transfer', { from: 'ann', to: 'bob', amount: 1 }, headers)
    expect(reply).toMatchObject({ status: 200 })
  })
  expect(await service.request('/commands/setEmail', email)).toMatchObject({ status: 200 })

  // One member resumes from its migrated file, and another joins without data.
  await restart(b)
  await c.kill()
  rmSync(c.directory, { recursive: true })
  await c.start()

  const dumps = await stopAndDump(service, [
    { ...email, balance: 1e6 - count },
    { name: 'bob', email: null, balance: count },
  ])
  expect(dumps[0]?.schema).toContainEqual(expect.stringContaining('accounts_by_email'))
  expect(dumps).toEqual([dumps[0], dumps[0], dumps[0]])
})
