import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { readOptions } from './options.ts'

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))))

describe('the command line', () => {
  it('runs both halves if nothing is said', () => {
    expect(readOptions([])).toEqual({
      kind: 'run',
      languages: ['go', 'rust'],
      seed: 1,
      verbose: false,
      minutes: null,
    })
  })

  it('takes what is said', () => {
    expect(readOptions(['--with', 'rust', '--seed', '7', '--verbose', '--minutes', '0.5'])).toEqual({
      kind: 'run',
      languages: ['rust'],
      seed: 7,
      verbose: true,
      minutes: 0.5,
    })
    expect(readOptions(['--help'])).toEqual({ kind: 'help' })
  })

  it.each([
    [['--with', 'java'], "Expected --with to be go or rust, got 'java'"],
    [['--seed', '-1'], "Expected --seed to be a whole number from 0 to 2147483648, got '-1'"],
    [['--seed', 'x'], "Expected --seed to be a whole number from 0 to 2147483648, got 'x'"],
    [['--minutes', '0'], "Expected --minutes to be a number above 0, and at most 1440, got '0'"],
    [['--minutes', 'a'], "Expected --minutes to be a number above 0, and at most 1440, got 'a'"],
    [['--seeds'], "Unknown option '--seeds'; the options are --with, --seed, --minutes, --verbose, --help"],
    [['now'], /^Unexpected argument 'now'/],
  ])('says what is wrong with %j', (args, message) => {
    const request = readOptions(args)
    expect(request.kind === 'error' ? request.message : null).toEqual(
      typeof message === 'string' ? message : expect.stringMatching(message),
    )
  })
})

describe('without a toolchain', () => {
  let path = ''
  beforeEach(() => (path = mkdtempSync(join(tmpdir(), 'interop-'))))
  afterEach(() => rmSync(path, { recursive: true }))

  /** With nothing else on the PATH than what `path` holds. */
  function run(...args: readonly string[]) {
    return spawnSync(process.execPath, ['--import', 'tsx', 'tools/interop/main.ts', ...args], {
      cwd: root,
      encoding: 'utf8',
      env: { ...process.env, PATH: path, Path: path },
    })
  }

  it('each half is reported as not run, with the reason, and the exit code is 2', () => {
    const { status, stdout, stderr } = run()
    expect(stdout).toMatch(
      /^not run {2}with etcd-io\/raft: there is no go here: it needs Go 1\.26 or newer on the PATH/m,
    )
    expect(stdout).toMatch(
      /^not run {2}with raft-rs: there is no cargo here: it needs Rust with cargo on the PATH/m,
    )
    expect(stderr).toBe('error: nothing was run: see above what etcd-io/raft and raft-rs need\n')
    expect(status).toBe(2)
  })

  it('one that cannot fetch its packages is reported with what it said', () => {
    const cargo = '#!/bin/sh\n[ "$1" = --version ] || { echo "no such crate: raft" >&2; exit 101; }\n'
    writeFileSync(join(path, 'cargo'), cargo, { mode: 0o755 })
    const { status, stdout, stderr } = run('--with', 'rust')
    expect(stdout).toMatch(/^not run {2}with raft-rs: cargo fetch .* failed: .*\nno such crate: raft$/m)
    expect(stderr).toBe('error: nothing was run: see above what raft-rs needs\n')
    expect(status).toBe(2)
  })

  it('but our own source that does not compile is a failure, and the exit code is 1', () => {
    const cargo = '#!/bin/sh\n[ "$1" != build ] || { echo "mismatched types" >&2; exit 101; }\n'
    writeFileSync(join(path, 'cargo'), cargo, { mode: 0o755 })
    const { status, stdout } = run()
    expect(stdout).toMatch(/^FAILED {2}with raft-rs: .* does not compile\nmismatched types$/m)
    expect(status).toBe(1)
  })

  it('a wrong option is said before anything is looked for', () => {
    const { status, stdout, stderr } = run('--with', 'java')
    expect(stdout).toBe('')
    expect(stderr).toBe("error: Expected --with to be go or rust, got 'java'\n")
    expect(status).toBe(2)
  })
})
