/** A snapshot from a stream is complete or fails, whichever package implements the stream. */

import { createRequire } from 'node:module'
import { PassThrough, pipeline, Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { createGzip, gunzipSync } from 'node:zlib'
import { Minipass } from 'minipass'
import { describe, expect, test } from 'vitest'
import { withSnapshotChunks } from '../../../src/cluster/state/snapshot-chunks.ts'
import type { SnapshotBytes } from '../../../src/common/api/state-machine.ts'

// These packages have no type declarations.
const require = createRequire(import.meta.url)
const legacy = require('readable-stream3') as { PassThrough: typeof PassThrough }
const streamx = require('streamx') as { Readable: typeof Readable }
const tar = require('tar-stream2') as {
  pack(): Readable & { entry(header: object, content: string): void; finalize(): void }
}

const ignore = (): void => {}
const failure = { code: 'ERR_STATE_MACHINE' }

/** Reads `source` as a node does. `meanwhile` runs while the node would open its own file. */
function save(source: SnapshotBytes, meanwhile: () => unknown = ignore): Promise<Buffer> {
  return withSnapshotChunks([], source, ignore, async (chunks) => {
    await meanwhile()
    await setImmediate()
    return buffer(chunks)
  })
}

const streams: Record<string, () => Readable> = {
  'Node.js': () => new PassThrough().end('state'),
  'readable-stream 3': () => new legacy.PassThrough().end('state'),
  streamx: () => streamx.Readable.from([Buffer.from('state'), Buffer.from('more')]),
  minipass: () => {
    const stream = new Minipass()
    stream.write('state')
    return stream.end('more') as unknown as Readable
  },
  'tar-stream 2': () => {
    const pack = tar.pack()
    pack.entry({ name: 'file' }, 'state')
    pack.finalize()
    return pack
  },
}

const faults: Record<string, (stream: Readable) => unknown> = {
  fails: (stream) => stream.on('error', ignore).destroy(new Error('ENOENT')),
  'is destroyed': (stream) => stream.destroy(),
  flows: (stream) => stream.resume(),
  'is piped to a full stream': (stream) =>
    stream.pipe(new PassThrough({ highWaterMark: 1 }).on('error', ignore)),
  'is partly read by a listener': (stream) => {
    let chunk: unknown
    stream.on('readable', () => void (chunk ??= stream.read(1)))
  },
  'is read': (stream) => buffer(stream),
  'flows until it is paused': (stream) => stream.on('data', () => stream.pause()),
}

describe.for(Object.entries(streams))('a stream from %s', ([, create]) => {
  test('is read completely', async () => {
    expect(String(await save(create()))).toContain('state')
  })

  test('is refused if it is partly read after it is returned', async () => {
    const stream = create()
    const readOnce = async () => {
      while (stream.read(1) === null) await setImmediate()
    }
    await expect(save(stream, readOnce)).rejects.toThrow('async generator')
  })

  test.for(Object.entries(faults))('is refused if it %s before it is returned', async ([, fault]) => {
    const stream = create()
    await fault(stream)
    await setImmediate()
    await expect(save(stream)).rejects.toMatchObject(failure)
  })

  test.for(Object.entries(faults))('is refused if it %s after it is returned', async ([, fault]) => {
    const stream = create()
    await expect(save(stream, () => fault(stream))).rejects.toMatchObject(failure)
  })
})

test('a stream that was partly read is refused', async () => {
  const stream = new PassThrough().end('state')
  stream.read(1)
  await expect(save(stream)).rejects.toThrow('yield* pipeline(stream, new PassThrough(), () => {})')
})

test('a flowing stream from streamx is refused before it has ended', async () => {
  const stream = new streamx.Readable()
  stream.push(Buffer.from('lost'))
  await expect(save(stream.resume())).rejects.toThrow('async generator')
})

test('an error that the stream does not repeat is reported', async () => {
  const stream = new legacy.PassThrough()
  await expect(save(stream, () => stream.emit('error', new Error('ENOENT')))).rejects.toThrow('ENOENT')
})

test('a stream that emits an error between two reads fails, even if it then ends', async () => {
  const stream = new Minipass()
  stream.write('half')
  const saved = withSnapshotChunks([], stream, ignore, async (chunks) => {
    for await (const _ of chunks) {
      stream.emit('error', new Error('EBADSIZE'))
      stream.end()
    }
  })
  await expect(saved).rejects.toThrow('EBADSIZE')
})

test('a stream that is destroyed between two reads fails', async () => {
  const stream = new legacy.PassThrough()
  stream.write('half')
  const saved = withSnapshotChunks([], stream, ignore, async (chunks) => {
    for await (const _ of chunks) stream.destroy()
  })
  await expect(saved).rejects.toThrow('closed before its end')
})

test('a web stream is refused if it was cancelled or read', async () => {
  const cancelled = new Blob(['state']).stream()
  await expect(save(cancelled, () => cancelled.cancel())).rejects.toThrow('async generator')

  const stream = new Blob(['state']).stream()
  expect(String(await save(stream))).toBe('state')
  await expect(save(stream)).rejects.toThrow('async generator')
})

test.for(['state', ''])('unread streams with the content %j are accepted', async (content) => {
  const create = () => new PassThrough().end(content)
  const sources = [
    create(),
    create().pause(),
    Readable.toWeb(create()),
    new legacy.PassThrough().end(content),
  ]
  for (const source of sources) expect(String(await save(source))).toBe(content)
  expect(String(gunzipSync(await save(pipeline(create(), createGzip(), ignore))))).toBe(content)
})
