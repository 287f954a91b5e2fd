/** The API token. Servers and clients read it from the environment, which `--token-file` sets. */

export const tokenVariable = 'QUORATE_KV_TOKEN'

/**
 * Returns the token, or `undefined` if none is set. Throws if it is short or not a valid bearer token (RFC
 * 6750 §2.1).
 */
export function readToken(): string | undefined {
  const token = process.env[tokenVariable]?.trim() ?? ''
  if (token === '') return undefined
  if (/^[\w.~+/-]{16,}=*$/.test(token)) return token
  throw new Error(
    'The API token must be at least 16 letters, digits or characters from "-._~+/". To create one, run: openssl rand -hex 32',
  )
}

/** Returns the headers that authenticate a request. */
export function tokenHeaders(): Record<string, string> {
  const token = readToken()
  return token === undefined ? {} : { authorization: `Bearer ${token}` }
}
