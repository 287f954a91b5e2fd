import { simulate } from 'quorate/sim'
import { expect, test } from 'vitest'

type Account = 'ann' | 'bob'

class Bank {
  balances = { ann: 5000, bob: 5000 }
  fees = 0

  apply({ from, to, amount }: { from: Account; to: Account; amount: number }): boolean {
    const fee = this.feeFor(amount)
    if (this.balances[from] < amount + fee) return false
    this.balances[from] -= amount + fee
    this.balances[to] += amount
    this.fees += fee
    return true
  }
  feeFor = (amount: number): number => Math.ceil(amount / 100)
  query = (account: Account): number => this.balances[account]
  snapshot = (): Uint8Array => Buffer.from(JSON.stringify({ balances: this.balances, fees: this.fees }))
  restore = (bytes: Uint8Array): void => void Object.assign(this, JSON.parse(Buffer.from(bytes).toString()))
}

class RandomFeeBank extends Bank {
  override feeFor = (): number => Math.floor(Math.random() * 10)
}

class ForgetfulBank extends Bank {
  override snapshot = (): Uint8Array => Buffer.from(JSON.stringify({ balances: this.balances }))
}

const simulateBank = (stateMachine: () => Bank) =>
  simulate({
    runs: 3,
    durationMs: 2000,
    stateMachine,
    async workload({ propose, read, random }) {
      const [from, to] = random.pick([['ann', 'bob'] as const, ['bob', 'ann'] as const])
      const balance = await read(from)
      await propose({ from, to, amount: random.between(0, balance) })
    },
    check: ({ balances, fees }) => balances.ann + balances.bob + fees === 10_000,
  })

test('the bank survives crashes, partitions and disk faults', async () => {
  expect((await simulateBank(() => new Bank())).calls.succeeded).toBeGreaterThan(0)
})

test('Math.random in apply is found', async () => {
  await expect(simulateBank(() => new RandomFeeBank())).rejects.toThrow('state machine is not deterministic')
})

test('a field that is missing from the snapshot is found', async () => {
  await expect(simulateBank(() => new ForgetfulBank())).rejects.toThrow(/fees: 0.*snapshot is incomplete/s)
})
