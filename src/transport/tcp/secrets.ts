/** Reads the shared secrets of members, clients and the `quorate-raft` command. */

import { OptionsError, redacted } from '../../base/errors.ts'

/** A TLS handshake lists an id for each secret in its PSK identity, which OpenSSL limits to 128 bytes. */
const maxSecrets = 4

/**
 * Matches a line that is or contains a comment. A random secret may start with a marker such as `//` or `--`,
 * so a line that starts with any marker but `#` is a comment only if it also has a space.
 */
const comment = /^#|^(?:;|\/[/*]|--|<!--).*\s|\s(?:#|;|\/\/)/

/**
 * Returns the secrets in a `secret` option: a text with one secret per line, such as the contents of a file,
 * or a list of such texts. A byte order mark, blank lines and surrounding spaces are ignored. Members,
 * clients and the `quorate-raft` command share these rules. `TcpTransport` calls this function itself; it is
 * exported for a transport of your own.
 * @throws OptionsError if the text has a comment or is UTF-16 or RTF, a secret has fewer than 16 characters,
 * or there are not 1 to 4 secrets. The error does not contain the text
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs'
 * import { parseSecrets } from 'quorate-raft/tcp'
 *
 * const secrets = parseSecrets(readFileSync('/run/secrets/cluster', 'utf8'))
 * ```
 * @experimental
 */
export function parseSecrets(option: string | readonly string[]): string[] {
  // The `quorate-raft` command prints no `fix`, so `expected` must name the cause.
  const refuse = (expected: string, fix: string): never => {
    throw new OptionsError('secret', expected, redacted, fix)
  }
  const generate = 'Generate one with `openssl rand -base64 32`'
  const texts: readonly unknown[] = Array.isArray(option) ? [...(option as unknown[])] : [option]
  if (texts.some((text) => typeof text !== 'string')) refuse('a string, or a list of strings', generate)

  const text = texts.join('\n')
  if (text.includes('\0')) refuse('UTF-8 text, not UTF-16 or binary', 'Save the file as UTF-8')
  // `trim` also removes a byte order mark.
  const secrets = text.split(/[\r\n]/).flatMap((line) => line.trim() || [])
  // Each line of the markup would be a secret that anyone can guess.
  if (secrets.some((line) => line.startsWith('{\\rtf')))
    refuse('plain text, not rich text (RTF)', 'Save the file as plain text')
  if (secrets.some((line) => comment.test(line)))
    refuse(
      'secrets without comments',
      'Anyone could guess a comment. Delete it, or replace a secret that looks like one',
    )
  if (secrets.length === 0 || secrets.some((secret) => secret.length < 16))
    refuse('at least 16 characters for each secret', generate)
  if (secrets.length > maxSecrets) refuse(`1 to ${maxSecrets} secrets`, 'Delete those that are not in use')
  return secrets
}
