/**
 * Runs three processes on another runtime. They must keep their writes when the leader is killed. With TLS,
 * they use certificates from examples/tls/make-certificates.sh, and must reload renewed ones.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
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
  const script = join(project, 'node_modules/quorate-raft/examples/tls/make-certificates.sh')
  const issue = (): Promise<unknown> =>
    run('sh', [script, 'orders', ...names.map((name) => `member:${name}`)], cwd)
  if (security === 'tls') await issue()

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
      for (const name of names) rmSync(join(cwd, `tls/${name}.crt`))
      await issue()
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
