import { join } from 'node:path'
import Database from 'better-sqlite3'
import { expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import type { Application } from '../schema.ts'
import { SqliteStateMachine } from '../sqlite-state-machine.ts'

const schema = 'CREATE TABLE t (n, now, random, "current_time")'
const context = { revision: 2, term: 1, timestamp: 1234, elapsed: 0, version: 2 }
const newPath = () => join(temporaryDirectory(), 'test.db')

function create(application: Partial<Application>, path = newPath()) {
  const machine = new SqliteStateMachine(path, { schema, commands: {}, queries: {}, ...application })
  onTestFinished(() => machine.close())
  return machine
}

/**
 * Creates the database of a member on which `scripts` have run, without checks and without `raft_commands`.
 */
function existingDatabase(...scripts: string[]): string {
  const db = new Database(newPath()).exec(`
    CREATE TABLE raft (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID;
    CREATE TABLE raft_scripts (version INTEGER PRIMARY KEY, sql TEXT NOT NULL);
    INSERT INTO raft VALUES ('owner', x'31')`)
  for (const script of scripts)
    db.exec(script).prepare('INSERT INTO raft_scripts (sql) VALUES (?)').run(script)
  return db.close().name
}

test.each([
  'CURRENT_TIMESTAMP',
  'current_date',
  'hex(randomblob(8))',
  'RANDOM /* () */ ()',
  '"random"()',
  'total_changes()',
  'sqlite_version()',
  'unixepoch()',
  "strftime('%s')",
  "strftime('%s', 'NOW')",
  "unixepoch('subsec')",
  "timediff('2020-01-01', 'now')",
  "datetime(max(1, 2), 'unixepoch', 'localtime')",
])('refuses %s in a command, a pending migration and the schema, but not in a query', (expression) => {
  const insert = `INSERT INTO t (n) VALUES (${expression})`
  expect(() => create({ commands: { add: [insert] } })).toThrow('The command add uses')
  expect(() => create({ migrations: [insert] }, existingDatabase(schema))).toThrow('`migrations[0]` uses')
  expect(() => create({ migrations: [insert] }).migrate(context)).toThrow('`migrations[0]` uses')
  for (const definition of [
    `CREATE TABLE u (n DEFAULT (${expression}))`,
    `CREATE VIEW u AS SELECT ${expression}`,
    `CREATE TRIGGER u AFTER DELETE ON t BEGIN ${insert}; END`,
  ])
    expect(() => create({ schema: `${schema}; ${definition}` })).toThrow(/^The \w+ u uses/)

  const rows = create({ queries: { get: `SELECT ${expression} AS value` } }).query({ name: 'get' })
  expect(rows).toEqual([{ value: expect.anything() as unknown }])
})

test.each(['PRAGMA foreign_keys = OFF', "ATTACH ':memory:' AS other", '/**/ create temp table u (n)'])(
  'refuses the command %s',
  (sql) => expect(() => create({ commands: { run: [sql] } })).toThrow('changes the connection'),
)

test.each([
  "datetime(@now / 1000, 'unixepoch', 'subsec')",
  "typeof(unixepoch('2020-01-01')) || julianday(now)",
  "strftime('now %Y', now) || timediff(now, '2019-01-01') || 'now'",
  'coalesce(date(NULL), random, "current_time", t.current_time, @current_date)',
  "'random() CURRENT_TIMESTAMP' -- random()",
])('computes %s in a command as SQLite does', (expression) => {
  const filled = `${schema}; INSERT INTO t (now) VALUES ('2020-02-03'); CREATE INDEX days ON t (date(now));
    CREATE TABLE random (id PRIMARY KEY, parent REFERENCES random (id))`
  const sql = `SELECT ${expression}\n AS value FROM t`
  const machine = create({ schema: filled, commands: { get: [sql] } })
  const plain = new Database(':memory:').exec(filled)
  const params = { now: 1234, current_date: 'x' }
  expect(machine.apply({ name: 'get', params }, context)).toEqual(plain.prepare(sql).all(params))
})

test.each([
  { time: 'Now', modifier: '+1 day' },
  { time: 'now\0x', modifier: '+1 day' },
  { time: Buffer.from('now'), modifier: '+1 day' },
  { time: '2020-01-01', modifier: 'localtime' },
])('rejects a command that passes %j to a date function, and keeps the batch', (params) => {
  const machine = create({
    commands: { add: ['INSERT INTO t (n) VALUES (date(@time, @modifier))'] },
    queries: { all: "SELECT n FROM t WHERE n < date('now')" },
  })
  machine.query({ name: 'all' })
  machine.begin()
  machine.apply({ name: 'add', params: { time: '2020-01-01', modifier: '+1 day' } }, context)
  expect(() => machine.apply({ name: 'add', params }, context)).toThrow(
    expect.objectContaining({ code: 'ERR_COMMAND_REJECTED', reason: 'SQLITE_ERROR' }),
  )
  machine.commit(new Map())
  expect(machine.query({ name: 'all' })).toEqual([{ n: '2020-01-02' }])
})

test('opens a database on which such SQL has run, once a migration removes it from the schema', async () => {
  const first = 'CREATE TABLE t (n, at DEFAULT CURRENT_TIMESTAMP); INSERT INTO t VALUES (1, 2)'
  const second = 'UPDATE t SET n = random()'
  const third =
    'ALTER TABLE t ADD copy; UPDATE t SET copy = at; ALTER TABLE t DROP at; ALTER TABLE t RENAME copy TO at'
  const path = existingDatabase(first, second)
  expect(() => create({ schema: first, migrations: [second] }, path)).toThrow('in a new migration')

  const application = { schema: first, migrations: [second, third], queries: { all: 'SELECT at FROM t' } }
  const [member, newMember] = [create(application, path), create(application)]
  await newMember.restoreFrom(member.snapshot().serialize() as AsyncIterable<Uint8Array>)
  newMember.migrate({ ...context, version: 3 })
  expect(newMember.query({ name: 'all' })).toEqual([{ at: 2 }])
})

const table = 'CREATE TABLE IF NOT EXISTS t (n, at)'
const trigger = 'CREATE TRIGGER stamp AFTER INSERT ON t BEGIN UPDATE t SET at = CURRENT_TIMESTAMP; END'

test.each([
  ['The trigger stamp', `${table}; ${trigger}`, 'DROP TRIGGER stamp'],
  ['The table t', 'CREATE TABLE t (n, at DEFAULT (random()))', 'ALTER TABLE t DROP at; ALTER TABLE t ADD at'],
])('%s of an existing file is refused until it is corrected', (subject, definitions, correction) => {
  const path = new Database(newPath()).exec(definitions).close().name
  for (let start = 0; start < 2; start++)
    expect(() => create({ schema: table }, path)).toThrow(`${subject} in ${path} uses`)
  new Database(path).exec(correction).close()
  expect(create({ schema: table }, path).load()).toEqual([])
})

test('a member whose file has such a definition warns, starts and migrates', () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const path = new Database(existingDatabase(table)).exec(trigger).close().name
  const application = { schema: table, migrations: ['DROP TRIGGER IF EXISTS stamp'] }
  const member = create(application, path)
  member.migrate(context)
  member.close()
  create(application, path)
  expect(warn.mock.calls).toEqual([[expect.stringContaining('The trigger stamp')]])
})
