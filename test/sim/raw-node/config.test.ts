import { describe, expect, test } from 'vitest'
import { randomConfig, type SimConfig } from '../../../src/sim/raw-node/config.ts'

const configs = Array.from({ length: 2_000 }, (_, seed) => randomConfig(seed))

/** Returns the distinct values of a field in ascending order. */
function valuesOf(read: (config: SimConfig) => number): number[] {
  return [...new Set(configs.map(read))].sort((a, b) => a - b)
}

function fractionWith(holds: (config: SimConfig) => boolean): number {
  return configs.filter(holds).length / configs.length
}

describe('randomConfig', () => {
  test('is deterministic', () => {
    for (const config of configs.slice(0, 50)) expect(randomConfig(config.seed)).toEqual(config)
  })

  test.each([1.5, NaN, 2 ** 53, '7', undefined])('rejects the seed %j', (seed) => {
    expect(() => randomConfig(seed as number)).toThrow(/^Expected option `seed` to be an integer, got /)
  })

  test('survives a JSON round trip if its limits are finite', () => {
    const bounded = configs.filter(
      ({ raft }) => raft.maxUncommittedSize !== Infinity && raft.maxInflightBytes !== Infinity,
    )
    expect(bounded.length).toBeGreaterThan(100)
    for (const config of bounded) expect(JSON.parse(JSON.stringify(config))).toEqual(config)
  })

  test('differs for nearly every seed', () => {
    const texts = configs.map((config) => JSON.stringify({ ...config, seed: 0 }))
    expect(new Set(texts).size).toBeGreaterThan(1_990)
  })

  test('has 1 to 7 voters, mostly 3 or 5, and up to two learners', () => {
    expect(valuesOf(({ voters }) => voters)).toEqual([1, 2, 3, 4, 5, 7])
    expect(valuesOf(({ learners }) => learners)).toEqual([0, 1, 2])
    expect(fractionWith(({ voters }) => voters === 3 || voters === 5)).toBeGreaterThan(0.55)
  })

  test('produces valid Raft options and varies every flag', () => {
    for (const { raft } of configs) {
      expect(raft.heartbeatTick).toBeLessThan(raft.electionTick)
      expect(raft.maxInflightBytes).toBeGreaterThanOrEqual(raft.maxSizePerMsg)
    }
    const switches = [
      'preVote',
      'checkQuorum',
      'asyncStorageWrites',
      'coalesceAppends',
      'disableProposalForwarding',
      'disableConfChangeValidation',
    ] as const
    for (const name of switches) {
      const fraction = fractionWith(({ raft }) => raft[name])
      expect([name, fraction > 0.1 && fraction < 0.9]).toEqual([name, true])
    }
  })

  test('sets priorities in a quarter of the runs', () => {
    expect(Math.abs(fractionWith(({ priorities }) => priorities.length > 0) - 0.25)).toBeLessThan(0.05)
    const values = configs.flatMap(({ priorities }) => priorities)
    expect(new Set(values)).toEqual(new Set([0, 1, 2]))
    // There is one priority for each possible node.
    expect(configs.every(({ priorities }) => [0, 9].includes(priorities.length))).toBe(true)
  })
})

describe('excluded combinations', () => {
  test('leases are never combined with clock skew', () => {
    const leased = configs.filter(({ raft }) => raft.readOnly === 'lease-based')
    expect(leased.length).toBeGreaterThan(200)
    for (const { faults, raft } of leased) expect([faults.skew, raft.checkQuorum]).toEqual([0, true])
    expect(fractionWith(({ faults }) => faults.skew > 0)).toBeGreaterThan(0.1)
  })

  test('reordering is never combined with a large inflight window', () => {
    const windows = (fifo: boolean): number[] =>
      [
        ...new Set(configs.filter((config) => config.fifo === fifo).map(({ raft }) => raft.maxInflightMsgs)),
      ].sort((a, b) => a - b)
    expect(windows(true)).toEqual([1, 2, 4, 16, 256])
    expect(windows(false)).toEqual([1, 2, 4, 16])
  })
})
