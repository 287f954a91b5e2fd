/**
 * Dials a port on which nothing listens, and then listens on that port. In the network namespace of this
 * process, the port is the only source port, so every dial is connected to itself.
 *
 * Arguments: the port, and options of the transport as JSON.
 */

import { once } from 'node:events'
import { createServer } from 'node:net'
import { type TcpOptions, TcpTransport } from 'quorate-raft/tcp'
import { deferred } from '../../../src/common/time/async.ts'

const port = Number(process.argv[2])
const options = JSON.parse(process.argv[3] ?? '{}') as Partial<TcpOptions>

const transport = new TcpTransport({ cluster: 'test', listen: { port: 7100 }, onError() {}, ...options })
transport.setPeer(2, `127.0.0.1:${port}`)
const failure = deferred()
await transport.start(1, { receive() {}, unreachable: () => failure.resolve(), snapshotSent() {} })
transport.send([{ type: 'MsgHeartbeat', from: 1, to: 2, term: 1, commit: 0, context: null }])
await failure.promise
await transport.stop()

const server = createServer().listen(port, '127.0.0.1')
await once(server, 'listening')
process.stdout.write('listening\n')
server.close()
