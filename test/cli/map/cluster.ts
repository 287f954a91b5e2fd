/** Three members with two maps, which the tests of a file share, and an operator who works on them. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type MachineNode, map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { afterAll, beforeAll, beforeEach, expect } from 'vitest'
import { freeAddress, unsyncedFileSystem } from '../../node/nodes.ts'
import { type CommandOptions, type CommandResult, runCommand } from '../../support/command.ts'
import { onSecondStorage } from '../../support/second-storage.ts'
import { generousTimeouts } from '../../support/tcp-network.ts'

const machines = { flags: map<unknown>({ history: { maxBytes: 200_000 } }), copy: map<unknown>() }

export const maxCommandBytes = 100_000

export class MapCluster {
  readonly nodes = new Map<string, MachineNode<typeof machines>>()
  readonly members: Record<string, string> = {}
  /** What the members have logged during the current test, with the fields. */
  logs: string[] = []
  #directory = ''

  constructor() {
    beforeAll(async () => {
      this.#directory = mkdtempSync(join(tmpdir(), 'quorate-maps-'))
      for (const name of ['a', 'b', 'c']) this.members[name] = await freeAddress()
      await Promise.all(['a', 'b', 'c'].map((name) => this.open(name)))
      await this.maps.flags.get('')
    })
    beforeEach(async () => {
      await this.clear('flags')
      await this.clear('copy')
      this.logs = []
    })
    afterAll(async () => {
      await Promise.all([...this.nodes.values()].map((node) => node.stop({ transfer: false })))
      rmSync(this.#directory, { recursive: true, force: true })
    })
  }

  get maps() {
    return this.nodes.get('a')!.machines
  }

  async open(name: string): Promise<void> {
    const log = (fields: { err?: unknown }, message: string) =>
      void this.logs.push(`${message} ${JSON.stringify(fields)} ${(fields.err as Error | undefined)?.stack}`)
    const node = await openNode(
      onSecondStorage({
        name,
        members: this.members,
        directory: join(this.#directory, name),
        machines,
        maxCommandBytes,
        heartbeatIntervalMs: 50,
        electionTimeoutMs: 1000,
        timeoutMs: 30_000,
        logger: { info: log, warn: log, error: log },
        wal: { fileSystem: unsyncedFileSystem },
        tcp: { ...generousTimeouts, backoff: { min: 10, max: 50 } },
      }),
    )
    this.nodes.set(name, node)
  }

  async entries(name: keyof typeof machines): Promise<[string, unknown][]> {
    const entries: [string, unknown][] = []
    for (let more = true; more;) {
      const page = await this.maps[name].list({ after: entries.at(-1)?.[0], limit: 10_000 })
      entries.push(...page.entries)
      more = page.more
    }
    return entries
  }

  async clear(name: keyof typeof machines): Promise<void> {
    await Promise.all((await this.entries(name)).map(([key]) => this.maps[name].delete(key)))
  }

  /** Runs `quorate-raft map`. A string is split at its spaces. */
  run(args: string | string[], options: CommandOptions = {}): Promise<CommandResult> {
    const env = { QUORATE_ENDPOINTS: Object.values(this.members).join(), QUORATE_TIMEOUT: '30' }
    return runCommand(['map', ...(typeof args === 'string' ? args.split(' ') : args)], { env, ...options })
  }

  /** Returns the output of a command that must succeed. */
  async out(args: string | string[], options?: CommandOptions): Promise<string> {
    const { code, out, error } = await this.run(args, options)
    expect(code, error).toBe(0)
    return out
  }

  /** Returns the message of a command that must fail with this exit code. */
  async error(exitCode: number, args: string | string[], options?: CommandOptions): Promise<string> {
    const { code, error } = await this.run(args, options)
    expect(code, error).toBe(exitCode)
    return error
  }
}
