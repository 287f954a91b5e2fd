import { createHmac, timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'

/** The `Authorization` header that the members of one cluster send to each other. */
export class Credential {
  readonly header: string

  constructor(cluster: string, secret: string) {
    // Derived, so that a request reveals neither the secret nor a credential for another cluster.
    this.header = `Raft ${createHmac('sha256', secret).update(`http-transport ${cluster}`).digest('hex')}`
  }

  /** Returns whether a request comes from a member. */
  accepts({ authorization = '', origin }: IncomingHttpHeaders): boolean {
    const [actual, expected] = [Buffer.from(authorization), Buffer.from(this.header)]
    // Without a secret, a web page could compute the header. Browsers add Origin to every POST.
    return origin === undefined && actual.length === expected.length && timingSafeEqual(actual, expected)
  }
}
