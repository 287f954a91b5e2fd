/** Members in the workers of `node:cluster`, which shares listening sockets by default. */

import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { freePorts } from '../../tools/support/ports.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { bundleProgram } from '../support/bundle.ts'
import type { Outcome } from './cluster-process.ts'

const program = bundleProgram(new URL('cluster-process.ts', import.meta.url))

async function runWorkers(kind: string, directory: string, port: number): Promise<Outcome[]> {
  const { stdout } = await promisify(execFile)(process.execPath, [program, kind, directory, String(port)])
  return JSON.parse(stdout) as Outcome[]
}

test.each(['openNode', 'TcpTransport'])('%s gets a port in only one worker', async (kind) => {
  const directory = temporaryDirectory()
  const outcomes = await runWorkers(kind, directory, (await freePorts(1))[0]!)
  const refusal = { code: 'ERR_TRANSPORT_LISTEN', message: expect.stringContaining('node:cluster') as string }
  expect(outcomes.filter(({ address }) => address === undefined)).toEqual([refusal, refusal])
  // A refused worker must not keep a cluster of its own on disk.
  const logs = readdirSync(directory).flatMap((name) => readdirSync(join(directory, name)))
  expect(logs).toEqual(kind === 'TcpTransport' ? [] : ['raft'])
})

test('each worker gets a different port for port 0', async () => {
  const outcomes = await runWorkers('TcpTransport', temporaryDirectory(), 0)
  expect(new Set(outcomes.map(({ address }) => address)).size).toBe(3)
})
