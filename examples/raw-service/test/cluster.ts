import { join } from 'node:path'
import type { Status } from 'quorate-raft'
import { expect, onTestFinished, vi } from 'vitest'
import { freeBasePort } from '../../../tools/support/ports.ts'
import { NodeProcesses, TestProcess } from '../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'

export const pollOptions = { timeout: 60_000, interval: 20 }

/** Starts the processes of `voters`, and reserves ports for the nodes up to 4. They end with the test. */
export async function startCluster(program: string, voters: number[]) {
  const [root, base] = [temporaryDirectory(), await freeBasePort(5)]
  const directory = (id: number) => join(root, `${id}`)
  const address = (id: number) => `127.0.0.1:${base + id}`
  const httpPort = (id: number) => base + 1000 + id
  const run = (command: string, id: number, ...args: string[]) =>
    new TestProcess([program, command, `${id}`, ...args], {
      env: {
        DIRECTORY: directory(id),
        RAFT_PORT: `${base + id}`,
        HTTP_PORT: `${httpPort(id)}`,
        RAFT_SECRET: 'the secret of this test',
      },
    })
  const nodes = new NodeProcesses((id) => run('start', id))
  onTestFinished(async ({ task }) => {
    await nodes.killAll()
    if (task.result?.state === 'fail') console.error(nodes.all.map(({ output }) => output).join(''))
  })
  const running = () => [1, 2, 3, 4].filter((id) => nodes.get(id) !== undefined)

  async function send(id: number, method: string, path: string, body: string | Uint8Array | null = null) {
    const response = await fetch(`http://127.0.0.1:${httpPort(id)}${path}`, { method, body })
    return { status: response.status, text: await response.text() }
  }

  const status = async (id: number) => JSON.parse((await send(id, 'GET', '/status')).text) as Status

  /** Waits until all running nodes follow a running leader. */
  const leader = () =>
    vi.waitFor(async () => {
      const all = await Promise.all(running().map(status))
      const id = all.find(({ role }) => role === 'leader')?.id
      for (const node of all) expect(node.leader).toBe(id)
      return id!
    }, pollOptions)

  const results = await Promise.all(voters.map((id) => run('init', id, ...voters.map(address)).result()))
  for (const result of results) expect(result).toMatchObject({ code: 0, error: '' })
  nodes.start(...voters)
  await leader()
  return { nodes, run, running, directory, address, httpPort, send, status, leader }
}
