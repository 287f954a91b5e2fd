/** zone.js replaces the global `Promise`, while async functions still return native promises. */

import { expect, onTestFinished, vi } from 'vitest'
import { clusterTest, ListMachine } from '../support/node-cluster.ts'

clusterTest('an asynchronous state machine works after the global Promise was replaced', async (cluster) => {
  vi.stubGlobal('Promise', class extends Promise<unknown> {})
  onTestFinished(() => void vi.unstubAllGlobals())
  const echo = async (value: unknown) => {
    await cluster.sleep(1)
    return value
  }
  const machine = () => Object.assign(new ListMachine(), { apply: echo, query: echo })
  await cluster.bootstrap(3, { machine })
  for (const id of cluster.ids) {
    expect(await cluster.node(id).propose('command')).toMatchObject({ result: 'command' })
    expect(await cluster.node(id).read('query')).toBe('query')
  }
})
