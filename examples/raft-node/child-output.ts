import { spawn } from 'node:child_process'
import { once } from 'node:events'

/**
 * Lets `snapshot` return the output of a command, as in `outputOf('tar', ['-cf', '-', '-C', directory,
 * '.'])`. The node refuses a bare `stdout`, because that ends without an error if the child fails halfway.
 */
export async function* outputOf(command: string, args: string[]): AsyncGenerator<Uint8Array> {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  await once(child, 'spawn') // Rejects if the command cannot start.
  const closed = once(child, 'close') as Promise<[number | null, string]>
  try {
    yield* child.stdout
    const [code, signal] = await closed
    if (code !== 0) throw new Error(`${command} exited with ${code ?? signal}`)
  } finally {
    child.kill() // The node stops reading if it cannot store the snapshot.
  }
}
