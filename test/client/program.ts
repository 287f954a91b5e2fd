/**
 * A member, or a script that counts to 40 under a lock while it watches the count.
 * Usage: `program member NAME DIRECTORY MEMBERS_AS_JSON` or `program script ENDPOINT`
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'quorate-raft/client'
import { defineMachine, locks } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'

const counter = defineMachine({
  state: () => ({ total: 0 }),
  eventKey: (_total: number) => '',
  commands: {
    increment({ state, emit }) {
      emit(++state.total)
      return state.total
    },
  },
})
const common = {
  machines: { counter, locks: locks() },
  secret: 'correct horse battery staple',
  timeoutMs: 60_000,
}
const print = (line: string): boolean => process.stdout.write(`${line}\n`)
const [role, name = '', directory = '', members = ''] = process.argv.slice(2)

if (role === 'member') {
  const node = await openNode({ ...common, name, directory, members: JSON.parse(members) as never })
  await node.barrier()
  // The test makes the first member the leader, because that is the script's only endpoint.
  if (name === 'a') await node.transferLeadership('a')
  print('ready')
} else {
  const client = await connect({ ...common, endpoints: [name] })
  const [results, events]: [number[], number[]] = [[], []]
  const watch = async (): Promise<void> => {
    for await (const { event } of client.machines.counter.watch()) if (events.push(event) === 40) break
  }
  const watched = watch()
  await client.machines.locks.request('count', { ttlMs: 30_000 }, async () => {
    while (results.push(await client.machines.counter.increment()) < 40) {
      if (results.length === 10) print(`writing through ${client.member}`)
      // The test kills the first member during these writes. Do not finish before that has happened.
      if (results.length === 39) while (client.member === 'a') await sleep(20)
      await sleep(20)
    }
  })
  await watched
  print(JSON.stringify({ results, events, member: client.member }))
  await client.close()
}
