import { expect, onTestFinished, test, vi } from 'vitest'
import { stallMs, StartupOutput } from '../../cli/startup-output.ts'

function setUp(): { output: StartupOutput; stderr: string[] } {
  const stderr: string[] = []
  vi.useFakeTimers()
  vi.spyOn(console, 'log').mockImplementation(() => {})
  vi.spyOn(console, 'error').mockImplementation((line: string) => void stderr.push(line))
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks())
  return { output: new StartupOutput(), stderr }
}

const waitingFor = (names: string): string => `quorate: node n1: waiting for the initial members ${names}`

test('prints a warning about damaged data during the start', () => {
  const { output, stderr } = setUp()
  const warning = 'quorate: node n1: moved the corrupt data to n1/corrupt; it can be deleted'
  output.onStderr('n1', waitingFor('n2'))
  output.onStderr('n1', warning)
  expect(stderr).toEqual([warning])
})

test('explains a stalled start once, and then withholds no warning', () => {
  const { output, stderr } = setUp()
  output.onStderr('n1', waitingFor('n2, n3'))
  output.onStderr('n1', waitingFor('n3'))
  vi.advanceTimersByTime(stallMs)
  output.onNotReady(['node n3 has exited'])
  output.onNotReady(['node n3 has exited'])
  output.onStderr('n1', waitingFor('n2'))
  expect(stderr).toEqual([
    'The cluster is not ready, and no node has started for 30 s:',
    '  node n3 has exited',
    `  ${waitingFor('n3')}`,
    waitingFor('n2'),
  ])
})

test('does not report a slow start as stalled while further nodes start', () => {
  const { output, stderr } = setUp()
  for (const name of ['n1', 'n2']) {
    vi.advanceTimersByTime(stallMs - 1)
    output.onNotReady(['node n3 is not ready: starting'])
    output.onStdout(`node ${name} listening`)
  }
  expect(stderr).toEqual([])
})

test('withholds warnings again if a stalled start continues', () => {
  const { output, stderr } = setUp()
  vi.advanceTimersByTime(stallMs)
  output.onNotReady(['node n1 is not ready: starting'])
  output.onStdout('node n1 listening')
  output.onStderr('n1', waitingFor('n2'))
  expect(stderr.at(-1)).toBe('  node n1 is not ready: starting')
})
