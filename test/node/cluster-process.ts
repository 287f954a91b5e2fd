/**
 * Starts a member in each of three `node:cluster` workers, all with the same port, and prints their outcomes
 * as JSON. Usage: `cluster-process openNode|TcpTransport DIRECTORY PORT`
 */

import cluster from 'node:cluster'
import { once } from 'node:events'
import { join } from 'node:path'
import { openNode } from 'quorate-raft/node'
import { TcpTransport } from 'quorate-raft/tcp'

/** The address of a member that started, or else its error. */
export interface Outcome {
  readonly address?: string | null | undefined
  readonly code?: string
  readonly message?: string
}

const [kind, root = '', port] = process.argv.slice(2)

async function start(name: string): Promise<string | null | undefined> {
  const stateMachine = { apply() {}, snapshot: () => new Uint8Array(1), restore() {} }
  const options = { name, directory: join(root, name), listen: `127.0.0.1:${port}`, logger: false } as const
  if (kind === 'openNode') await openNode({ ...options, stateMachine })
  else {
    const transport = new TcpTransport({ cluster: 'test', listen: { port: Number(port) } })
    await transport.start(1, { receive() {}, unreachable() {}, snapshotSent() {} })
    return transport.advertisedAddress
  }
  return options.listen
}

if (cluster.isPrimary) {
  const workers = [1, 2, 3].map(() => cluster.fork())
  const outcomes = await Promise.all(workers.map((worker) => once(worker, 'message')))
  process.stdout.write(JSON.stringify(outcomes.flat().filter(Boolean)))
  for (const worker of workers) worker.process.kill('SIGKILL')
} else
  try {
    process.send!({ address: await start(`worker-${cluster.worker!.id}`) })
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    process.send!({ code, message })
  }
