/** Configures `kv start --transport http`, in which the HTTP port of a node also carries its Raft traffic. */

import { parseSecrets } from 'quorate-raft/tcp'
import { HttpTransport } from '../../../custom-transport/http-transport.ts'
import { type Address, formatAddress, isLoopback, isWildcard, parseAddress } from '../address.ts'
import type { ServiceOptions } from '../server/service.ts'
import { secretVariable } from './options.ts'
import { hidePasswords } from './text.ts'

interface ApiSettings {
  readonly http: Address
  readonly advertiseHttp: Address
  readonly token: string | undefined
}

/** Replaces the TCP options with an HTTP transport. Throws if the options are inconsistent or insecure. */
export function withHttpTransport(
  { tls, advertise, secret: text, ...options }: ServiceOptions,
  { http, advertiseHttp, token }: ApiSettings,
): ServiceOptions & { readonly transport: HttpTransport } {
  const { name, cluster, members = {}, join = [] } = options
  const [secret, ...otherSecrets] = text === undefined ? [] : parseSecrets(text)
  if (otherSecrets.length > 0) throw new Error('--transport http takes only one secret')
  if (tls !== undefined) throw new Error('the --tls options do not apply to --transport http')

  const address = advertise ?? members[name] ?? formatAddress(advertiseHttp)
  const self = parseReachable(address)
  if (advertise === undefined && self.port !== http.port && self.port !== advertiseHttp.port) {
    throw new Error(
      `--members lists ${address} for this node, but --http is ${formatAddress(http)}. With --transport http, --members takes HTTP addresses`,
    )
  }

  const peers = [...Object.values(members), ...join].map(parseReachable)
  // With a token but no secret, the peer routes would be a way around the token.
  const needsSecret = token !== undefined || [http, self, ...peers].some(({ host }) => !isLoopback(host))
  if (secret === undefined && needsSecret) {
    throw new Error(
      `--transport http needs a secret if the API has a token or an address is not a loopback address. Set ${secretVariable}, or pass --secret-file`,
    )
  }
  if (secret !== undefined && secret === token) throw new Error('the secret must differ from the API token')

  const onRejected = (error: Error): void =>
    console.warn(`node ${name} cannot send to a peer: ${error.message}`)
  const transport = new HttpTransport(address, { cluster, secret, listen: false, onRejected })
  // `listen` opens a port for the `quorate-raft` command, which the same secret protects.
  return { ...options, transport, ...(options.listen !== undefined && { secret }) }
}

function parseReachable(text: string): Address {
  const address = parseAddress(text)
  if (address === null)
    throw new Error(hidePasswords(`expected an address such as 127.0.0.1:8000, got "${text}"`))
  if (isWildcard(address.host)) {
    throw new Error(
      `peers cannot connect to ${text}; use a host name or a specific IP address in --members or --advertise`,
    )
  }
  return address
}
