/** Follows "Secure a cluster" with the `openssl` on the PATH. */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { TestCa } from '../../tools/support/certificates.ts'
import { guidePorts } from '../../tools/support/ports.ts'
import { TestProcess } from '../../tools/support/processes.ts'
import { readSource, repository } from '../../tools/support/repository.ts'
import { execFileSync, spawnSync } from '../../tools/support/sync-processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { quorate } from '../support/command.ts'
import { cluster, useProject } from './project.ts'

const ports = await guidePorts()
const project = useProject(ports.substitute)
const script = 'examples/tls/make-certificates.sh'

function make(cwd: string, ...args: string[]) {
  return spawnSync('sh', [join(repository, script), ...args], { cwd, encoding: 'utf8' })
}

const read = (cwd: string, file: string): string => readFileSync(join(cwd, 'tls', file), 'utf8')

test('the guide leads to three members, an operator and two restricted clients', async () => {
  const cwd = join(project, 'docs/guide')
  cpSync(join(repository, script), join(project, 'node_modules/quorate-raft', script))
  const [, commands = ''] = /^```sh\n(.*?)^```$/ms.exec(readSource('docs/guide/secure-a-cluster.md')) ?? []
  execFileSync('sh', ['-e'], { cwd, input: commands.replace('node_modules', '../../$&'), stdio: 'pipe' })

  const statusAs = (name: string) =>
    quorate(
      'status',
      `--endpoints=127.0.0.1:${ports.raft(0)}`,
      '--cluster=orders',
      `--ca=${cwd}/tls/ca.crt`,
      `--cert=${cwd}/tls/${name}.crt`,
      `--key=${cwd}/tls/${name}.key`,
    )
  cluster('secure-member.ts', cwd, ['a', 'b', 'c']).start(0, 1, 2)
  await vi.waitFor(async () => expect((await statusAs('alice')).out).toContain('HEALTHY'), 60_000)
  expect((await statusAs('gateway')).error).toContain('Expected a certificate for quorate-admin://orders/')

  const run = (name: string) => new TestProcess([join(cwd, 'secure-client.ts'), name], { cwd }).result()
  expect(await run('gateway')).toMatchObject({ code: 0, out: '1\n' })
  const refused = await run('reports')
  expect(refused.code).toBe(1)
  expect(refused.error).toContain('ERR_PERMISSION_DENIED')
})

test('the script renews a certificate with the same CA, and replaces no file unasked', () => {
  const cwd = temporaryDirectory()
  expect(make(cwd, 'orders', 'member:a').status).toBe(0)
  const [ca, first] = [read(cwd, 'ca.crt'), read(cwd, 'a.crt')]
  expect(statSync(join(cwd, 'tls/a.key')).mode & 0o077).toBe(0)
  for (const argument of ['client:a', 'client:ca', 'client:../x', 'client:x,URI:y', 'client:', 'voter:b'])
    expect(make(cwd, 'orders', argument).status, argument).toBe(2)
  expect(read(cwd, 'a.crt')).toBe(first)

  rmSync(join(cwd, 'tls/a.crt'))
  expect(make(cwd, 'orders', 'member:a', `client:${'n'.repeat(128)}`).status).toBe(0)
  expect(new X509Certificate(read(cwd, 'a.crt')).verify(new X509Certificate(ca).publicKey)).toBe(true)

  rmSync(join(cwd, 'tls/ca.key'))
  expect(make(cwd, 'orders', 'member:b').stderr).toContain('put both ca.crt and ca.key into tls')
  expect(read(cwd, 'ca.crt')).toBe(ca)
})

/** Expects that the certificate of `name` is signed by the CA, and belongs to its key. */
function expectIssued(cwd: string, name: string): void {
  const certificate = new X509Certificate(read(cwd, `${name}.crt`))
  expect(certificate.verify(new X509Certificate(read(cwd, 'ca.crt')).publicKey)).toBe(true)
  expect(certificate.checkPrivateKey(createPrivateKey(read(cwd, `${name}.key`)))).toBe(true)
}

test('the script can be repeated after a run without the configuration of OpenSSL', () => {
  const cwd = temporaryDirectory()
  const env = { ...process.env, OPENSSL_CONF: join(cwd, 'missing.cnf') }
  expect(spawnSync('sh', [join(repository, script), 'orders', 'member:a'], { cwd, env }).status).toBe(1)
  expect(readdirSync(join(cwd, 'tls'))).toEqual([])

  expect(make(cwd, 'orders', 'member:a').status).toBe(0)
  expectIssued(cwd, 'a')
})

test('the script can be repeated after a run with the wrong key of the CA', () => {
  const cwd = temporaryDirectory()
  make(cwd, 'orders', 'operator:alice')
  const [key, ca] = [read(cwd, 'ca.key'), read(cwd, 'ca.crt')]
  writeFileSync(join(cwd, 'tls/ca.key'), read(cwd, 'alice.key'))
  expect(make(cwd, 'orders', 'member:a').status).toBe(1)
  expect(read(cwd, 'ca.key')).toBe(read(cwd, 'alice.key'))

  writeFileSync(join(cwd, 'tls/ca.key'), key)
  expect(make(cwd, 'orders', 'member:a').status).toBe(0)
  expectIssued(cwd, 'a')
  expect(read(cwd, 'ca.crt')).toBe(ca)
})

test.each(['voter:b', 'client:a'])('the script can be repeated after the later argument %s', (mistake) => {
  const cwd = temporaryDirectory()
  expect(make(cwd, 'orders', 'member:a', mistake).status).toBe(2)
  expect(make(cwd, 'orders', 'member:a', 'member:.b').status).toBe(0)
  expectIssued(cwd, 'a')
  expectIssued(cwd, '.b')
})

/** Runs the script with a `program` on the PATH that runs the real one, and then the shell code `after`. */
function makeWith(program: string, after: string, cwd: string, ...args: string[]) {
  const bin = temporaryDirectory()
  const code = `#!/bin/sh\nPATH=\${PATH#*:}\n${program} "$@" || exit\n${after}\nexit 0\n`
  writeFileSync(join(bin, program), code, { mode: 0o755 })
  const env = { ...process.env, PATH: `${bin}:${process.env['PATH']}`, SCRIPT: join(repository, script) }
  return spawnSync('sh', [env.SCRIPT, ...args], { cwd, env, encoding: 'utf8' })
}

test('the script refuses a run that overlaps another, which is not disturbed', () => {
  const cwd = temporaryDirectory()
  const overlap = `[ "$1" = req ] && { sh "$SCRIPT" orders member:b; echo "status $?"; }`
  const first = makeWith('openssl', overlap, cwd, 'orders', 'member:a')
  expect(first).toMatchObject({ status: 0, stdout: 'status 2\nstatus 2\n' })
  expect(first.stderr).toContain('another run is in progress')

  expect(make(cwd, 'orders', 'member:b', 'member:staging').status).toBe(0)
  for (const name of ['a', 'b', 'staging']) expectIssued(cwd, name)
})

test('the script says how to continue after a killed run, whose keys stay private', () => {
  const cwd = temporaryDirectory()
  const killed = makeWith('openssl', '[ "$1" = req ] && kill -KILL $PPID', cwd, 'orders', 'member:a')
  expect(killed.signal).toBe('SIGKILL')
  expect(statSync(join(cwd, 'tls/staging')).mode & 0o077).toBe(0)
  expect(make(cwd, 'orders', 'member:a').stderr).toContain('delete tls/staging')

  rmSync(join(cwd, 'tls/staging'), { recursive: true })
  expect(make(cwd, 'orders', 'member:a').status).toBe(0)
  expectIssued(cwd, 'a')
})

test.each([
  ['no file if it is interrupted while it signs', 'openssl', '[ "$1" = req ] && kill $PPID', []],
  [
    'all files if it is interrupted while it moves them',
    'mv',
    'kill $PPID',
    ['a.crt', 'a.key', 'ca.crt', 'ca.key'],
  ],
  // OpenSSL does not report that it has failed to write a certificate to a full disk.
  ['no file if a certificate is empty', 'openssl', 'case $* in *-CAkey*) : >tls/staging/a.crt ;; esac', []],
])('the script leaves %s', (_, program, after, files) => {
  const cwd = temporaryDirectory()
  const { status } = makeWith(program, after, cwd, 'orders', 'member:a')
  expect(status).toBe(files.length === 0 ? 1 : 0)
  expect(readdirSync(join(cwd, 'tls')).sort()).toEqual(files)
})

test('the script ignores the empty serial file that an earlier version has left on a full disk', () => {
  const cwd = temporaryDirectory()
  mkdirSync(join(cwd, 'tls'))
  writeFileSync(join(cwd, 'tls/ca.srl'), '')
  for (const names of [['member:a', 'member:b'], ['member:c']])
    expect(make(cwd, 'orders', ...names).status).toBe(0)
  const serials = ['a', 'b', 'c'].map((name) => new X509Certificate(read(cwd, `${name}.crt`)).serialNumber)
  expect(new Set(serials).size).toBe(3)
})

// OpenSSL 1.1.1 adds no key identifiers, so only the subject tells the CAs apart during a rotation.
test('the script gives each CA another subject', () => {
  const [first, second] = [temporaryDirectory(), temporaryDirectory()].map((cwd) => {
    make(cwd, 'orders', 'member:a')
    return new X509Certificate(read(cwd, 'ca.crt')).subject
  })
  expect(first).not.toBe(second)
})

/**
 * Returns the extensions of a certificate, except the key identifiers, which only some OpenSSL versions add.
 */
function extensionsOf(pem: unknown): string[] {
  const text = execFileSync('openssl', ['x509', '-noout', '-text'], { input: String(pem), encoding: 'utf8' })
  const [, section = ''] = /X509v3 extensions:\n(.*?)\n +Signature Algorithm/s.exec(text) ?? []
  return section
    .split(/\n(?= {12}\S)/)
    .map((extension) => extension.replaceAll(/\s+/g, ' ').trim())
    .filter((extension) => !extension.includes('Key Identifier'))
    .sort()
}

// Otherwise the other tests could pass on a runtime that refuses the certificates that users have.
test('the certificates of the tests have the extensions of those from the script', async () => {
  const cwd = temporaryDirectory()
  make(cwd, 'orders', 'member:a')
  expect(extensionsOf(read(cwd, 'ca.crt'))).toContain('X509v3 Basic Constraints: critical CA:TRUE')

  const { ca, cert } = await (await TestCa.create()).issue('URI:quorate://orders/a')
  expect(extensionsOf(ca)).toEqual(extensionsOf(read(cwd, 'ca.crt')))
  expect(extensionsOf(cert)).toEqual(extensionsOf(read(cwd, 'a.crt')))
})
