/**
 * Writes entries and prints each index once it is durable. After a failure it prints the code, retries once
 * and exits. Usage: `writer-process DIR serial|concurrent plain|no-descriptors|buffered|no-sync COUNT`
 */

import { openSync, writeSync } from 'node:fs'
import { devNull } from 'node:os'
import { WalStorage } from 'quorate-raft/wal'
import { nodeFileSystem } from '../../../src/storage/fs/node-fs.ts'
import { BufferedFileSystem } from './buffered-file-system.ts'

const [directory = '', mode = '', disk = '', count = ''] = process.argv.slice(2)

// Print synchronously, so that SIGKILL loses no output.
const print = (line: string): number => writeSync(1, `${line}\n`)

function batchAt(index: number) {
  const data = new Uint8Array(50 + (index % 7) * 400).fill(index & 0xff)
  return {
    hardState: { term: 1, vote: 1, commit: index - 1 },
    entries: [{ type: 'EntryNormal', term: 1, index, data }],
    snapshot: null,
    mustSync: true,
  } as const
}

function useAllDescriptors(): void {
  try {
    for (;;) openSync(devNull, 'r')
  } catch (error) {
    if ((error as { code?: string }).code !== 'EMFILE') throw error
  }
}

async function main(): Promise<void> {
  const storage = await WalStorage.open({
    directory,
    cluster: 'crash',
    node: 1,
    segmentSize: 64 * 1024,
    onWarning: () => print('warning'),
    fileSystem: ['buffered', 'no-sync'].includes(disk)
      ? new BufferedFileSystem(disk === 'no-sync')
      : nodeFileSystem,
  })
  if (disk === 'no-descriptors') useAllDescriptors()
  const write = async (index: number): Promise<void> => {
    await storage.write(batchAt(index))
    print(String(index))
  }
  print('open')
  const first = storage.lastIndex() + 1
  try {
    // Concurrent writes exercise group commit.
    const offsets = mode === 'concurrent' ? [0, 1, 2, 3] : [0]
    for (let index = first; index < first + Number(count); index += offsets.length)
      await Promise.all(offsets.map((offset) => write(index + offset)))
  } catch (error) {
    print(`failed ${(error as { code?: string }).code}`)
    try {
      await write(storage.lastIndex() + 1)
    } catch (retryError) {
      print(`again ${(retryError as { code?: string }).code}`)
    }
  }
  await storage.close()
}

await main()
