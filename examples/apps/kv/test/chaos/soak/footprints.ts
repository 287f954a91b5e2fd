import { median } from '../../../../../../tools/support/statistics.ts'
import { nodeName } from '../../../cli/local-node.ts'
import type { Deployment } from './deployment.ts'
import type { Footprint } from './service-process.ts'

type Sample = Footprint & { readonly diskMiB: number }

/**
 * The growth that counts as level. The allowance covers a change of role, and the segments between two
 * snapshots.
 */
const maxGrowthRatio = 1.1
const allowance: Sample = { memoryMiB: 4, handles: 10, diskMiB: 4 }

/** Tracks the memory, handles and disk of processes that are not restarted. */
export class Footprints {
  readonly #samples = new Map<number, Sample[]>()

  async sample(deployment: Deployment): Promise<void> {
    for (const id of deployment.processes) {
      const sample = {
        ...(await deployment.request<Footprint>(id, '/footprint')),
        diskMiB: deployment.diskMiB(id),
      }
      this.#samples.set(id, [...(this.#samples.get(id) ?? []), sample])
    }
  }

  /**
   * Compares the last third of the samples with the middle one. In the first third, caches and histories
   * still fill.
   */
  checks(): [description: string, hasPassed: boolean][] {
    return (['memoryMiB', 'handles', 'diskMiB'] as const).map((measure) => {
      const levels = Array.from(this.#samples, ([id, samples]) => {
        const values = samples.map((sample) => sample[measure])
        const third = Math.floor(values.length / 3)
        return { id, before: median(values.slice(-2 * third, -third)), after: median(values.slice(-third)) }
      })
      const figures = levels.map(
        ({ id, before, after }) => `${nodeName(id)} ${Math.round(before)} to ${Math.round(after)}`,
      )
      return [
        `${measure} levels off (${figures.join(', ')})`,
        levels.every(({ before, after }) => after <= maxGrowthRatio * before + allowance[measure]),
      ]
    })
  }
}
