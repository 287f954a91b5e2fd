/** Secrets, PEM files and addresses as people save and type them. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'quorate-raft/client'
import { map } from 'quorate-raft/machines'
import { parseSecrets } from 'quorate-raft/tcp'
import { expect, test } from 'vitest'
import { TlsLoader } from '../../../src/transport/tcp/tls-files.ts'
import { readTls } from '../../../src/transport/tcp/tls.ts'
import { TestCa } from '../../../tools/support/certificates.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { freeAddress } from '../../node/nodes.ts'
import { quorate } from '../../support/command.ts'
import { skipOn } from '../../support/runtimes.ts'

const utf16 = (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le').toString()

const secrets = ['//3pQ8rT1xZ5bL7cK0mW2y==', 'H4jF6dS9aG1eU3iO#5nB7s']

test.each([secrets.join('\n'), `\uFEFF\r\n ${secrets.join(' \r\n\r\n\t')}\r\n`])(
  'reads the same secrets from %j and from its lines',
  (text) => {
    expect(parseSecrets(text)).toEqual(secrets)
    expect(parseSecrets(text.split('\n'))).toEqual(secrets)
  },
)

test.each([
  [`# Ansible managed\n${secrets[0]}`, 'comment'],
  [`\uFEFF#short\n${secrets[0]}`, 'comment'],
  [`// Managed by Puppet\n${secrets[0]}`, 'comment'],
  [`; Managed by Puppet\n${secrets[0]}`, 'comment'],
  [`${secrets[0]} # the old one`, 'comment'],
  [`#${secrets[0]}`, 'replace a secret that looks like one'],
  [utf16(`${secrets[0]}\r\n`), 'UTF-16'],
  [' \n', 'at least 16'],
])('refuses the secret file %j', (text, cause) => {
  expect(() => parseSecrets(text)).toThrow(cause)
  expect(() => parseSecrets(text.split('\n'))).toThrow(cause)
})

test.each([
  ['comment', `# Ansible managed\n${secrets[0]}`],
  ['UTF-16', utf16(`${secrets[0]}\r\n`)],
  ['RTF', `{\\rtf1\\ansi\\ansicpg1252\n\\f0\\fs24 ${secrets[0]}}`],
])('the command names the cause of a refused secret file: %s', async (cause, text) => {
  skipOn('Bun', 'Bun refuses `secret`')
  const file = join(temporaryDirectory(), 'secret')
  writeFileSync(file, text)
  const { code, error } = await quorate('status', '--endpoints', await freeAddress(), '--secret-file', file)
  expect(code).toBe(2)
  expect(error).toContain(cause)
  expect(error).not.toContain(secrets[0])
})

const issue = async (name: string) => {
  const { ca, cert, key } = await (await TestCa.create(name)).issue('URI:quorate://quorate/a')
  return { ca: String(ca), cert: String(cert), key: String(key) }
}
const tls = await issue('old')
const next = await issue('next')
const oneLine = (text: string) => text.replaceAll('\n', ' ')
const parameters = '-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n'

test.each([
  ['no newline between the blocks', tls.ca.trim() + next.ca],
  ['byte order marks and CRLF', `\uFEFF${tls.ca.trim()}\uFEFF${next.ca}`.replaceAll('\n', '\r\n')],
  ['indentation and comments', `# old\n${tls.ca}\nsubject=next\n${next.ca}`.replaceAll(/^/gm, '  ')],
  ['-END in a comment', `subject=CN = FRONT-END CA\n${tls.ca}# O=RE-BEGIN Ltd\n${next.ca}`],
  [
    'headings',
    `# ---BEGIN prod CA---\n${tls.ca}# -----END prod CA-----\n---BEGIN NEXT---\n${next.ca}---END---`,
  ],
  ['a block that is commented out', tls.ca + tls.cert.replaceAll(/^/gm, '# ') + '\n' + next.ca],
  ...['X9.42 DH PARAMETERS', 'PKCS #7 SIGNED DATA', 'a-b_c', ''].map((label) => [
    `the label "${label}"`,
    tls.ca + parameters.replaceAll('EC PARAMETERS', label) + next.ca,
  ]),
  ['spaces for line breaks', oneLine(`${tls.ca}${next.ca}# the end`)],
  ['a comment after each collapsed block', `${oneLine(tls.ca)}# old\n${oneLine(next.ca)}# next\n`],
  [
    'a comment that quotes the boundaries',
    `# From -----BEGIN CERTIFICATE----- to -----END CERTIFICATE-----\n${tls.ca}${next.ca}`,
  ],
  ['blocks of other types', parameters + tls.ca + tls.key + next.ca],
])('passes on both certificates of a CA file with %s', (_, ca) => {
  expect(readTls({ ...tls, ca }).ca).toEqual([tls, next].flatMap((one) => readTls(one).ca))
})

test.each([
  ['between the blocks', oneLine(`${tls.ca}# next\n${next.ca}`)],
  ['before the first block', oneLine(`# old\n${tls.ca}${next.ca}`)],
  ['before each block', oneLine(`; old\n${tls.ca}; next\n${next.ca}`)],
  ['and no spaces', `${tls.ca}// next\n${next.ca}`.replaceAll('\n', '')],
  ['after an intact file', `${tls.ca}\n${oneLine(`# next\n${next.ca}`)}`],
])('refuses a collapsed CA file with a comment %s', (_, ca) => {
  expect(() => readTls({ ...tls, ca })).toThrow('it is on one line with a comment')
})

test('reads the certificate and the key from one file', () => {
  const both = parameters + tls.key.trim() + tls.cert
  expect(readTls({ ca: tls.ca, cert: both, key: both })).toEqual(readTls(tls))
})

test.each([
  ['ca', 'has a damaged block', tls.ca + next.ca.slice(0, 200)],
  ['ca', 'has a damaged block', tls.ca + next.ca.slice(3)],
  ['ca', 'has a damaged block', `${tls.ca}\n# ${next.ca}`],
  ['ca', 'has a damaged block', tls.ca.trim() + next.ca.replaceAll('-----', '—')],
  ['ca', 'has a damaged block at line 2', `#\n${next.ca.replaceAll('-----', '---')}${tls.ca}`],
  ['ca', 'has a damaged block at line 1', next.ca.replaceAll('CERTIFICATE', 'certificate') + tls.ca],
  ['ca', 'has a damaged block at line 3: a BEGIN or END', `# old\r\n\r\n${next.ca.slice(0, 200)}\n${tls.ca}`],
  ['ca', 'has a damaged block at line 1: its newlines are written as `\\n`', JSON.stringify(tls.ca)],
  ['key', 'has a damaged block at line 1: its newlines', tls.key.replaceAll('\n', '\\r\\n')],
  [
    'cert',
    `has a damaged block at line ${tls.cert.trim().split('\n').length + 2}: its CERTIFICATE cannot be read`,
    `${tls.cert.trim()}\n\n${next.ca.replace(/\n.*\n/, '\n')}`,
  ],
  ['cert', 'has no CERTIFICATE', tls.key],
  ['key', 'is UTF-16', utf16(tls.key)],
  ['key', 'has an encrypted key', tls.key.replaceAll(/(BEGIN|END) /g, '$1 ENCRYPTED ')],
  ['key', 'matches the first certificate', next.key],
] as const)('says that the file of `%s` %s (%#)', async (option, cause, text) => {
  const path = join(temporaryDirectory(), 'file.pem')
  writeFileSync(path, text)
  await expect(new TlsLoader({ ...tls, [option]: path }, 'quorate', 'a').load()).rejects.toThrow(
    `${path} ${cause}`,
  )
})

test.each([
  'tcp://ann:hunter2@127.0.0.1:1',
  'ann:hunter,2@127.0.0.1:1',
  'tcp://127.0.0.1:1?password=hunter2',
  '127.0.0.1:1;127.0.0.1:2',
])('an error names the entry %s without its password', async (address) => {
  const connecting = connect({ endpoints: [' 127.0.0.1:1 ', address], machines: { data: map() } })
  await expect(connecting).rejects.toThrow(/^(?!.*hunter).*endpoints\[1\]/)
  expect((await quorate('status', '--endpoints', address)).error).toMatch(/^(?!.*hunter).*host:port/)
})

test('an unreadable file is named with its carriage return, but a secret in its place is not', async () => {
  const file = join(temporaryDirectory(), 'file')
  writeFileSync(file, secrets.join('\n'))
  const errorFor = async (path: string) => (await quorate('status', '--secret-file', path)).error
  expect(await errorFor(`${file}\r`)).toContain(`${file}\\r`)
  expect(await errorFor('missing\r')).toContain('ends with a carriage return')
  expect(await errorFor(`${file}-missing`)).toContain(`${file}-missing`)
  for (const secret of ['hunter2', '/hunter2', 'hunt/er2'])
    expect(await errorFor(secret)).not.toContain('er2')

  const loader = new TlsLoader({ ...tls, ca: `${file}\r` }, 'quorate', 'a')
  await expect(loader.load()).rejects.toThrow(`open "${file}\\r"`)
})
