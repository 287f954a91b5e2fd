import { Readable } from 'node:stream'
import fc from 'fast-check'
import { CommandRejectedError } from 'quorate'
import { expect, test } from 'vitest'
import { type Command, commandCodec } from '../store/command.ts'
import { readRange } from '../store/range.ts'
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
  fc.record({ type: fc.constant('announce'), member: key, http: fc.string() }),
  fc.record({ type: fc.constant('deletePrefix'), prefix: key }),
) as fc.Arbitrary<Command>

function applyAll(store: KvStore, commands: readonly Command[], firstRevision = 1): KvStore {
  for (const [i, command] of commands.entries()) {
    try {
      store.apply(command, { revision: firstRevision + i })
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

test('pages through the keys with a prefix in order', () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'ü'), maxLength: 4 })
  const entries = fc.array(fc.tuple(text.filter(Boolean), fc.record({ value })), { size: 'medium' })
  const bounds = fc.record({
    limit: fc.integer({ min: 1, max: 5 }),
    maxBytes: fc.integer({ min: 1, max: 200 }),
  })
  fc.assert(
    fc.property(entries, fc.constantFrom('', 'a', 'ab'), bounds, (all, prefix, { limit, maxBytes }) => {
      const items = new Map(all)
      const keys: string[] = []
      for (let more = true; more;) {
        const page = readRange(items, { prefix, after: keys.at(-1) ?? '', limit, maxBytes })
        expect(page.entries.length).toBeLessThanOrEqual(limit)
        const values = page.entries.map(([, item]) => item.value)
        expect(Buffer.concat(values.slice(0, -1)).length).toBeLessThan(maxBytes)
        keys.push(...page.entries.map(([name]) => name))
        more = page.more
      }
      expect(keys).toEqual([...items.keys()].filter((name) => name.startsWith(prefix)).sort())
    }),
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
