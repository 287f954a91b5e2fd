/** Sends bytes that a regular HTTP client would not. */

import { connect, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { eventually } from './cluster.ts'

export const websocketHeaders = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`,
]

export function rawRequest(methodAndPath: string, headers: readonly string[] = [], body = ''): string {
  const length = body === '' ? [] : [`Content-Length: ${body.length}`]
  return [`${methodAndPath} HTTP/1.1`, 'Host: localhost', ...headers, ...length, '', body].join('\r\n')
}

export class RawConnection {
  readonly socket: Socket
  readonly errors: Error[] = []
  received = ''

  constructor(port: number, data: string) {
    this.socket = connect(port, '127.0.0.1')
    this.socket.on('data', (chunk: Buffer) => (this.received += chunk.toString()))
    this.socket.on('error', (error) => this.errors.push(error))
    this.socket.write(data)
    onTestFinished(() => void this.socket.destroy())
  }

  /** Waits for `count` responses or for the connection to close, and returns all status codes received. */
  async statuses(count = Infinity): Promise<number[]> {
    const parse = (): number[] =>
      [...this.received.matchAll(/HTTP\/1\.1 (\d{3})/g)].map(([, code]) => Number(code))
    await eventually(
      () => this.socket.closed || parse().length >= count,
      () => this.received,
    )
    return parse()
  }
}
