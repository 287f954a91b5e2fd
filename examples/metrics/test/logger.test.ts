import { format } from 'node:util'
import { pino } from 'pino'
import { expect, onTestFinished, test, vi } from 'vitest'
import { startCluster } from './cluster.ts'

test('logs structured records to pino', async () => {
  const records: unknown[] = []
  const node = await startCluster(pino({}, { write: (line) => records.push(JSON.parse(line)) }))
  const { term } = node.status()
  const msg = `this node is the leader of term ${term}`
  expect(records).toContainEqual(expect.objectContaining({ level: 30, node: node.name, term, msg }))
})

test('logs lines to console', async () => {
  const lines: string[] = []
  for (const level of ['info', 'warn'] as const) {
    const spy = vi
      .spyOn(console, level)
      .mockImplementation((...args: unknown[]) => lines.push(format(...args)))
    onTestFinished(() => spy.mockRestore())
  }
  const node = await startCluster(console)
  expect(lines).toContainEqual(expect.stringContaining(`quorate: node ${node.name}: this node is the leader`))
})
