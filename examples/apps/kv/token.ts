/** The API token. Servers and clients read it from the environment, which `--token-file` sets. */

export const tokenVariable = 'QUORATE_KV_TOKEN'

/** Returns the token, or `undefined` if none is set. Throws if it is invalid. */
export function readToken(): string | undefined {
  const text = process.env[tokenVariable] ?? ''
  return text.trim() === '' ? undefined : parseToken(text)
}

/** Throws if the token is short or not a valid bearer token (RFC 6750 §2.1). */
export function parseToken(text: string): string {
  const token = text.trim()
  if (/^[\w.~+/-]{16,}=*$/.test(token)) return token
  if (token.includes('\0')) throw new Error('The API token is UTF-16. Save its file as UTF-8')
  if (/(^|\s)#/.test(token)) throw new Error('The API token has a comment. Delete that comment')
  throw new Error(
    'The API token must be at least 16 letters, digits or characters from "-._~+/". To create one, run: openssl rand -hex 32',
  )
}

/** Returns the headers that authenticate a request. */
export function tokenHeaders(): Record<string, string> {
  const token = readToken()
  return token === undefined ? {} : { authorization: `Bearer ${token}` }
}
