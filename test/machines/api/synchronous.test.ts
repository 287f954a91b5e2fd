import {
  combineMachines,
  type CommandContext,
  defineMachine,
  type Machines,
  type Table,
  table,
} from 'quorate-raft/machines'
import { expect, onTestFinished, test } from 'vitest'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { running } from '../cluster.ts'

interface State {
  count?: number
  rows: Table<{ count: number }>
}

type Context = CommandContext<State>
type Handler = (context: Context) => unknown

/** For each kind of handler, the part of a definition that has it. */
const kinds = {
  command: (run: Handler) => ({ commands: { run } }),
  query: (run: Handler) => ({ queries: { run } }),
  timer: (onTimer: Handler) => ({
    commands: { run: ({ setTimer }: Context) => setTimer('a', { afterMs: 0 }) },
    onTimer,
  }),
  step: (step: Handler) => ({ migrations: { 2: { name: 'a', step } } }),
  'row function': (rows: Handler) => ({ migrations: { 2: { name: 'a', rows: { rows } } } }),
  eventKey: (eventKey: Handler) => ({ commands: { run: ({ emit }: Context) => emit(1) }, eventKey }),
  'state()': (state: Handler) => ({ state }),
}

function release(part: object): Machines {
  const state = (): State => ({ count: 0, rows: table([['a', { count: 0 }]]) })
  return { one: defineMachine({ state, commands: { touch() {} }, ...part }) }
}

/** Has a member run the handler, and returns the errors that were thrown or logged. */
async function runHandler(cluster: NodeCluster, part: object): Promise<string> {
  const one = () =>
    (cluster.node(1) as never as { machines: { one: Record<string, () => unknown> } }).machines.one
  cluster.initialMembers = [1]
  await cluster.start(1, running(release({})))
  await one()['touch']!()
  try {
    // This calls `state()`.
    combineMachines(release(part))
    await cluster.restart(1, running(release(part)))
    await one()['run']?.()
  } catch (error) {
    return String(error)
  }
  await cluster.sleep(500)
  return cluster.host(1).warnings.join()
}

for (const [kind, define] of Object.entries(kinds)) {
  test(`an async function is refused: ${kind}`, () => {
    expect(() => release(define(async () => {}))).toThrow('neither async nor a generator')
  })

  clusterTest(`a returned promise is refused, and its rejection is handled: ${kind}`, async (cluster) => {
    const unhandled: unknown[] = []
    const listener = (reason: unknown): void => void unhandled.push(reason)
    process.on('unhandledRejection', listener)
    onTestFinished(() => void process.off('unhandledRejection', listener))
    const part = define(() => Promise.reject(new Error('later')))
    expect(await runHandler(cluster, part)).toContain('returned a promise')
    await new Promise((resolve) => setImmediate(resolve))
    expect(unhandled).toEqual([])
  })
}

for (const kind of ['command', 'query', 'timer', 'step'] as const)
  for (const ending of ['returned', 'thrown'])
    clusterTest(`a write throws after a ${kind} has ${ending}`, async (cluster) => {
      let writes: (() => unknown)[] = []
      const part = kinds[kind]((context) => {
        const { state } = context
        const { rows } = state
        const created = table<{ count: number }>()
        state.rows = created
        writes = [
          () => created.set('b', { count: 1 }),
          () => (state.count = 1),
          () => delete state.count,
          () => rows.set('b', { count: 1 }),
          () => rows.delete('a'),
          () => rows.clear(),
          () => rows.get('a')!.count++,
        ]
        if ('emit' in context)
          writes.push(
            () => context.emit(1),
            () => context.setTimer('b', { afterMs: 1 }),
            () => context.clearTimer('a'),
          )
        if (ending === 'thrown') throw new Error('failed')
      })
      await runHandler(cluster, part)
      expect(writes).not.toEqual([])
      for (const write of writes) expect(write).toThrow(/after .*handler.* has returned/)
    })
