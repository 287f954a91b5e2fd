/** Uses the entry points that need files, sockets or other Node.js APIs. */

import { createReadStream, createWriteStream, existsSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { CommandRejectedError, connect } from 'quorate-raft/client'
import { defineMachine, map } from 'quorate-raft/machines'
import { openNode, OptionsError, restoreBackup, TransportError, WalError } from 'quorate-raft/node'
import { counter, expectEqual } from './portable.js'

const isDeno = 'deno' in process.versions
const tlsFiles = { ca: 'tls/ca.pem', cert: 'tls/cert.pem', key: 'tls/key.pem' }
/** Deno refuses `tls`, so its members and clients use plaintext on loopback. */
const tls = isDeno ? undefined : tlsFiles

/** Returns an address on one of the ports that tools/check-package has reserved. */
function reservedAddress(n: number): string {
  return `127.0.0.1:${process.env['QUORATE_TEST_PORTS']?.split(',')[n]}`
}

export async function runServer(): Promise<void> {
  const root = mkdtempSync('data-')
  const options = (name: string) => ({
    name,
    directory: join(root, name),
    stateMachine: counter(),
    tls,
    timeoutMs: 60_000,
    logger: false as const,
  })
  const alone = (name: string) => ({ ...options(name), tls: undefined })

  const address = reservedAddress(0)
  await (await openNode(alone('a'))).stop()
  const a = await openNode({ ...options('a'), listen: address, join: [reservedAddress(1)] })
  await a.propose(1)
  const b = await openNode({ ...options('b'), listen: reservedAddress(1), join: [address] })
  await b.propose(2)
  expectEqual([await a.read(), await b.read()], [3, 3])
  const locked: unknown = await openNode(alone('a')).catch((error: unknown) => error)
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
    const d = await openNode(alone('d'))
    expectEqual((await d.propose(1)).result, total)
    await d.stop()
  }

  const withSecret = (name: string) => ({
    ...options(name),
    tls: undefined,
    secret: 'correct horse battery staple',
  })
  if ('bun' in process.versions || isDeno) {
    await expectRefusal(openNode({ ...withSecret('e'), listen: address }), 'secret')
  } else {
    await (await openNode(alone('e'))).stop()
    const e = await openNode({ ...withSecret('e'), listen: address, join: [reservedAddress(2)] })
    const f = await openNode({ ...withSecret('f'), listen: reservedAddress(2), join: [address] })
    expectEqual((await f.propose(6)).result, 6)
    await Promise.all([e, f].map((node) => node.stop({ transfer: false })))
  }

  if (isDeno) {
    await expectRefusal(openNode({ ...options('e'), tls: tlsFiles }), 'tls')
    await expectRefusal(connect({ endpoints: [address], machines: { flags: map() }, tls: tlsFiles }), 'tls')
    expectEqual(existsSync(join(root, 'e')), false)
  }

  await runClient(join(root, 'g'), address)
}

/** Expects an error that refuses `option` because of the runtime. */
async function expectRefusal(call: Promise<unknown>, option: 'secret' | 'tls'): Promise<void> {
  const refusal: unknown = await call.catch((error: unknown) => error)
  expectEqual(refusal instanceof OptionsError && refusal.option, option)
  expectEqual(String(refusal).includes(`because ${isDeno ? 'Deno' : 'Bun'} `), true)
}

async function runClient(directory: string, address: string): Promise<void> {
  const stock = defineMachine({
    state: () => ({ count: 1 }),
    commands: {
      take({ state }) {
        if (state.count === 0) throw new CommandRejectedError('sold-out')
        return --state.count
      },
    },
  })
  const shared = { machines: { stock }, tls, timeoutMs: 60_000, logger: false as const }
  const node = await openNode({ ...shared, name: 'g', directory, listen: address })
  const client = await connect({ ...shared, endpoints: [address] })
  expectEqual(await client.machines.stock.take(), 0)
  const rejection: unknown = await client.machines.stock.take().catch((error: unknown) => error)
  expectEqual(rejection instanceof CommandRejectedError && rejection.reason, 'sold-out')
  await client.close()
  await node.stop()
}
