import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  type ApplyResult,
  type Command,
  encodeCommand,
  isList,
  SimStateMachine,
} from '../../../../src/sim/raw-node/env/state-machine.ts'

const register = 1
const list = 3

function apply(
  machine: SimStateMachine,
  command: Partial<Command> & Pick<Command, 'kind' | 'value'>,
): ApplyResult {
  const complete = { client: 1, serial: 1, key: register, expected: 0, ...command }
  return machine.apply(encodeCommand(complete, 0))
}

/** Commands with unique values and increasing serial numbers per client. */
const commands = fc
  .array(
    fc.record({
      client: fc.integer({ min: 1, max: 4 }),
      key: fc.nat(7),
      isCas: fc.boolean(),
      expected: fc.nat(6),
    }),
    { maxLength: 30 },
  )
  .map((drafts) => {
    const serials = new Map<number, number>()
    return drafts.map(({ client, key, isCas, expected }, i): Command => {
      const serial = (serials.get(client) ?? 0) + 1
      serials.set(client, serial)
      const kind = isList(key) ? 'append' : isCas ? 'cas' : 'put'
      return { kind, client, serial, key, value: i + 1, expected: kind === 'cas' ? expected : 0 }
    })
  })

function machineAfter(all: readonly Command[]): SimStateMachine {
  const machine = new SimStateMachine()
  for (const [i, command] of all.entries()) {
    machine.apply(encodeCommand(command, 0))
    machine.index = i + 1
    machine.term = 2
  }
  return machine
}

function contentOf(machine: SimStateMachine): unknown {
  const read = Array.from({ length: 8 }, (_, key) => machine.read(key))
  return { index: machine.index, term: machine.term, digest: machine.digest, read }
}

describe('a register', () => {
  test('reads as 0 until written, then as the last value', () => {
    const machine = new SimStateMachine()
    expect(machine.read(register)).toBe(0)
    apply(machine, { kind: 'put', value: 5 })
    apply(machine, { kind: 'put', value: 6, serial: 2 })
    expect(machine.read(register)).toBe(6)
    expect(machine.read(2)).toBe(0)
  })

  test('is changed by a cas only if it has the expected value', () => {
    const machine = new SimStateMachine()
    expect(apply(machine, { kind: 'cas', value: 7, expected: 1 }).result).toBe(0)
    expect(machine.read(register)).toBe(0)
    expect(apply(machine, { kind: 'cas', value: 7, expected: 0, serial: 2 }).result).toBe(1)
    expect(apply(machine, { kind: 'cas', value: 8, expected: 0, serial: 3 }).result).toBe(0)
    expect(apply(machine, { kind: 'cas', value: 9, expected: 7, serial: 4 }).result).toBe(1)
    expect(machine.read(register)).toBe(9)
  })
})

describe('a list', () => {
  test('returns appended values in order', () => {
    const machine = new SimStateMachine()
    expect(machine.read(list)).toEqual([])
    for (const [i, value] of [9, 4, 6].entries())
      apply(machine, { kind: 'append', key: list, value, serial: i + 1 })
    expect(machine.read(list)).toEqual([9, 4, 6])
  })

  test('is copied when read', () => {
    const machine = new SimStateMachine()
    apply(machine, { kind: 'append', key: list, value: 1 })
    const seen = machine.read(list)
    apply(machine, { kind: 'append', key: list, value: 2, serial: 2 })
    expect(seen).toEqual([1])
  })

  test('is stored at every fourth key', () => {
    expect([0, 1, 2, 3, 4, 5, 6, 7, 1023].filter(isList)).toEqual([3, 7, 1023])
  })
})

describe('a duplicate command', () => {
  test('returns the cached result without executing again', () => {
    const machine = new SimStateMachine()
    const append = { kind: 'append', key: list, value: 4 } as const
    const cas = { kind: 'cas', value: 5, expected: 8, serial: 2 } as const
    expect(apply(machine, append)).toEqual({ client: 1, serial: 1, result: 1, isDuplicate: false })
    expect(apply(machine, append)).toEqual({ client: 1, serial: 1, result: 1, isDuplicate: true })
    expect(apply(machine, cas).result).toBe(0)

    apply(machine, { kind: 'put', value: 8, client: 2 })
    expect(apply(machine, cas)).toEqual({ client: 1, serial: 2, result: 0, isDuplicate: true })
    expect([machine.read(list), machine.read(register)]).toEqual([[4], 8])
  })

  test('is ignored after a later command of the same client', () => {
    const machine = new SimStateMachine()
    apply(machine, { kind: 'put', value: 1 })
    apply(machine, { kind: 'put', value: 2, serial: 2 })
    expect(apply(machine, { kind: 'put', value: 1 }).isDuplicate).toBe(true)
    expect(machine.read(register)).toBe(2)
  })

  test('is identified by client and serial number, not by content', () => {
    const machine = new SimStateMachine()
    apply(machine, { kind: 'put', value: 1 })
    expect(apply(machine, { kind: 'put', value: 1, client: 2 }).isDuplicate).toBe(false)
    expect(apply(machine, { kind: 'put', value: 1, serial: 2 }).isDuplicate).toBe(false)
  })

  test('never changes the state', () => {
    fc.assert(
      fc.property(commands, fc.nat(), (all, which) => {
        fc.pre(all.length > 0)
        const machine = machineAfter(all)
        const before = contentOf(machine)
        const duplicate = all[which % all.length] as Command
        expect(machine.apply(encodeCommand(duplicate, 0)).isDuplicate).toBe(true)
        expect(contentOf(machine)).toEqual(before)
      }),
    )
  })
})

describe('encodeCommand', () => {
  test('adds padding without changing the effect of the command', () => {
    const command: Command = { kind: 'put', client: 1, serial: 1, key: 2, value: 77, expected: 0 }
    const [plain, padded] = [encodeCommand(command, 0), encodeCommand(command, 1_000)]
    expect(padded.length - plain.length).toBe(1_000)

    const [one, other] = [new SimStateMachine(), new SimStateMachine()]
    one.apply(plain)
    other.apply(padded)
    expect(contentOf(other)).toEqual(contentOf(one))
    expect(one.read(2)).toBe(77)
  })
})

describe('a snapshot', () => {
  test('restores values, sessions and the digest', () => {
    fc.assert(
      fc.property(commands, commands, (before, next) => {
        const machine = machineAfter(before)
        const restored = SimStateMachine.restore(machine.snapshot())
        expect(contentOf(restored)).toEqual(contentOf(machine))
        expect(restored.snapshot()).toEqual(machine.snapshot())

        for (const command of next) {
          const bytes = encodeCommand(command, 0)
          expect(restored.apply(bytes)).toEqual(machine.apply(bytes))
        }
        expect(contentOf(restored)).toEqual(contentOf(machine))
      }),
    )
  })

  test('is unaffected by later commands', () => {
    const machine = new SimStateMachine()
    apply(machine, { kind: 'put', value: 1 })
    const snapshot = machine.snapshot()
    apply(machine, { kind: 'put', value: 2, serial: 2 })
    expect(SimStateMachine.restore(snapshot).read(register)).toBe(1)
  })

  test('restores the initial state if it is empty', () => {
    expect(contentOf(SimStateMachine.restore(new Uint8Array()))).toEqual(contentOf(new SimStateMachine()))
  })
})

describe('the digest', () => {
  test('is equal for equal states reached by different commands', () => {
    const [one, other] = [new SimStateMachine(), new SimStateMachine()]
    apply(one, { kind: 'put', value: 1 })
    apply(one, { kind: 'append', key: list, value: 2, client: 2 })
    apply(other, { kind: 'append', key: list, value: 2, client: 2 })
    apply(other, { kind: 'cas', value: 1 })
    expect(other.digest).toBe(one.digest)
    expect(other.snapshot()).toEqual(one.snapshot())
  })

  test('depends on values, list order and sessions', () => {
    const base: readonly Command[] = [
      { kind: 'put', client: 1, serial: 1, key: 1, value: 10, expected: 0 },
      { kind: 'append', client: 2, serial: 1, key: 3, value: 11, expected: 0 },
      { kind: 'append', client: 3, serial: 1, key: 3, value: 12, expected: 0 },
    ]
    const [put, one, two] = base as readonly [Command, Command, Command]
    const digests = [
      base,
      [put, two, one],
      [{ ...put, value: 13 }, one, two],
      [{ ...put, key: 2 }, one, two],
      [{ ...put, serial: 2 }, one, two],
      [{ ...put, client: 4 }, one, two],
      [put, one],
      [],
    ].map((all) => machineAfter(all).digest)
    expect(new Set(digests).size).toBe(digests.length)
  })
})
