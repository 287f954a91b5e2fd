/** Fixtures that inject only the faults that a test asks for. */

import { randomConfig, type SimRaftOptions, type SimConfig } from '../config.ts'
import { type FaultRates, noFaults } from '../faults/faults.ts'

export function rates(overrides: Partial<FaultRates> = {}): FaultRates {
  return { ...noFaults, ...overrides }
}

/** Returns a fault-free configuration with three voters, with the given overrides. */
export function testConfig({
  raft,
  ...overrides
}: Partial<Omit<SimConfig, 'raft'>> & { raft?: Partial<SimRaftOptions> } = {}): SimConfig {
  const config = randomConfig(1)
  return {
    ...config,
    voters: 3,
    learners: 0,
    faultPhaseMs: 5_000,
    tickMs: 50,
    priorities: [],
    snapshotEvery: 1_000,
    trailingEntries: 0,
    durableMachine: false,
    clients: 2,
    keys: 4,
    thinkMs: 50,
    timeoutMs: 1_000,
    padding: 0,
    minDelayMs: 1,
    meanDelayMs: 1,
    fifo: true,
    linkCapacity: 1_000,
    syncMs: 1,
    maxPendingWrites: 1,
    faults: rates(),
    ...overrides,
    raft: {
      electionTick: 10,
      heartbeatTick: 1,
      preVote: true,
      checkQuorum: true,
      readOnly: 'safe',
      asyncStorageWrites: false,
      coalesceAppends: true,
      disableProposalForwarding: false,
      disableConfChangeValidation: false,
      maxSizePerMsg: 1 << 20,
      maxCommittedSizePerReady: 1 << 24,
      maxUncommittedSize: Infinity,
      maxInflightMsgs: 256,
      maxInflightBytes: Infinity,
      ...raft,
    },
  }
}
