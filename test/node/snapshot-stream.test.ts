/** Snapshots that are Node.js streams. An error that no listener receives fails the test run. */

import { spawn } from 'node:child_process'
import { createReadStream, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { buffer as readAll } from 'node:stream/consumers'
import type { Logger, SnapshotBytes } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../tools/support/temporary.ts'

describe.for(['snapshot', 'serialize'])('chunks from %s()', (method) => {
  async function setUp() {
    const directory = temporaryDirectory()
    const file = join(temporaryDirectory(), 'export')
    writeFileSync(file, 'state')
    const source = vi.fn<() => SnapshotBytes>(() => createReadStream(file, { highWaterMark: 1 }))
    const restored: string[] = []
    const stateMachine = {
      apply() {},
      snapshot: () => (method === 'snapshot' ? source() : { serialize: source }),
      restore: (bytes: Uint8Array) => void restored.push(Buffer.from(bytes).toString()),
    }

    const logger = { info() {}, warn: vi.fn<Logger['warn']>(), error() {} }
    const snapshots = { everyEntries: 10, minRatio: 0 }

    const open = async () => {
      const node = await openNode({
        name: 'a',
        directory,
        stateMachine,
        logger,
        snapshots,
        electionTimeoutMs: 200,
      })
      onTestFinished(() => node.stop())
      await node.propose(1)
      return node
    }
    return { node: await open(), open, directory, source, restored, logger }
  }

  test.for([
    ['after I/O', () => createReadStream(join(temporaryDirectory(), 'missing'))],
    ['at once', () => new Readable({ construct: (done) => done(new Error('ENOENT')) })],
  ] as const)('the node warns and retries if a stream fails to open %s', async ([, failing]) => {
    const { node, source, logger } = await setUp()
    // Unlike the first attempt, a retry starts from a timer and not in a microtask.
    source.mockImplementationOnce(failing).mockImplementationOnce(failing)
    const taken = new Promise((resolve) => node.once('snapshotTaken', resolve))
    for (let i = 0; i < 10; i++) await node.propose(i)
    await taken
    expect(logger.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('ENOENT'))
  })

  test('a flowing stream fails a snapshot and a backup, and the node keeps its log', async () => {
    const { node, open, source, restored } = await setUp()
    source.mockImplementation(() => new PassThrough().end('lost').resume())
    await expect(node.snapshot()).rejects.toThrow('async generator')
    await expect(readAll(node.backup())).rejects.toThrow('async generator')
    await node.propose(2)
    await node.stop()

    await open()
    expect(restored.at(-1)).toBe('state')
  })

  test('the output of a child process is refused, because it does not show a failure', async () => {
    const { node, open, source, restored } = await setUp()
    const program = 'process.stdout.on("error", () => {}).write("sta"); process.exitCode = 1'
    source.mockImplementationOnce(() => spawn(process.execPath, ['-e', program]).stdout)
    await expect(node.snapshot()).rejects.toThrow('exit code')
    await node.stop()

    await open()
    expect(restored.at(-1)).toBe('state')
  })

  test.for(['Node.js', 'web'])('a %s stream is closed if the node cannot open its own file', async (kind) => {
    const { node, directory, source } = await setUp()
    const stream = new Readable({ read() {} })
    source.mockReturnValueOnce(kind === 'web' ? Readable.toWeb(stream) : stream)
    const snapshots = join(directory, 'raft', 'snapshots')
    renameSync(snapshots, `${snapshots}.moved`)
    await expect(node.snapshot()).rejects.toThrow('ENOENT')
    await expect.poll(() => stream.closed).toBe(true)

    renameSync(`${snapshots}.moved`, snapshots)
    await node.snapshot()
  })

  test('a generator, which may create a stream, starts only once the node has opened its file', async () => {
    const { node, directory, source } = await setUp()
    const openStream = vi.fn<() => Readable>()
    source.mockImplementationOnce(async function* () {
      yield* openStream()
    })
    renameSync(join(directory, 'raft', 'snapshots'), join(directory, 'moved'))
    await expect(node.snapshot()).rejects.toThrow('ENOENT')
    expect(openStream).not.toHaveBeenCalled()
  })

  test('the buffer of a chunk may be reused', async () => {
    const { node, open, source, restored } = await setUp()
    source.mockImplementationOnce(function* () {
      const buffer = Buffer.from('first')
      process.nextTick(() => buffer.fill('!'))
      yield buffer
    })
    await node.snapshot()
    await node.stop()

    await open()
    expect(restored.at(-1)).toBe('first')
  })
})
