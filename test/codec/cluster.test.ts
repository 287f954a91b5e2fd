import type { PeerMessage } from 'quorate-raft'
import { MessageCodec, type MessageCodecOptions } from 'quorate-raft/codec'
import { expect, test } from 'vitest'
import { SafetyChecker } from '../../tools/sim/core/safety/checker.ts'
import { Cluster } from '../support/cluster.ts'

/** Encodes and decodes every message before delivering it. */
class CodecCluster extends Cluster {
  readonly deliveredTypes = new Set<string>()
  readonly #codec: MessageCodec

  constructor(options: MessageCodecOptions) {
    super({ preVote: true, checkQuorum: true, reportSnapshots: true, observer: new SafetyChecker() })
    this.add(4)
    this.#codec = new MessageCodec(options)
  }

  override deliverMessage(message: PeerMessage): void {
    this.deliveredTypes.add(message.type)
    super.deliverMessage(this.#codec.decode(this.#codec.encode(message)))
  }
}

test.each([{}, { cluster: 'orders' }] as const)(
  'runs a cluster that sends all 14 message types through the codec (%o)',
  (options) => {
    const cluster = new CodecCluster(options)
    cluster.elect(1)
    cluster.propose(1, 'a')
    cluster.propose(2, 'b')
    cluster.stabilize()
    cluster.read(2, 'read')
    cluster.stabilize()

    cluster.partition([1, 2, 4])
    for (const command of ['c', 'd', 'e']) {
      cluster.propose(1, command)
      cluster.stabilize()
    }
    cluster.snapshot(1)
    cluster.heal()
    cluster.run(3)
    expect(cluster.applied(3)).toEqual(['a', 'b', 'c', 'd', 'e'])

    cluster.proposeChange(2, {
      version: 2,
      transition: 'implicit',
      changes: [
        { type: 'AddNode', nodeId: 4 },
        { type: 'AddLearnerNode', nodeId: 3 },
      ],
      context: null,
    })
    cluster.stabilize()
    cluster.run(3)
    expect(cluster.server(4).node.status().confState).toMatchObject({ voters: [1, 2, 4], learners: [3] })

    cluster.server(2).call((node) => node.transferLeadership(4))
    cluster.stabilize()
    expect(cluster.role(4)).toBe('leader')
    cluster.propose(4, 'f')
    cluster.stabilize()
    for (const id of [1, 2, 3, 4]) expect(cluster.applied(id)).toEqual(['a', 'b', 'c', 'd', 'e', 'f'])
    expect(cluster.deliveredTypes.size).toBe(14)
  },
)
