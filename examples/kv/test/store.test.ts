import { Readable } from 'node:stream'
import fc from 'fast-check'
import { CommandRejectedError } from 'quorate'
import { expect, test } from 'vitest'
import { type Command, commandCodec } from '../store/command.ts'
import { KvStore } from '../store/store.ts'

// U+FEFF catches a decoder that strips byte order marks.
const key = fc.constantFrom('a', 'b', 'ü', '__proto__', '', '\uFEFFa')
const value = fc.uint8Array({ maxLength: 40 })
const condition = fc.oneof(
  fc.record({ type: fc.constantFrom('none', 'absent', 'exists') }),
  fc.record({ type: fc.constant('version'), version: fc.nat(30) }),
  fc.record({ type: fc.constant('value'), value }),
)
const anyCommand = fc.oneof(
  fc.record({ type: fc.constant('put'), key, value, condition }),
  fc.record({ type: fc.constant('delete'), key, condition }),
  fc.record({ type: fc.constant('announce'), name: key, http: fc.string() }),
) as fc.Arbitrary<Command>

function applyAll(store: KvStore, commands: readonly Command[], firstIndex = 1): KvStore {
  for (const [i, command] of commands.entries()) {
    try {
      store.apply(command, { index: firstIndex + i })
    } catch (error) {
      if (!(error instanceof CommandRejectedError)) throw error
    }
  }
  return store
}

async function contents(store: KvStore): Promise<unknown> {
  const { size, bytes, httpAddresses } = store
  return {
    size,
    bytes,
    httpAddresses: [...httpAddresses],
    item: store.query('a'),
    digest: await store.digest(),
  }
}

const put = (byte: number): Command => ({
  type: 'put',
  key: 'a',
  value: Uint8Array.of(byte),
  condition: { type: 'none' },
})

test('round-trips commands', () => {
  fc.assert(
    fc.property(anyCommand, (command) => {
      // Log entries are views into a larger buffer.
      const padded = Uint8Array.of(0, 0, 0, ...commandCodec.encode(command), 0)
      expect(commandCodec.decode(padded.subarray(3, -1))).toEqual(command)
    }),
  )
})

test('restores a point-in-time snapshot from chunks of any size', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(anyCommand),
      fc.array(anyCommand),
      fc.integer({ min: 1, max: 50 }),
      async (before, after, chunkSize) => {
        const store = applyAll(new KvStore(), before)
        const expected = await contents(store)
        const snapshot = store.snapshot()
        applyAll(store, after, before.length + 1)
        const bytes = Buffer.concat([...snapshot.serialize()])
        const chunks: Buffer[] = []
        for (let offset = 0; offset < bytes.length; offset += chunkSize)
          chunks.push(bytes.subarray(offset, offset + chunkSize))

        // The snapshot replaces the existing contents.
        const streamed = applyAll(new KvStore(), after)
        await streamed.restoreFrom(Readable.from(chunks))
        expect(await contents(streamed)).toEqual(expected)

        applyAll(streamed, after, before.length + 1)
        expect(await contents(streamed)).toEqual(await contents(store))
      },
    ),
  )
})

test('rejects a truncated snapshot', async () => {
  const store = applyAll(new KvStore(), [put(1)])
  const truncated = Buffer.concat([...store.snapshot().serialize()]).subarray(0, -1)
  await expect(store.restoreFrom(Readable.from([truncated]))).rejects.toThrow('truncated')
})

test('includes values and versions in the digest', async () => {
  const digest = (byte: number, index: number) => applyAll(new KvStore(), [put(byte)], index).digest()
  expect(new Set(await Promise.all([digest(1, 1), digest(2, 1), digest(1, 2)])).size).toBe(3)
})
