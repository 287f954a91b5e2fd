/** Reads what each released version wrote to disk and to the network (docs/reference/compatibility.md). */

import { cpSync, createReadStream, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { decodeMessage, encodeMessage } from 'quorate/codec'
import { openHost, openNode, restoreBackup } from 'quorate/node'
import { describe, expect, test } from 'vitest'
import { systemClock } from '../../src/node/util/clock.ts'
import { decodeRequest, encodeRequest } from '../../src/node/cluster/request-envelope.ts'
import { encodeHeader, FrameReader, FrameType } from '../../src/transport/tcp/framing.ts'
import {
  decodeHello,
  decodeReply,
  encodeHello,
  encodeReply,
  handshakeSize,
  type Hello,
} from '../../src/transport/tcp/handshake.ts'
import { take } from '../machines/cluster.ts'
import { temporaryDirectory } from '../support/temporary.ts'
import { commonOptions, type Connection, list, machines } from './application.ts'

const fixtures = fileURLToPath(new URL('fixtures', import.meta.url))
const items = ['in a session', 'with a key', { forwarded: true }, [['key', 1]], 'last']

/** Decodes one direction of a connection, and encodes the result again. */
function transcode(side: keyof Connection, bytes: Buffer): { values: unknown[]; bytes: Buffer } {
  const handshake = bytes.subarray(0, handshakeSize(bytes))
  const values: unknown[] = [side === 'dialer' ? decodeHello(handshake) : decodeReply(handshake)]
  const chunks: Uint8Array[] = [
    side === 'dialer' ? encodeHello(values[0] as Hello) : encodeReply(decodeReply(handshake)),
  ]
  const limits = Object.fromEntries(Object.values(FrameType).map((type) => [type, bytes.length]))
  new FrameReader(limits, (type, payload) => {
    let encoded: Uint8Array = payload
    if (type === FrameType.message) {
      values.push(decodeMessage(payload))
      encoded = encodeMessage(decodeMessage(payload))
    } else if (type === FrameType.request) {
      const request = decodeRequest(payload.subarray(4))
      values.push(request)
      encoded = Buffer.concat([payload.subarray(0, 4), encodeRequest(request)])
    } else values.push({ type, payload: payload.toString('latin1') })
    chunks.push(encodeHeader(type as FrameType, [encoded]), encoded)
  }).push(bytes.subarray(handshake.length))
  return { values, bytes: Buffer.concat(chunks) }
}

/** The release candidates whose data cannot be read. */
const unsupported = ['1.0.0-rc.2']

describe.each(unsupported)('the data of version %s is refused, and left intact', (version) => {
  const refusal = {
    code: 'ERR_UNSUPPORTED_FORMAT',
    message: expect.stringContaining('before quorate 1.0.0-rc.3') as string,
  }
  const filesIn = (directory: string) =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => statSync(join(directory, name)).isFile())
      .map((name) => [name, readFileSync(join(directory, name), 'base64')])

  test.each(['node', 'host'])("a %s's directory", async (kind) => {
    const directory = temporaryDirectory()
    cpSync(join(fixtures, version, kind), directory, { recursive: true })
    const options = { ...commonOptions, name: 'a', directory }
    const before = filesIn(directory)
    const opened =
      kind === 'node'
        ? openNode({ ...options, stateMachine: list() })
        : openHost({ ...options, stateMachine: list })
    await expect(opened).rejects.toMatchObject(refusal)
    expect(filesIn(directory)).toEqual(before)
  })

  test('a backup', async () => {
    const backup = createReadStream(join(fixtures, version, 'node.backup'))
    await expect(restoreBackup({ name: 'a', directory: temporaryDirectory(), backup })).rejects.toMatchObject(
      refusal,
    )
  })
})

describe.each(readdirSync(fixtures).filter((version) => !unsupported.includes(version)))(
  'version %s',
  (version) => {
    function copy(name: string): string {
      const directory = temporaryDirectory()
      cpSync(join(fixtures, version, name), directory, { recursive: true })
      return directory
    }

    test("a node's directory keeps its state, members and idempotency keys", async () => {
      // The cluster remembers idempotency keys for a limited time, and the fixture only gets older.
      const clock = { ...systemClock, wallTime: () => 0 }
      await using node = await openNode({
        ...commonOptions,
        name: 'a',
        directory: copy('node'),
        stateMachine: list(),
        clock,
      })
      expect(await node.read()).toEqual(items)
      expect(node.members().map(({ name }) => name)).toEqual(['a'])
      expect((await node.propose('with a key', { idempotencyKey: 'first' })).result).toBe(2)
      expect((await node.propose({ forwarded: true }, { idempotencyKey: 'second' })).result).toBe(3)
      expect((await node.propose('new')).result).toBe(items.length + 1)
    })

    test("a host's directory keeps its groups", async () => {
      await using host = await openHost({
        ...commonOptions,
        name: 'a',
        directory: copy('host'),
        stateMachine: list,
      })
      for (const name of ['orders', 'users'])
        expect(await (await host.group(name)).read()).toEqual([`${name} 1`, `${name} 2`])
      await expect(host.createGroup('deleted')).rejects.toMatchObject({ reason: 'deleted' })
    })

    test('machines keep their fields, rows, events and timers', async () => {
      await using node = await openNode({
        ...commonOptions,
        name: 'a',
        directory: copy('machines'),
        machines,
      })
      const { notes, values } = node.machines
      expect(await notes.all()).toEqual([2, ['in the log', new Date(2)], ['in the snapshot', new Date(1)]])
      expect(await take(values.watch({ after: '0' }), 3)).toMatchObject([
        { event: { type: 'set', key: 'kept' } },
        { event: { type: 'set', key: 'expiring' } },
        { event: { type: 'expire', key: 'expiring' } },
      ])
      expect((await values.list()).entries).toEqual([['kept', 1]])
    })

    test('a backup of machines keeps their rows, locks and jobs', async () => {
      const member = { name: 'restored', directory: temporaryDirectory() }
      await restoreBackup({ ...member, backup: createReadStream(join(fixtures, version, 'machines.backup')) })
      await using node = await openNode({ ...commonOptions, ...member, machines })
      expect(await node.machines.values.get('kept')).toBe(1)
      expect(await node.machines.locks.query()).toMatchObject({ held: [{ name: 'held', member: 'a' }] })
      expect(await node.machines.jobs.list()).toMatchObject([{ name: 'paused', isPaused: true }])

      const { jobs } = node.machines
      const run = new Promise((resolve) => jobs.schedule('paused', { everyMs: 86_400_000 }, resolve))
      await jobs.trigger('paused')
      expect(await run).toMatchObject({ attempt: 1 })
    })

    test('a backup is restored', async () => {
      const member = { name: 'restored', directory: temporaryDirectory() }
      await restoreBackup({ ...member, backup: createReadStream(join(fixtures, version, 'node.backup')) })
      await using node = await openNode({ ...commonOptions, ...member, stateMachine: list() })
      expect(await node.read()).toEqual(items)
    })

    test('network traffic decodes to the same values, and encodes to the same bytes', async () => {
      const connections = JSON.parse(
        readFileSync(join(fixtures, version, 'connections.json'), 'utf8'),
      ) as Connection[]
      const lines = connections.flatMap((connection, i) =>
        (['dialer', 'listener'] as const).flatMap((side) => {
          const { values, bytes } = transcode(side, Buffer.from(connection[side], 'base64'))
          expect(bytes.toString('base64')).toBe(connection[side])
          return values.map((value) => `${i} ${side} ${toJson(value)}\n`)
        }),
      )
      await expect(lines.join('')).toMatchFileSnapshot(join(fixtures, version, 'connections.txt'))
    })
  },
)

function toJson(value: unknown): string {
  return JSON.stringify(value, (_, item: unknown) =>
    item instanceof Uint8Array ? Buffer.from(item).toString('hex') : item,
  )
}
