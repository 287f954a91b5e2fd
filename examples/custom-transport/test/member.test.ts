import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { bundleProgram } from '../../../test/support/bundle.ts'
import { runCommand } from '../../../test/support/command.ts'
import { freePorts } from '../../../tools/support/ports.ts'
import { TestProcess } from '../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { pollOptions } from '../../test/service.ts'

const program = bundleProgram(new URL('../member.ts', import.meta.url))

test.each(['leader', 'follower'])(
  'a %s that shares its server completes its writes at a stop',
  async (role) => {
    const names = ['a', 'b', 'c']
    const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`)
    const [secret, endpoints] = ['the secret of this test cluster', addresses.slice(3)]
    const MEMBERS = JSON.stringify(Object.fromEntries(names.map((name, i) => [name, addresses[i]])))
    const processes = names.map((name, i) => {
      const env = { DATA: temporaryDirectory(), MEMBERS, LISTEN: endpoints[i], CLUSTER_SECRET: secret }
      return new TestProcess([program, name], { env })
    })
    onTestFinished(async () => void (await Promise.all(processes.map((one) => one.kill()))))
    const env = { QUORATE_ENDPOINTS: endpoints.join(), QUORATE_SECRET: secret }
    const quorate = async (line: string) => (await runCommand(line.split(' '), { env })).out
    await expect.poll(() => quorate('status'), pollOptions).toMatch(/^HEALTHY/)
    const { leader } = JSON.parse(await quorate('status --json')) as { leader: string }
    const index = names.findIndex((name) => (name === leader) === (role === 'leader'))

    // Each writer always has a pending write, until the member refuses it or has closed its server.
    const statuses: number[] = []
    async function write(): Promise<void> {
      for (let status = 200; status === 200; statuses.push(status)) {
        const response = await fetch(`http://${addresses[index]}/hits`, { method: 'POST' }).catch(() => null)
        await response?.text()
        status = response?.status ?? 503
      }
    }
    const writers = Array.from({ length: 16 }, write)
    await expect.poll(() => statuses.length, pollOptions).toBeGreaterThan(100)
    expect(await processes[index]!.kill('SIGTERM')).toBe(0)
    await Promise.all(writers)

    expect(statuses.filter((status) => status !== 200)).toEqual(Array.from(writers, () => 503))
    expect(await quorate('map get counters hits')).toBe(`${statuses.length - writers.length}\n`)
  },
)

test('an empty DATA selects the default folder', async () => {
  const [address, LISTEN] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const env = {
    DATA: '',
    MEMBERS: JSON.stringify({ a: address }),
    LISTEN,
    CLUSTER_SECRET: 'the secret of this test cluster',
  }
  const cwd = temporaryDirectory()
  const member = new TestProcess([program, 'a'], { cwd, env })
  onTestFinished(async () => void (await member.kill()))
  await expect.poll(() => existsSync(join(cwd, '.data/custom-transport/a/raft')), pollOptions).toBe(true)
})
