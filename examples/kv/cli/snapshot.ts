import { mkdtemp, open, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Readable } from 'node:stream'
import { getSystemErrorMap } from 'node:util'
import type { Command } from 'commander'
import type { BackupInfo } from 'quorate/node'
import { clusterOption, consistencyOption } from './options.ts'
import { CommandFailure } from './program.ts'
import { clientCommand, type ClientOptions, send } from './request.ts'

/** Adds `snapshot save`, `snapshot status` and `snapshot restore`. */
export function addSnapshotCommands(program: Command): void {
  const snapshot = program.command('snapshot').description('save, verify or restore a backup')

  clientCommand(snapshot, 'save <file>', 60)
    .description('save a backup of the running cluster; without a quorum, pass --consistency local')
    .addOption(consistencyOption)
    .action(save)

  snapshot
    .command('status <file>')
    .description('verify the checksums of a backup and describe it; a file of - reads stdin')
    .action(async (file: string) => console.log(`${file} is valid: ${formatInfo(await verify(file))}`))

  snapshot
    .command('restore <file>')
    .description(
      'create the first node of a new cluster from a backup; the other nodes then join it; a file of - reads stdin',
    )
    .requiredOption('--name <name>', 'member name, the same as for start')
    .requiredOption('--data <directory>', 'empty data directory')
    .addOption(clusterOption)
    .action(
      async (file: string, { name, data, cluster }: { name: string; data: string; cluster: string }) => {
        // Load the library on demand, so that other commands start quickly.
        const { restoreBackup } = await import('quorate/node')
        const info = await readBackup(file, (backup) =>
          restoreBackup({ name, cluster, directory: data, backup }),
        )
        console.log(`restored ${file} into ${data}: ${formatInfo(info)}`)
        console.log(
          `Do not restore the other nodes. Start node ${name}, and let them join it with empty directories.`,
        )
      },
    )
}

/** Replaces `file` only with a backup that is complete and durable. */
async function save(file: string, options: Required<ClientOptions>): Promise<void> {
  if ((await stat(file).catch(() => null))?.isDirectory())
    throw new Error(`Cannot save the backup to ${file}: it is a directory`)
  const staging = await mkdtemp(`${file}.partial-`).catch((error: unknown) => {
    // The message of the error has the temporary name.
    const { errno = 0, message } = error as NodeJS.ErrnoException
    const reason = getSystemErrorMap().get(errno)?.[1] ?? message
    throw new Error(`Cannot save the backup to ${file}: ${reason}`, { cause: error })
  })
  try {
    const download = join(staging, 'backup')
    const output = (await open(download, 'wx', 0o600)).createWriteStream()
    await send(options, {
      method: 'GET',
      path: `/backup?consistency=${options.consistency}`,
      probePath: options.consistency === 'local' ? '/members' : '/ready',
      output,
    }).finally(() => output.destroy())
    const info = await verify(download)
    await sync(download)
    await rename(download, file)
    await sync(dirname(file))
    console.log(`saved ${file}: ${formatInfo(info)}`)
  } finally {
    await rm(staging, { recursive: true })
  }
}

async function verify(file: string): Promise<BackupInfo> {
  const { verifyBackup } = await import('quorate/node')
  return readBackup(file, verifyBackup)
}

async function readBackup(
  file: string,
  read: (backup: Readable) => Promise<BackupInfo>,
): Promise<BackupInfo> {
  // Open the file first, so that a wrong path leaves the data directory untouched.
  const backup = file === '-' ? process.stdin : (await open(file)).createReadStream()
  try {
    return await read(backup)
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
