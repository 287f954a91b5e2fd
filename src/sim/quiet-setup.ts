/** A setup in which nothing goes wrong by itself: for a cluster that somebody watches. */

import { randomConfig, type Setup } from './setup.ts'
import { noFaults } from './faults.ts'

/**
 * Five voters, no clients, no faults; a network that is slow beside the nodes and quick beside the timeouts, so that a
 * picture of it can be followed by eye.
 */
export function faultFreeConfig(seed: number): Setup {
  return {
    ...randomConfig(seed),
    voters: 5,
    learners: 0,
    faultyMs: 60_000,
    tickMs: 50,
    raft: {
      electionTick: 12,
      heartbeatTick: 3,
      preVote: false,
      checkQuorum: true,
      readOnly: 'safe',
      asyncStorageWrites: false,
      coalesceAppends: true,
      disableProposalForwarding: false,
      disableConfChangeValidation: false,
      maxSizePerMsg: 4_096,
      maxCommittedSizePerReady: 1 << 24,
      maxUncommittedSize: Infinity,
      maxInflightMsgs: 16,
      maxInflightBytes: Infinity,
    },
    priorities: [],
    snapshotEvery: 20,
    trailing: 6,
    durableMachine: false,
    clients: 0,
    keys: 4,
    thinkMs: 400,
    timeoutMs: 2_000,
    asksInVain: true,
    padding: 0,
    minDelayMs: 25,
    meanDelayMs: 12,
    fifo: true,
    linkCapacity: 1_000,
    syncMs: 8,
    writesWaiting: 2,
    faults: noFaults,
    recovery: { bareQuorum: false, hearsays: 0, toOneVoter: false },
  }
}
