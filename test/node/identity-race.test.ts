import { MemStorage, WipedNodeError } from 'quorate'
import { MemNetwork, MemTransport } from 'quorate/testing'
import { expect, test } from 'vitest'
import type { Cluster } from '../../src/node/cluster/cluster-record.ts'
import { Identity } from '../../src/node/cluster/identity.ts'
import { Handshake } from '../../src/node/formation/handshake.ts'
import { assignId } from '../../src/node/operations/join.ts'
import { standalone } from '../../src/node/runtime/config.ts'
import { emptyMembership } from '../../src/node/state/membership.ts'
import { resolveNodeOptions } from '../../src/node/api/options.ts'

test.each(['before', 'after'])(
  'a named initial member rejoins if a peer reports its removal just %s it bootstraps',
  async (order) => {
    const options = resolveNodeOptions({
      name: 'b',
      members: { a: 'a', b: 'b' },
      storage: new MemStorage(),
      transport: new MemTransport(new MemNetwork(), { address: 'b' }),
      stateMachine: { apply() {}, snapshot: () => new Uint8Array(), restore() {} },
    })
    const identity = await Identity.open({ ...standalone(options), id: 2 })
    const handshake = new Handshake({ ...standalone(options), id: 2 }, identity)
    const { storageId, bootstrap } = handshake.hello(1, emptyMembership, [])
    const initialMembers = (bootstrap ?? []).map((initialMember) =>
      Object.assign({ storageId }, initialMember),
    )
    const cluster: Cluster = { id: 1, initialMembers, initialState: null }
    const recipient = { storageId: null, isRemoved: true }
    const hello = {
      storageId: 1,
      cluster,
      bootstrap,
      initialState: null,
      lastTerm: 2,
      incarnations: [],
      recipient,
    }

    const early = order === 'before' && handshake.receive(1, hello, emptyMembership)
    const joined = handshake.join(cluster)
    const late = order === 'after' && handshake.receive(1, hello, emptyMembership)
    await expect(joined).rejects.toBeInstanceOf(WipedNodeError)
    await Promise.all([early, late])

    const next = await assignId(options)
    expect(next.id).not.toBe(2)
    expect((await Identity.open({ ...standalone(options), ...next })).cluster).toBeNull()
  },
)
