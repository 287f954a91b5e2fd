/**
 * A work queue. A worker calls `claim`, does the work, and calls `complete` or `fail`. If it dies instead,
 * its lease expires and another worker gets the job. A job can therefore run more than once, and must be
 * idempotent.
 */

import { CommandRejectedError } from 'quorate-raft/cluster'
import { defineMachine, type Table, table } from 'quorate-raft/machines'

const leaseMs = 30_000
const firstBackoffMs = 1000
const maxAttempts = 5
/**
 * Limits the number of jobs, but not their size. The queue stays below the quota `maxDataBytes`, which all
 * machines share, only with small payloads and short error messages. At the quota, long error messages can
 * make `claim` fail until dead letters are deleted.
 */
const maxJobs = 100_000

interface Job {
  readonly id: string
  readonly payload: unknown
  /** The number of claims so far. It distinguishes the current worker from one whose lease has expired. */
  attempt: number
  error: string | null
}

/** A job is in exactly one table. In `claimed` and `delayed`, it has a timer under its id. */
const initialState = () => ({
  lastId: 0,
  ready: table<Job>(),
  claimed: table<Job>(),
  delayed: table<Job>(),
  dead: table<Job>(),
})

interface Context {
  readonly state: ReturnType<typeof initialState>
  readonly setTimer: (id: string, time: { afterMs: number }) => void
  readonly clearTimer: (id: string) => unknown
}

function move(job: Job, from: Table<Job>, to: Table<Job>): Job {
  from.delete(job.id)
  to.set(job.id, job)
  return job
}

function endClaim({ state, clearTimer }: Context, id: string, attempt: number): Job {
  const job = state.claimed.get(id)
  if (job === undefined || job.attempt !== attempt) throw new CommandRejectedError('lease-expired')
  state.claimed.delete(id)
  clearTimer(id)
  return job
}

function fail(context: Context, id: string, attempt: number, error: string): void {
  const { state, setTimer } = context
  const job = { ...endClaim(context, id, attempt), error }
  if (attempt >= maxAttempts) state.dead.set(id, job)
  else {
    state.delayed.set(id, job)
    setTimer(id, { afterMs: firstBackoffMs * 2 ** (attempt - 1) })
  }
}

export const queue = defineMachine({
  state: initialState,
  commands: {
    add({ state }, payload: unknown) {
      const { ready, claimed, delayed, dead } = state
      const size = ready.size + claimed.size + delayed.size + dead.size
      if (size >= maxJobs) throw new CommandRejectedError('full')
      // Rows are ordered by key, so the oldest job comes first.
      const id = String(++state.lastId).padStart(16, '0')
      ready.set(id, { id, payload, attempt: 0, error: null })
      return id
    },
    claim({ state, setTimer }) {
      const [job] = state.ready.values({ limit: 1 })
      if (job === undefined) return null
      setTimer(job.id, { afterMs: leaseMs })
      return move({ ...job, attempt: job.attempt + 1 }, state.ready, state.claimed)
    },
    complete: (context, id: string, attempt: number) => void endClaim(context, id, attempt),
    fail,
    deleteDeadLetter: ({ state }, id: string) => state.dead.delete(id),
  },
  queries: { deadLetters: ({ state }, after?: string) => [...state.dead.values({ after, limit: 100 })] },
  onTimer(context, id) {
    const { claimed, delayed, ready } = context.state
    const expired = claimed.get(id)
    if (expired === undefined) move(delayed.get(id) as Job, delayed, ready)
    else fail(context, id, expired.attempt, 'the lease has expired')
  },
})
