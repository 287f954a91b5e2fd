/**
 * Runs three processes on another runtime. They must keep their writes when the leader is killed. With TLS,
 * they use certificates from the commands in docs/reference/formats.md, and must reload renewed ones.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { guidePorts } from '../support/ports.ts'
import { NodeProcesses, TestProcess } from '../support/processes.ts'
import { type OtherRuntime, run } from './project.ts'
import { until } from './until.ts'

const names = ['orders-0', 'orders-1', 'orders-2']
const everyone = [0, 1, 2]

export async function checkFailover(
  project: string,
  runtime: OtherRuntime,
  security: 'tls' | 'plaintext',
): Promise<void> {
  const cwd = mkdtempSync(join(project, 'failover-'))
  const page = readFileSync(join(project, 'node_modules/quorate-raft/docs/reference/formats.md'), 'utf8')
  const [, commands = ''] = /^```sh\n(.*?)^```$/ms.exec(page) ?? []
  if (security === 'tls') await run('sh', ['-ec', commands], cwd)

  const ports = await guidePorts()
  const addresses = Object.fromEntries(names.map((name, n) => [name, `127.0.0.1:${ports.raft(n)}`]))
  const members = new NodeProcesses((n) => {
    const args = [`orders-${n}`, JSON.stringify(addresses), String(ports.http(n)), security]
    return new TestProcess([...runtime.args, '../failover-member.mjs', ...args], {
      cwd,
      runtime: runtime.path,
    })
  })
  const request = async (n: number, method: 'GET' | 'PUT', path: string): Promise<string> =>
    (await fetch(`http://127.0.0.1:${ports.http(n)}/${path}`, { method })).text()
  const logs = (): string => members.all.map(({ output }) => output).join('')

  const keys: string[] = []
  const writeThrough = async (writers: number[]): Promise<void> => {
    for (let i = 0; i < 10; i++)
      for (const n of writers) {
        const key = `order-${keys.length}`
        await until('stored', () => request(n, 'PUT', key))
        keys.push(key)
      }
  }

  try {
    members.start(...everyone)
    await writeThrough(everyone)

    if (security === 'tls') {
      // The loop of the commands issues the members' certificates, and leaves the CA as it is.
      await run('sh', ['-ec', commands.slice(commands.indexOf('for name in'))], cwd)
      for (const member of members.all)
        await until(/^info: .*reloaded the TLS files/m, () => Promise.resolve(member.output))
    }

    let leader = -1
    await until(/^orders-\d$/, async () => {
      const name = await request(0, 'GET', 'leader')
      leader = names.indexOf(name)
      return name
    })
    await members.kill(leader)
    await writeThrough(everyone.filter((n) => n !== leader))

    // With TLS, the new connections of the restarted member use the renewed certificates.
    members.start(leader)
    for (const n of everyone) for (const key of keys) await until('stored', () => request(n, 'GET', key))
    assert.doesNotMatch(logs(), /^error: /m)
  } catch (error) {
    throw new Error(`${(error as Error).message}\nThe members logged:\n${logs()}`, { cause: error })
  } finally {
    await members.killAll()
  }
}
