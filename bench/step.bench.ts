/** Measures the work of an idle cluster: a heartbeat, its response and a tick. */

import { performance } from 'node:perf_hooks'
import { MemStorage, type PeerMessage, RawNode } from 'quorate'
import type { Benchmark } from './report.ts'
import { interquartileSpread, median } from './statistics.ts'

interface StepResult {
  readonly bench: 'step'
  readonly operation: 'MsgHeartbeat' | 'MsgHeartbeatResp' | 'tick'
  readonly nodes: number
  /** Wall time per call. The median of many short samples excludes interruptions. */
  readonly nanoseconds: number
  /** Half the interquartile range, as a percentage of the median. */
  readonly spreadPercent: number
}

const voters = [1, 2, 3]
const samples = 2_000
const warmUpSamples = 500
const callsPerSample = 200

export const stepBenchmark: Benchmark<StepResult> = {
  run,
  rows: ({ operation, nanoseconds, spreadPercent }) => [{ operation, ns: nanoseconds, '± %': spreadPercent }],
}

function run(report: (result: StepResult) => void): void {
  const [leader, follower] = electLeader()
  leader.raw.tick()
  const heartbeat = leader.handleReady().find(({ to, type }) => to === 2 && type === 'MsgHeartbeat')
  if (heartbeat === undefined) throw new Error('The leader sent no heartbeat')
  follower.raw.step(heartbeat)
  const response = follower.handleReady().find(({ type }) => type === 'MsgHeartbeatResp')
  if (response === undefined) throw new Error('The follower sent no heartbeat response')
  report(measure('MsgHeartbeat', follower, () => follower.raw.step(heartbeat)))
  report(measure('MsgHeartbeatResp', leader, () => leader.raw.step(response)))
  report(measure('tick', follower, () => follower.raw.tick()))
}

class Member {
  readonly raw: RawNode
  readonly #storage = MemStorage.bootstrap({ voters })

  constructor(id: number) {
    // The long election timeout keeps the follower from campaigning while ticks are measured.
    this.raw = new RawNode({ id, storage: this.#storage, electionTick: 2 ** 30 })
  }

  /** Handles every pending Ready and returns the outgoing messages. */
  handleReady(): readonly PeerMessage[] {
    const sent: PeerMessage[] = []
    while (this.raw.hasReady()) {
      const ready = this.raw.ready()
      this.#storage.append(ready)
      sent.push(...ready.messages, ...ready.persistedMessages)
      this.raw.advance(ready)
    }
    return sent
  }
}

function electLeader(): readonly [Member, Member] {
  const [leader, second, third] = [new Member(1), new Member(2), new Member(3)]
  const members = [leader, second, third]
  leader.raw.campaign()
  let sent = leader.handleReady()
  while (sent.length > 0) {
    for (const message of sent) members[message.to - 1]?.raw.step(message)
    sent = members.flatMap((member) => member.handleReady())
  }
  if (leader.raw.status().role !== 'leader') throw new Error('node 1 was not elected')
  return [leader, second]
}

function measure(operation: StepResult['operation'], member: Member, action: () => void): StepResult {
  const times: number[] = []
  for (let sample = -warmUpSamples; sample < samples; sample++) {
    const start = performance.now()
    for (let i = 0; i < callsPerSample; i++) action()
    const time = performance.now() - start
    // Discard the queued messages outside the timed section.
    member.handleReady()
    if (sample >= 0) times.push((time * 1e6) / callsPerSample)
  }
  return {
    bench: 'step',
    operation,
    nodes: voters.length,
    nanoseconds: Math.round(median(times)),
    spreadPercent: Math.round(interquartileSpread(times) * 100),
  }
}
