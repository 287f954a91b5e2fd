import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TcpTlsOptions } from 'quorate/tcp'

/** A temporary certificate authority. Requires `openssl`. */
export class TestCa {
  readonly #dir = mkdtempSync(join(tmpdir(), 'quorate-ca-'))
  readonly #ca: string
  #count = 0

  constructor(name = 'quorate test') {
    const args = ['req', '-x509', ...keyArgs, '-keyout', 'ca.key', '-out', 'ca.crt', '-days', '2', '-subj']
    this.#openssl([...args, `/CN=${name}`])
    this.#ca = this.#read('ca.crt')
  }

  /**
   * Issues credentials for subject alternative names such as `URI:quorate://orders/1`. Pass -1 days for an
   * expired certificate.
   */
  issue(names: string, days = 2): TcpTlsOptions {
    const name = `node-${++this.#count}`
    writeFileSync(
      join(this.#dir, `${name}.ext`),
      `subjectAltName=${names}\nextendedKeyUsage=serverAuth,clientAuth`,
    )
    this.#openssl([
      'req',
      ...keyArgs,
      '-keyout',
      `${name}.key`,
      '-out',
      `${name}.csr`,
      '-subj',
      `/CN=${name}`,
    ])
    const sign = [
      'x509',
      '-req',
      '-in',
      `${name}.csr`,
      '-CA',
      'ca.crt',
      '-CAkey',
      'ca.key',
      '-CAcreateserial',
    ]
    this.#openssl([...sign, '-days', String(days), '-extfile', `${name}.ext`, '-out', `${name}.crt`])
    return { ca: this.#ca, cert: this.#read(`${name}.crt`), key: this.#read(`${name}.key`) }
  }

  remove(): void {
    rmSync(this.#dir, { recursive: true })
  }

  #openssl(args: readonly string[]): void {
    execFileSync('openssl', args, { cwd: this.#dir, stdio: 'pipe' })
  }

  #read(file: string): string {
    return readFileSync(join(this.#dir, file), 'utf8')
  }
}

const keyArgs = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes']
