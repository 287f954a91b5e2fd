import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { onTestFinished } from 'vitest'
import { runnable } from './project.ts'

/** Starts and kills the nodes of a program, whose argument is the number of the node, or its entry in `names`. */
export function cluster(
  file: string,
  cwd: string,
  names: readonly string[] = [],
  variablesOf: (n: number) => NodeJS.ProcessEnv = () => ({}),
) {
  const processes = new Map<number, ChildProcess>()
  const output = new Map<number, string>()
  const start = (...nodes: number[]): void => {
    for (const n of nodes) {
      const env = { ...process.env, ...variablesOf(n) }
      const child = spawn(process.execPath, [runnable(cwd, file), names[n] ?? String(n)], { cwd, env })
      child.stdout.on('data', (text: Buffer) => output.set(n, `${output.get(n) ?? ''}${text.toString()}`))
      child.stderr.on('data', (text: Buffer) => (errors += text.toString()))
      processes.set(n, child)
    }
  }
  const kill = async (...nodes: number[]): Promise<void> => {
    const children = nodes.flatMap((n) => processes.get(n) ?? []).filter((child) => child.kill('SIGKILL'))
    await Promise.all(children.map((child) => once(child, 'exit')))
  }
  let errors = ''
  onTestFinished(async ({ task }) => {
    await kill(...processes.keys())
    if (task.result?.state === 'fail') process.stderr.write(errors)
  })
  return { start, kill, output, processes, errors: () => errors }
}
