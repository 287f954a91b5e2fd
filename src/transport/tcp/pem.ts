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
 * Matches a PEM block, and captures its label and its body. A block starts a line, or directly follows
 * another block, as after `cat` of a file without a final newline. A block whose BEGIN line has been
 * commented out does not match, so its END line is reported as damage.
 */
const block =
  /(?:^[^\S\r\n]*|(?<=-----)\s*)-----BEGIN ((?:[!-,.-~](?:[- ]?[!-,.-~])*)?)-----((?:(?!-----)[^])*)-----END \1-----/gm

const comment = /^[^\S\r\n]*(?:#|;|\/\/).*/gm

/**
 * Matches what remains of a damaged block: a BEGIN or END line with five hyphens, or such a line with altered
 * dashes that is followed by a line's worth of Base64. Any other text may stand between the blocks (RFC 7468
 * §2), such as the subject `FRONT-END` or the heading `---BEGIN prod CA---`.
 */
const remnant = /-----(?:BEGIN|END)\b|(?<![\p{L}\p{N}])[-–—](?:BEGIN|END)\b.{0,80}\s*[A-Za-z\d+/]{60}/u

/** The start of a block whose line breaks were removed, or replaced with spaces as by `echo $PEM`. */
const collapsedBlock = /-----BEGIN [^\r\n]{0,80}-----[^\S\r\n]*[A-Za-z\d+/]{60}/

/** The start of a block whose line breaks are written as `\n`, as in JSON or an environment variable. */
const escapedNewline = /-----BEGIN [^\\\r\n]{0,80}-----(?:\\+r)?\\+n[A-Za-z\d+/]{60}/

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
  const refuseBlock = (offset: number, problem: string): never =>
    refuse(`has a damaged block at line ${text.slice(0, offset).split(/\r\n?|\n/).length}: ${problem}`)
  const escaped = text.search(escapedNewline)
  if (escaped !== -1) refuseBlock(escaped, 'its newlines are written as `\\n`. Replace them with line breaks')
  const betweenBlocks = text.replaceAll(block, blank)
  // A comment extends to the end of its line, so in a collapsed file it would hide the blocks after it.
  const collapsed = betweenBlocks.search(collapsedBlock)
  if (collapsed !== -1)
    refuseBlock(collapsed, 'it is on one line with a comment, or is incomplete. Restore its line breaks')
  const leftover = betweenBlocks.replaceAll(comment, blank).search(remnant)
  if (leftover !== -1) refuseBlock(leftover, 'a BEGIN or END line is missing or altered')

  const type = option === 'key' ? 'PRIVATE KEY' : 'CERTIFICATE'
  const blocks = [...text.matchAll(block)].flatMap(({ 1: label = '', 2: body = '', index }) => {
    if (option === 'ca' && label === 'X509 CRL') refuse('has a revocation list, which would be ignored')
    const isEncrypted = label.startsWith('ENCRYPTED') || body.includes('DEK-Info:')
    if (isEncrypted) return option === 'key' ? refuse('has an encrypted key. Remove its passphrase') : []

    // The match may start with whitespace on an earlier line.
    const offset = text.indexOf('-----', index)
    const base64 = body.replaceAll(/\s/g, '')
    if (!/^[A-Za-z\d+/]+=*$/.test(base64)) refuseBlock(offset, `its ${label} is not Base64`)
    // A label in the wrong case is refused below, instead of being skipped as another type.
    if (!label.toUpperCase().endsWith(type)) return []
    const pem = `-----BEGIN ${label}-----\n${base64.replaceAll(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`
    try {
      void (option === 'key' ? createPrivateKey(pem) : new X509Certificate(pem))
    } catch (cause) {
      refuseBlock(offset, `its ${label} cannot be read: ${describeCause(cause)}`)
    }
    return pem
  })
  return blocks.length > 0 ? blocks : refuse(`has no ${type} block`)
}

/** Replaces text with spaces, so that the rest keeps its lines and offsets. */
function blank(text: string): string {
  return text.replaceAll(/./g, ' ')
}

/** Returns whether a path may be a key that was passed in its place, so that an error must not show it. */
export function mayBeKey(path: string): boolean {
  return /-----BEGIN|[A-Za-z\d+/]{64}/.test(path)
}
