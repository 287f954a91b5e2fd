import { CommandRejectedError } from 'quorate/cluster'
import type { SimulatedDisk } from '../database.ts'
import { type RunOptions, simulateStateMachine, type StateMachineOptions } from '../simulate.ts'
import { describe, expect, test } from 'vitest'

class AsyncCounter {
  total = 0
  async apply(amount: number): Promise<number> {
    await Promise.resolve()
    if (amount === 0) throw new CommandRejectedError('zero', { details: { total: this.total } })
    return (this.total += amount)
  }
  query = (): Promise<number> => Promise.resolve(this.total)
  snapshot = (): Uint8Array => Buffer.from(String(this.total))
  restore(bytes: Uint8Array): void {
    this.total = Number(Buffer.from(bytes).toString())
  }
}

interface Stored {
  readonly total: number
  readonly records: ReadonlyMap<string, Uint8Array>
}

class DiskCounter extends AsyncCounter {
  readonly disk: SimulatedDisk

  constructor(disk: SimulatedDisk) {
    super()
    this.disk = disk
    this.rollback()
  }
  stored(): Stored {
    return (this.disk.read() as Stored | undefined) ?? { total: 0, records: new Map() }
  }
  load(): Stored['records'] {
    return this.stored().records
  }
  begin(): void {}
  commit(changes: ReadonlyMap<string, Uint8Array | null>): void {
    const records = new Map([...new Map([...this.load(), ...changes])].filter(([, value]) => value !== null))
    this.disk.write({ total: this.total, records })
  }
  rollback(): void {
    this.total = this.stored().total
  }
  sync(): void {
    this.disk.sync()
  }
}

const base: RunOptions & Pick<StateMachineOptions<AsyncCounter, number, number, null, number>, 'workload'> = {
  voters: 3,
  clients: 2,
  durationMs: 2_000,
  faults: ['powerLoss'],
  async workload({ propose, read, random }) {
    await propose(random.between(0, 3))
    await read(null)
  },
}

describe('an asynchronous state machine', () => {
  test('passes, and its rejections are counted', async () => {
    const { calls } = await simulateStateMachine({ ...base, stateMachine: () => new AsyncCounter() })
    expect(calls.succeeded).toBeGreaterThan(0)
    expect(calls.rejected).toBeGreaterThan(0)
  })

  test('fails if its rejections differ between replicas', async () => {
    let calls = 0
    const apply = (): Promise<number> => Promise.reject(new CommandRejectedError('no', { details: calls++ }))
    const run = simulateStateMachine({
      ...base,
      stateMachine: () => Object.assign(new AsyncCounter(), { apply }),
    })
    await expect(run).rejects.toMatchObject({ invariant: 'DeterministicApply' })
  })
})

describe('an on-disk state machine', () => {
  test('passes, and finds its disk again after a restart', async () => {
    const resumedTotals: number[] = []
    const stateMachine = (disk: SimulatedDisk): DiskCounter => {
      const counter = new DiskCounter(disk)
      resumedTotals.push(counter.total)
      return counter
    }
    await simulateStateMachine({ ...base, stateMachine })
    expect(Math.max(...resumedTotals)).toBeGreaterThan(0)
  })

  class WithoutSync extends DiskCounter {
    override sync(): void {}
  }
  class WithoutData extends DiskCounter {
    override rollback(): void {}
  }

  test('fails if it keeps the records that it is told to delete', async () => {
    class WithoutDeletion extends DiskCounter {
      override commit(changes: ReadonlyMap<string, Uint8Array | null>): void {
        super.commit(new Map([...changes].filter(([, value]) => value !== null)))
      }
    }
    const run = simulateStateMachine({ ...base, runs: 5, stateMachine: (disk) => new WithoutDeletion(disk) })
    await expect(run).rejects.toThrow(/violated SystemState.*delete those whose value is null/s)
  })

  test.each([
    ['`sync` does nothing', WithoutSync, /check that sync\(\) makes all commits durable/],
    ['it resumes without its data', WithoutData, /after the restart: +\{ disk: \{\}, total: 0 \}/],
  ])('fails if %s', async (_, Counter, message) => {
    const run = simulateStateMachine({ ...base, runs: 5, stateMachine: (disk) => new Counter(disk) })
    await expect(run).rejects.toMatchObject({ invariant: 'DurableState' })
    await expect(run).rejects.toThrow(message)
  })
})
