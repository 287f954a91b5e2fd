import type { TcpTlsOptions } from 'quorate-raft/tcp'
import { generate } from 'selfsigned'

const algorithms = { keyType: 'ec', curve: 'P-256', algorithm: 'sha256' } as const

/** The tags of GeneralName (RFC 5280, section 4.2.1.6). */
const nameTags = { DNS: 2, URI: 6 } as const

type Extensions = NonNullable<NonNullable<Parameters<typeof generate>[1]>['extensions']>

const caExtensions: Extensions = [
  { name: 'basicConstraints', cA: true, critical: true },
  { name: 'keyUsage', keyCertSign: true, critical: true },
]

interface KeyPair {
  readonly cert: string
  readonly key: string
}

/**
 * A certificate authority in memory. Its own certificate is valid for two days. By default, all certificates
 * have the extensions that examples/tls/make-certificates.sh gives them.
 */
export class TestCa {
  readonly #ca: KeyPair
  #count = 0

  private constructor(cert: string, key: string) {
    this.#ca = { cert, key }
  }

  static async create(name = 'quorate test', usages: Extensions = []): Promise<TestCa> {
    const { cert, private: key } = await generate([{ name: 'commonName', value: name }], {
      ...algorithms,
      ...validity(2),
      extensions: [...caExtensions, ...usages],
    })
    return new TestCa(cert, key)
  }

  /** Returns an intermediate CA. The `ca` of the credentials that it issues is its own certificate. */
  async intermediate(extensions = caExtensions): Promise<TestCa> {
    const { cert, private: key } = await generate([{ name: 'commonName', value: 'intermediate CA' }], {
      ...algorithms,
      ...validity(2),
      ca: this.#ca,
      extensions,
    })
    return new TestCa(cert, key)
  }

  /**
   * Issues credentials for comma-separated subject alternative names, such as
   * `URI:quorate://orders/1, DNS:localhost`. Pass -1 days for an expired certificate.
   */
  async issue(
    names: string,
    days = 2,
    usages: Extensions = [{ name: 'extKeyUsage', serverAuth: true, clientAuth: true }],
    notBeforeDate?: Date,
  ): Promise<TcpTlsOptions> {
    const altNames = names.split(', ').map((name) => {
      const [, kind, value] = /^(DNS|URI):(.+)$/.exec(name) ?? []
      if (value === undefined) throw new Error(`Expected a name that starts with DNS: or URI:, got '${name}'`)
      return { type: nameTags[kind as keyof typeof nameTags], value }
    })
    const { cert, private: key } = await generate([{ name: 'commonName', value: `node-${++this.#count}` }], {
      ...algorithms,
      ...validity(days),
      ...(notBeforeDate === undefined ? {} : { notBeforeDate }),
      ca: this.#ca,
      extensions: [{ name: 'subjectAltName', altNames }, ...usages],
    })
    return { ca: this.#ca.cert, cert, key }
  }
}

/** Returns a period that ends `days` from now, and starts now unless it is already over. */
function validity(days: number): { notBeforeDate: Date; notAfterDate: Date } {
  const now = Date.now()
  const inDays = (count: number): Date => new Date(now + count * 86_400_000)
  return { notBeforeDate: inDays(days > 0 ? 0 : days - 1), notAfterDate: inDays(days) }
}
