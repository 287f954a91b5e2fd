import { describe, expect, it } from 'vitest'

import { readOptions } from './options.ts'

describe('readOptions', () => {
  it('defaults to 1000 scripts with seed 1', () => {
    expect(readOptions([])).toEqual({ kind: 'run', scripts: 1000, seed: 1, keep: null })
  })

  it('parses --scripts, --seed and --keep', () => {
    const args = ['--scripts', '20', '--seed=7', '--keep', 'out']
    expect(readOptions(args)).toEqual({ kind: 'run', scripts: 20, seed: 7, keep: 'out' })
  })

  it('parses --script-seed', () => {
    expect(readOptions(['--script-seed', '7000019'])).toEqual({ kind: 'one', scriptSeed: 7_000_019 })
  })

  it('gives --help precedence over other options', () => {
    expect(readOptions(['--help', '--seed', 'x'])).toEqual({ kind: 'help' })
  })

  it.each([
    ['--scripts', '0', "Expected --scripts to be an integer from 1 to 1000000, got '0'"],
    ['--scripts', '1.5', "Expected --scripts to be an integer from 1 to 1000000, got '1.5'"],
    ['--scripts', '1e3', "Expected --scripts to be an integer from 1 to 1000000, got '1e3'"],
    ['--seed', 'abc', /^Expected --seed to be an integer from 0 to \d+, got 'abc'$/],
    ['--seed', '99999999999999999999', /^Expected --seed to be an integer/],
    ['--script-seed', '-1', /^Expected --script-seed to be an integer from 0 to \d+, got '-1'$/],
    ['--speed', '3', /--speed.*the options are --scripts, --seed, --keep, --script-seed, --record, --help$/],
    ['more', '', /more/],
  ])('rejects %s %s', (flag, value, message) => {
    const result = readOptions([flag, value])
    expect(result.kind).toBe('error')
    if (result.kind === 'error') expect(result.message).toMatch(message)
  })

  it('rejects --script-seed combined with another option', () => {
    const message = '--script-seed cannot be combined with --scripts'
    expect(readOptions(['--script-seed', '1', '--scripts', '2'])).toEqual({ kind: 'error', message })
  })
})
