/** The stable path of a service: a client on TCP, with a secret, uses each built-in machine. */

import { connect } from 'quorate-raft/client'
import { locks, map, scheduler } from 'quorate-raft/machines'
import { expect, onTestFinished, test } from 'vitest'
import { Member, secret } from '../node/nodes.ts'

const machines = { values: map<number>(), locks: locks(), jobs: scheduler() }

test('a client on TCP runs a job that writes to a map under a lock, and watches the write', async () => {
  const member = await Member.create('a', { secret, stateMachine: undefined, machines } as never)
  await member.open()
  const client = await connect({
    endpoints: [member.address],
    secret,
    machines,
    logger: false,
    timeoutMs: 30_000,
  })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  const { values, locks: named, jobs } = client.machines

  const changes = values.watch({ after: (await values.list()).position })
  const tokens: number[] = []
  jobs.schedule('record', { everyMs: 100 }, () =>
    named.request('writer', ({ token }) => {
      tokens.push(token)
      return values.set('token', token)
    }),
  )

  const first = await changes.next()
  expect(first.value).toMatchObject({ event: { type: 'set', key: 'token', value: tokens[0] } })
})
