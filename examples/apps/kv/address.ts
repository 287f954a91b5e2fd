export interface Address {
  readonly host: string
  readonly port: number
}

/** Parses `name:9000`, `10.0.0.1:9000` or `[::1]:9000`. Returns `null` for invalid input. */
export function parseAddress(text: string): Address | null {
  const [, host, digits] = /^([!-~]{1,255}):(\d{1,5})$/.exec(text) ?? []
  const port = Number(digits)
  if (host === undefined || /[@/]/.test(host) || port < 1 || port > 65_535) return null
  return { host: host.replace(/^\[(.+)\]$/, '$1'), port }
}

export function isLoopback(host: string): boolean {
  return /^(localhost|127(\.\d+){3}|::1)$/i.test(host)
}

/**
 * Returns whether `host` stands for all interfaces, so that a server can bind it but a client cannot connect
 * to it.
 */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::'
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
