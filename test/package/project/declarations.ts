/**
 * A library that is compiled with `declaration: true`, and exports values without annotating them. The
 * compiler fails if it has to name a type that no entry point exports.
 */

import { bootstrapBatch, type MsgAppResp, type RawNode, type Storage } from 'quorate-raft'
import { connect } from 'quorate-raft/client'
import type { Logger, RaftNodeOptions, StateMachine } from 'quorate-raft/cluster'
import { combineMachines, defineMachine, locks, map, scheduler, table } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { startTestCluster } from 'quorate-raft/testing'

export const batch = bootstrapBatch({ voters: [1] })
export const term = (storage: Storage) => storage.term(1)
export const step = (raw: RawNode, message: MsgAppResp) =>
  [raw.step(message), message.reject && message] as const
export const refusals = (raw: RawNode) => [raw.campaign(), raw.transferLeadership(2)] as const
export function change(raw: RawNode, ...args: Parameters<RawNode['proposeConfChange']>) {
  const result = raw.proposeConfChange(...args)
  return result.dropped === undefined ? { accepted: result } : { dropped: result }
}
export const apply = (machine: StateMachine<number, string>) => machine.apply.bind(machine)
export const info = (logger: Logger) => logger.info.bind(logger)
export const settings = ({ bootstrap, codecs }: RaftNodeOptions<number, string, void, never>) => ({
  bootstrap,
  codecs,
})

export const counter = defineMachine({
  state: () => ({ total: 0, names: table<string>() }),
  commands: { add: ({ state }, amount: number) => (state.total += amount) },
  queries: { total: ({ state }) => state.total },
})
export const machines = { counter, locks: locks(), flags: map<boolean>(), jobs: scheduler() }
export const combined = combineMachines(machines)
export const cluster = () => startTestCluster({ machines })
export const client = () => connect({ endpoints: ['127.0.0.1:7100'], machines })

export async function open() {
  const node = await openNode({ name: 'a', directory: 'data', machines })
  const { counter: counterClient, flags, locks: lockClient } = node.machines
  return {
    node,
    counterClient,
    add: counterClient.add,
    with: counterClient.with.bind(counterClient),
    flags,
    request: lockClient.request.bind(lockClient),
    on: node.on.bind(node),
  }
}
