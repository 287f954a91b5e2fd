/**
 * Reads PEM text (RFC 7468). OpenSSL stops at a block that it cannot read, and Node.js does not report that,
 * so OpenSSL gets only blocks that have been checked and written again here.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { describeCause, OptionsError, redacted } from '../../base/errors.ts'

export type PemOption = 'ca' | 'cert' | 'key'

/** The files from which the credentials were read, for error messages. */
export type PemPaths = Readonly<Partial<Record<PemOption, string | undefined>>>

/**
 * A block starts a line, or directly follows another block, as after `cat` of a file without a final newline.
 * A block whose first line has been commented out therefore counts as damaged.
 */
const block = /(?:^[^\S\r\n]*|(?<=-----)\s*)-----BEGIN ([A-Z\d ]+)-----((?:(?!-----)[^])*)-----END \1-----/gm

/** What remains of a BEGIN or END line. A word in a comment, such as the subject `FRONT-END`, is not one. */
const boundary = /(?<![\p{L}\p{N}])[-–—](?:BEGIN|END)\b/u

/** Returns each certificate, or for `key` each private key, as a block of its own. Skips other blocks. */
export function readPem(option: PemOption, contents: string | Buffer, paths: PemPaths = {}): string[] {
  const refuse = (problem: string): never => {
    throw new OptionsError(
      `tls.${option}`,
      'valid PEM',
      redacted,
      `${paths[option] ?? 'The text'} ${problem}`,
    )
  }
  const text = String(contents)
  if (text.includes('\0')) refuse('is UTF-16 or binary, such as DER. Save it as PEM in UTF-8')
  if (boundary.test(text.replaceAll(block, '\n')))
    refuse('has a damaged block: a BEGIN or END line is missing or altered')

  const type = option === 'key' ? 'PRIVATE KEY' : 'CERTIFICATE'
  const blocks = [...text.matchAll(block)].flatMap(([, label = '', body = ''], index) => {
    if (option === 'ca' && label === 'X509 CRL') refuse('has a revocation list, which would be ignored')
    const isEncrypted = label.startsWith('ENCRYPTED') || body.includes('DEK-Info:')
    if (isEncrypted) return option === 'key' ? refuse('has an encrypted key. Remove its passphrase') : []

    const damaged = `has a damaged block (number ${index + 1}, ${label})`
    const base64 = body.replaceAll(/\s/g, '')
    if (!/^[A-Za-z\d+/]+=*$/.test(base64)) refuse(`${damaged}: it is not Base64`)
    if (!label.endsWith(type)) return []
    const pem = `-----BEGIN ${label}-----\n${base64.replaceAll(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`
    try {
      void (option === 'key' ? createPrivateKey(pem) : new X509Certificate(pem))
    } catch (cause) {
      refuse(`${damaged}: ${describeCause(cause)}`)
    }
    return pem
  })
  return blocks.length > 0 ? blocks : refuse(`has no ${type} block`)
}

/** Returns whether a path may be a key that was passed in its place, so that an error must not show it. */
export function mayBeKey(path: string): boolean {
  return /-----BEGIN|[A-Za-z\d+/]{64}/.test(path)
}
