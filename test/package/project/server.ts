/** Uses the entry points that need files, sockets or other Node.js APIs. */

import { createReadStream, createWriteStream, mkdtempSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { OptionsError } from 'quorate'
import { openHost, openNode, restoreBackup } from 'quorate/node'
import { simulate } from 'quorate/sim'
import { TransportError } from 'quorate/tcp'
import { WalError } from 'quorate/wal'
import { counter, expectEqual } from './portable.js'

function freeAddress(): Promise<string> {
  return new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address() as AddressInfo
      server.close(() => resolve(`127.0.0.1:${port}`))
    })
  })
}

/** Returns the call counts of a simulation, which must be the same in every runtime. */
export async function runServer(): Promise<object> {
  const root = mkdtempSync('data-')
  const options = (name: string) => ({
    name,
    directory: join(root, name),
    stateMachine: counter(),
    tls: { ca: 'tls/ca.pem', cert: 'tls/cert.pem', key: 'tls/key.pem' },
    timeoutMs: 60_000,
    logger: false as const,
  })

  const address = await freeAddress()
  const a = await openNode({ ...options('a'), listen: address })
  await a.propose(1)
  const b = await openNode({ ...options('b'), listen: await freeAddress(), join: [address] })
  await b.propose(2)
  expectEqual([await a.read(), await b.read()], [3, 3])
  const locked: unknown = await openNode(options('a')).catch((error: unknown) => error)
  expectEqual(locked instanceof WalError && locked.code, 'ERR_WAL_LOCKED')
  const portInUse: unknown = await openNode({ ...options('c'), listen: address }).catch(
    (error: unknown) => error,
  )
  expectEqual(portInUse instanceof TransportError && portInUse.code, 'ERR_TRANSPORT_LISTEN')
  await pipeline(b.backup(), createWriteStream(join(root, 'backup')))
  await Promise.all([a, b].map((node) => node.stop({ transfer: false })))

  await restoreBackup({
    name: 'd',
    directory: join(root, 'd'),
    backup: createReadStream(join(root, 'backup')),
  })
  for (const total of [4, 5]) {
    const d = await openNode(options('d'))
    expectEqual((await d.propose(1)).result, total)
    await d.stop()
  }

  const withSecret = (name: string) => ({
    ...options(name),
    tls: undefined,
    secret: 'correct horse battery staple',
  })
  if ('bun' in process.versions || 'deno' in process.versions) {
    const refusal: unknown = await openNode(withSecret('e')).catch((error: unknown) => error)
    expectEqual(refusal instanceof OptionsError && refusal.option, 'secret')
  } else {
    const e = await openNode({ ...withSecret('e'), listen: address })
    const f = await openNode({ ...withSecret('f'), listen: await freeAddress(), join: [address] })
    expectEqual((await f.propose(6)).result, 6)
    await Promise.all([e, f].map((node) => node.stop({ transfer: false })))
  }

  const host = await openHost({ ...options('host'), stateMachine: counter })
  await host.createGroup('orders')
  expectEqual((await (await host.group('orders')).propose(7)).result, 7)
  await host.stop()

  const { calls } = await simulate({
    seed: 1,
    stateMachine: counter,
    workload: async ({ propose }) => void (await propose(1)),
  })
  expectEqual(calls.succeeded > 0, true)
  return calls
}
