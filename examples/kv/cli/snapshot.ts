import { createReadStream } from 'node:fs'
import { mkdtemp, open, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Command } from 'commander'
import type { DirectoryOptions } from 'quorate/node'
import type { BackupInfo } from 'quorate/recovery'
import { clusterOption, consistencyOption } from './options.ts'
import { CommandFailure } from './program.ts'
import { clientCommand, type ClientOptions, send } from './request.ts'

/** Adds `snapshot save` and `snapshot restore`. */
export function addSnapshotCommands(program: Command): void {
  const snapshot = program.command('snapshot').description('save or restore a backup')

  clientCommand(snapshot, 'save <file>', 60)
    .description('save a backup of the running cluster; without a quorum, pass --consistency local')
    .addOption(consistencyOption)
    .action(save)

  snapshot
    .command('restore <file>')
    .description('create the first node of a new cluster from a backup; the other nodes then join it')
    .requiredOption('--name <name>', 'member name, the same as for start')
    .requiredOption('--data <directory>', 'empty data directory')
    .addOption(clusterOption)
    .action(
      async (file: string, { name, data, cluster }: { name: string; data: string; cluster: string }) => {
        const info = await restore(file, { name, cluster, directory: data })
        console.log(`restored ${file} into ${data}: ${formatInfo(info)}`)
        console.log(`Start node ${name} first. Then start the others with empty directories and --join.`)
      },
    )
}

/** Replaces `file` only with a backup that is complete and durable. */
async function save(file: string, options: Required<ClientOptions>): Promise<void> {
  const staging = await mkdtemp(`${file}.partial-`)
  try {
    const download = join(staging, 'backup')
    const output = (await open(download, 'wx', 0o600)).createWriteStream()
    await send(options, {
      method: 'GET',
      path: `/backup?consistency=${options.consistency}`,
      probePath: options.consistency === 'local' ? '/members' : '/ready',
      output,
    }).finally(() => output.destroy())
    const { verifyBackup } = await import('quorate/node')
    const info = await verifyBackup(createReadStream(download)).catch((error: unknown) => {
      throw new CommandFailure((error as Error).message, { cause: error })
    })
    await sync(download)
    await rename(download, file)
    await sync(dirname(file))
    console.log(`saved ${file}: ${formatInfo(info)}`)
  } finally {
    await rm(staging, { recursive: true })
  }
}

async function restore(file: string, options: DirectoryOptions): Promise<BackupInfo> {
  // Load the library on demand, so that other commands start quickly.
  const { restoreBackup } = await import('quorate/node')
  // Open the file first, so that a wrong path leaves the directory untouched.
  const backup = (await open(file)).createReadStream()
  try {
    return await restoreBackup({ ...options, backup })
  } catch (error) {
    throw new CommandFailure((error as Error).message, { cause: error })
  } finally {
    backup.destroy()
  }
}

async function sync(path: string): Promise<void> {
  const handle = await open(path)
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

function formatInfo({ clusterId, index, createdAt }: BackupInfo): string {
  return `cluster ${clusterId} at index ${index}, ${new Date(createdAt).toISOString()}`
}
