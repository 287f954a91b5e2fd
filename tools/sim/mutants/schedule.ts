/** Shares the workers fairly between jobs whose lengths are unknown. */

export interface Job<Worker> {
  readonly maxSteps: number
  isFinished(): boolean
  /** Several workers may be in a step of the same job. */
  step(worker: Worker): Promise<void>
}

/**
 * Every job gets its first step before any gets a second. After that, a free worker takes the job that has used the least time,
 * so a hard job cannot starve the others. No step starts after `limitMs`.
 */
export async function runJobs<Worker>(
  jobs: readonly Job<Worker>[],
  workers: readonly Worker[],
  limitMs: number,
  now = () => performance.now(),
): Promise<void> {
  const deadline = now() + limitMs
  const states = jobs.map((job) => ({ job, steps: 0, running: 0, usedMs: 0 }))
  const work = async (worker: Worker): Promise<void> => {
    for (let start = now(); start < deadline; start = now()) {
      const [next] = states
        .filter(({ job, steps }) => !job.isFinished() && steps < job.maxSteps)
        .sort((a, b) => a.running - b.running || a.usedMs - b.usedMs)
      if (next === undefined) return
      next.steps++
      next.running++
      await next.job.step(worker)
      next.running--
      next.usedMs += now() - start
    }
  }
  await Promise.all(workers.map(work))
}
