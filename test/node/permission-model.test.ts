import { expect, test } from 'vitest'
import { TestProcess } from '../../tools/support/processes.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { bundleProgram } from '../support/bundle.ts'

const program = bundleProgram(new URL('permission-process.ts', import.meta.url))

test('a member under `--permission` advises to drop that flag, and then starts in the same directory', async () => {
  const args = [program, temporaryDirectory()]
  const flags = ['--permission', '--allow-fs-read=*', '--allow-fs-write=*']

  const refused = await new TestProcess([...flags, ...args]).result()
  expect(refused.out).toBe('Run Node.js without `--permission`')
  expect(await new TestProcess(args).result()).toMatchObject({ code: 0, out: '' })
})
