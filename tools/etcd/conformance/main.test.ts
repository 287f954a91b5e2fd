import { expect, it } from 'vitest'
import { spawnSync } from '../../support/sync-processes.ts'

it('exits with 2 on an unknown argument', () => {
  const program = ['--import', 'tsx', 'tools/etcd/conformance/main.ts', '--only']
  const { status, stdout, stderr } = spawnSync(process.execPath, program, { encoding: 'utf8' })
  expect({ status, stdout }).toEqual({ status: 2, stdout: '' })
  expect(stderr).toMatch(/^Expected no arguments, got '--only'/)
})
