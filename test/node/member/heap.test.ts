/** The default of `maxDataBytes`, in a process whose data would outgrow its heap. */

import { totalmem } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { TestProcess } from '../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { bundleProgram } from '../../support/bundle.ts'

const program = bundleProgram(new URL('heap-process.ts', import.meta.url))

/** Node.js rounds this down to 64 MiB. */
const percent = (100 * 64.5 * 2 ** 20) / Math.min(totalmem(), process.constrainedMemory() || Infinity)

test.each([
  ['a flag', ['--max-old-space-size=64'], '--max-old-space-size=4096'],
  ['a percentage', ['--max-old-space-size=4096'], `--max-old-space-size-percentage=${percent}`],
  ['NODE_OPTIONS', [], '--max_old_space_size=64'],
])(
  'a member warns and refuses writes before it fills a heap that is limited by %s',
  async (_, flags, NODE_OPTIONS) => {
    const member = new TestProcess([...flags, program, temporaryDirectory()], { env: { NODE_OPTIONS } })
    onTestFinished(() => void member.kill())
    const { code, out, error } = await member.result()
    expect(error).toContain('80% of the quota')
    expect(code).toBe(0)
    expect(JSON.parse(out)).toEqual({ reason: 'quota-exceeded', rows: 27, maxDataBytes: 5_592_405 })
  },
)
