import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, describe, expect, it } from 'vitest'
import { temporaryDirectory } from '../../test/support/temporary.ts'
import { parseOptions } from './options.ts'

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))))

describe('parseOptions', () => {
  it('selects both implementations by default', () => {
    expect(parseOptions([])).toEqual({
      kind: 'run',
      languages: ['go', 'rust'],
      seed: 1,
      verbose: false,
      minutes: null,
    })
  })

  it('parses every option', () => {
    expect(parseOptions(['--with', 'rust', '--seed', '7', '--verbose', '--minutes', '0.5'])).toEqual({
      kind: 'run',
      languages: ['rust'],
      seed: 7,
      verbose: true,
      minutes: 0.5,
    })
    expect(parseOptions(['--help'])).toEqual({ kind: 'help' })
  })

  it.each([
    [['--with', 'java'], "Expected --with to be go or rust, got 'java'"],
    [['--seed', '-1'], "Expected --seed to be an integer from 0 to 2147483648, got '-1'"],
    [['--seed', 'x'], "Expected --seed to be an integer from 0 to 2147483648, got 'x'"],
    [['--minutes', '0'], "Expected --minutes to be a number above 0, and at most 1440, got '0'"],
    [['--minutes', 'a'], "Expected --minutes to be a number above 0, and at most 1440, got 'a'"],
    [['--seeds'], "Unknown option '--seeds'; the options are --with, --seed, --minutes, --verbose, --help"],
    [['now'], /^Unexpected argument 'now'/],
  ])('rejects the arguments %j', (args, message) => {
    const options = parseOptions(args)
    expect(options.kind === 'error' ? options.message : null).toEqual(
      typeof message === 'string' ? message : expect.stringMatching(message),
    )
  })
})

describe('the interop command with a missing or failing toolchain', () => {
  let binDir = ''
  beforeEach(() => void (binDir = temporaryDirectory()))

  /** Runs the command with `binDir` as the only directory on the PATH. */
  function run(...args: readonly string[]) {
    return spawnSync(process.execPath, ['--import', 'tsx', 'tools/interop/main.ts', ...args], {
      cwd: root,
      encoding: 'utf8',
      env: { ...process.env, PATH: binDir, Path: binDir },
    })
  }

  it('reports each missing toolchain and exits with 2', () => {
    const { status, stdout, stderr } = run()
    expect(stdout).toMatch(
      /^not run {2}with etcd-io\/raft: go not found: the build needs Go 1\.26 or newer on the PATH/m,
    )
    expect(stdout).toMatch(
      /^not run {2}with raft-rs: cargo not found: the build needs Rust with cargo on the PATH/m,
    )
    expect(stderr).toBe('error: no tests ran: could not build etcd-io/raft or raft-rs\n')
    expect(status).toBe(2)
  })

  it('prints the toolchain output and exits with 2 when a download fails', () => {
    const cargo = '#!/bin/sh\n[ "$1" = --version ] || { echo "no such crate: raft" >&2; exit 101; }\n'
    writeFileSync(join(binDir, 'cargo'), cargo, { mode: 0o755 })
    const { status, stdout, stderr } = run('--with', 'rust')
    expect(stdout).toMatch(/^not run {2}with raft-rs: cargo fetch .* failed: .*\nno such crate: raft$/m)
    expect(stderr).toBe('error: no tests ran: could not build raft-rs\n')
    expect(status).toBe(2)
  })

  it('exits with 1 on a compile error', () => {
    const cargo = '#!/bin/sh\n[ "$1" != build ] || { echo "mismatched types" >&2; exit 101; }\n'
    writeFileSync(join(binDir, 'cargo'), cargo, { mode: 0o755 })
    const { status, stdout } = run()
    expect(stdout).toMatch(/^FAILED {2}with raft-rs: .* does not compile\nmismatched types$/m)
    expect(status).toBe(1)
  })

  it('rejects an invalid option before probing the toolchains', () => {
    const { status, stdout, stderr } = run('--with', 'java')
    expect(stdout).toBe('')
    expect(stderr).toBe("error: Expected --with to be go or rust, got 'java'\n")
    expect(status).toBe(2)
  })
})
