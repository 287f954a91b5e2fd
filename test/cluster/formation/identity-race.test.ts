import { LogLostError, MemNetwork, MemStorage, MemTransport } from 'quorate-raft'
import { expect, test } from 'vitest'
import { resolveNodeOptions } from '../../../src/cluster/api/resolve-options.ts'
import { Handshake } from '../../../src/cluster/formation/handshake.ts'
import type { Cluster } from '../../../src/cluster/peers/identity/cluster-record.ts'
import { Identity } from '../../../src/cluster/peers/identity/identity.ts'
import { emptyMembership } from '../../../src/cluster/state/membership.ts'

test.each(['before', 'after'])(
  'an initial member with an id stops if a peer reports its earlier storage just %s it bootstraps',
  async (order) => {
    const options = resolveNodeOptions({
      id: 2,
      bootstrap: { voters: [1, 2] },
      storage: new MemStorage(),
      transport: new MemTransport(new MemNetwork()),
      stateMachine: { apply() {}, snapshot: () => new Uint8Array(), restore() {} },
    })
    const identity = await Identity.open(options, 2)
    const handshake = new Handshake(options, identity)
    const { storageId, bootstrap } = handshake.hello(1, emptyMembership, {
      lineage: [],
      accepted: [],
      hasLeader: false,
      challenger: null,
    })
    const initialMembers = (bootstrap ?? []).map((initialMember) =>
      Object.assign({ storageId }, initialMember),
    )
    const cluster: Cluster = { id: 1, initialMembers, initialState: null, voterCount: 3 }
    const recipient = { storageId: storageId + 1, isRemoved: false, hasRun: false }
    const hello = {
      storageId: 1,
      cluster,
      bootstrap,
      initialState: null,
      version: 1,
      formatLevel: 1,
      voterCount: 3,
      incarnations: { lineage: [], accepted: [], hasLeader: false, challenger: null },
      recipient,
    }

    const early = order === 'before' && handshake.receive(1, hello, emptyMembership)
    const joined = handshake.join(cluster)
    const late = order === 'after' && handshake.receive(1, hello, emptyMembership)
    await expect(joined).rejects.toBeInstanceOf(LogLostError)
    await Promise.all([early, late])
    await expect(Identity.open(options, 2)).rejects.toBeInstanceOf(LogLostError)
  },
)
