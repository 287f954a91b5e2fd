import { compileFunction } from 'node:vm'
import { transform } from 'esbuild'

/**
 * Loads a code block into the current test. This file imports the block's dependencies, because
 * `quorate-raft` resolves only inside the repository.
 */
export async function importSnippet<Exports>(source: string): Promise<Exports> {
  const { code } = await transform(source, { loader: 'ts', format: 'cjs' })
  const dependencies = new Map<string, unknown>()
  for (const [, name = ''] of code.matchAll(/require\("(.+?)"\)/g)) dependencies.set(name, await import(name))

  const module = { exports: {} }
  const run = compileFunction(code, ['module', 'require'])
  Reflect.apply(run, undefined, [module, (name: string) => dependencies.get(name)])
  return module.exports as Exports
}
