import { TcpTransport } from '../../transport/tcp/tcp-transport.ts'

/**
 * The transport of a node without any address, which has no peers. It never listens, because every user of
 * the host could read the data through a port. It keeps the limits of TCP, so that the log can be replicated
 * if the cluster grows later.
 */
export class PortlessTransport extends TcpTransport {
  override start(): Promise<void> {
    return Promise.resolve()
  }

  override send(): void {}
}
