import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Scheduler } from '../../../src/sim/env/scheduler.ts'

function runAll(scheduler: Scheduler, until = Infinity): void {
  while (scheduler.runNext(until));
}

describe('Scheduler', () => {
  test('runs tasks in time order, and simultaneous tasks in FIFO order', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(20), { maxLength: 60 }), (delays) => {
        const scheduler = new Scheduler()
        const ran: { readonly at: number; readonly i: number }[] = []
        for (const [i, delay] of delays.entries())
          scheduler.after(delay, () => ran.push({ at: scheduler.now, i }))
        runAll(scheduler, 1_000)

        const sorted = delays.map((at, i) => ({ at, i })).sort((a, b) => a.at - b.at || a.i - b.i)
        expect(ran).toEqual(sorted)
      }),
    )
  })

  test('keeps the order when tasks schedule other tasks', () => {
    const plan = fc.array(fc.tuple(fc.nat(9), fc.array(fc.nat(9), { maxLength: 4 })), { maxLength: 25 })
    fc.assert(
      fc.property(plan, (tasks) => {
        const scheduler = new Scheduler()
        const ran: { readonly at: number; readonly serial: number }[] = []
        const due: { readonly at: number; readonly serial: number }[] = []
        const schedule = (delay: number, children: readonly number[]): void => {
          const task = { at: scheduler.now + delay, serial: due.length }
          due.push(task)
          scheduler.after(delay, () => {
            expect(scheduler.now).toBe(task.at)
            ran.push(task)
            for (const next of children) schedule(next, [])
          })
        }
        for (const [delay, children] of tasks) schedule(delay, children)
        runAll(scheduler, 100)

        expect(ran).toEqual(due.slice().sort((a, b) => a.at - b.at || a.serial - b.serial))
        expect(scheduler.steps).toBe(due.length)
      }),
    )
  })

  test('runs one task per call and returns false when none is due', () => {
    const scheduler = new Scheduler()
    const ran: string[] = []
    scheduler.after(20, () => ran.push('late'))
    scheduler.after(10, () => ran.push('early'))

    expect([scheduler.runNext(15), ran, scheduler.now]).toEqual([true, ['early'], 10])
    expect([scheduler.runNext(15), ran, scheduler.now]).toEqual([false, ['early'], 15])
    expect([scheduler.runNext(20), ran, scheduler.now]).toEqual([true, ['early', 'late'], 20])
    expect([scheduler.runNext(20), scheduler.now]).toEqual([false, 20])
  })

  test('advances the clock when idle and never moves it backward', () => {
    const scheduler = new Scheduler()
    expect([scheduler.runNext(50), scheduler.now]).toEqual([false, 50])
    expect([scheduler.runNext(30), scheduler.now]).toEqual([false, 50])

    const at: number[] = []
    scheduler.after(5, () => at.push(scheduler.now))
    runAll(scheduler, 100)
    expect(at).toEqual([55])
  })

  test('counts completed tasks only', () => {
    const scheduler = new Scheduler()
    for (const delay of [1, 2, 3]) scheduler.after(delay, () => undefined)
    expect(scheduler.steps).toBe(0)
    runAll(scheduler, 2)
    expect(scheduler.steps).toBe(2)
    runAll(scheduler, 3)
    expect(scheduler.steps).toBe(3)
  })

  test('discards a task that throws and continues with the next', () => {
    const scheduler = new Scheduler()
    const ran: string[] = []
    scheduler.after(1, () => {
      throw new Error('on purpose')
    })
    scheduler.after(2, () => ran.push('next'))

    expect(() => scheduler.runNext(5)).toThrow('on purpose')
    runAll(scheduler, 5)
    expect(ran).toEqual(['next'])
  })
})
