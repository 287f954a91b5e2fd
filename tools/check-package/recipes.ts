/** Runs the recipes of the packed docs as three or more processes, each recipe in a project of its own. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from './project.ts'

const members = JSON.stringify({ 0: '127.0.0.1:7100', 1: '127.0.0.1:7101', 2: '127.0.0.1:7102' })
const enabled = '[["dark-mode",true]]'

/** The files of one recipe, and the processes that run them. */
class Recipe {
  readonly #cwd: string
  readonly #children = new Map<number, ChildProcess>()

  constructor(project: string, page: string, edit = (code: string) => code) {
    this.#cwd = join(project, 'recipes', page)
    const text = readFileSync(join(project, `node_modules/quorate/docs/recipes/${page}.md`), 'utf8')
    for (const [code, file = ''] of text.matchAll(/^\/\/ (\S+\.m?[jt]s)\n[^]*?(?=^```)/gm)) {
      mkdirSync(dirname(join(this.#cwd, file)), { recursive: true })
      writeFileSync(join(this.#cwd, file), edit(code))
    }
    writeFileSync(join(this.#cwd, 'package.json'), '{}')
  }

  sh(line: string): Promise<string> {
    const variables = 'PATH="$PWD/node_modules/.bin:$PATH" PM2_HOME="$PWD/pm2" NEXT_TELEMETRY_DISABLED=1'
    return run('sh', ['-c', `export ${variables}; ${line}`], this.#cwd)
  }

  start(args: string, ...numbers: number[]): void {
    for (const n of numbers) {
      const variables = {
        NAME: `${n}`,
        PORT: `${8100 + n}`,
        MEMBERS: members,
        CLUSTER_SECRET: 's'.repeat(16),
      }
      const env = { ...process.env, ...variables }
      this.#children.set(
        n,
        spawn(process.execPath, args.split(' '), { cwd: this.#cwd, env, stdio: 'ignore' }),
      )
    }
  }

  async stop(...numbers: number[]): Promise<void> {
    const running = numbers.flatMap((n) => this.#children.get(n) ?? []).filter((child) => child.kill())
    await Promise.all(running.map((child) => once(child, 'exit')))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop(...this.#children.keys())
  }
}

async function until(expected: RegExp | string, get: () => Promise<string>): Promise<void> {
  const deadline = performance.now() + 60_000
  for (;;) {
    const output = await get().catch(String)
    if (typeof expected === 'string' ? output === expected : expected.test(output)) return
    assert.ok(performance.now() < deadline, `expected ${String(expected)}, but received: ${output}`)
    await sleep(250)
  }
}

function responds(n: number, expected: string, method = 'GET'): Promise<void> {
  return until(expected, async () => {
    // The primary of node:cluster may pass a connection to a worker that has just been killed, and then leaves it open.
    const signal = AbortSignal.timeout(15_000)
    return (await fetch(`http://127.0.0.1:${8100 + n}/flags`, { method, signal })).text()
  })
}

const install = 'npm install --ignore-scripts --no-audit --no-fund ../../../quorate-*.tgz'
const status = (recipe: Recipe, expected: RegExp): Promise<void> =>
  until(expected, () => recipe.sh('../../node_modules/.bin/quorate status'))

/** A write reaches another server, and survives a restart of all. */
async function checkServers(recipe: Recipe, args: string): Promise<void> {
  recipe.start(args, 0, 1, 2)
  // The other two have received no request yet.
  await responds(0, enabled, 'POST')
  await responds(1, enabled)
  await recipe.stop(0, 1, 2)
  recipe.start(args, 1, 2)
  await responds(2, enabled)
}

export async function checkNodeCluster(project: string): Promise<void> {
  await using recipe = new Recipe(project, 'processes', (code) =>
    code.replace(
      'const node =',
      "import fs from 'node:fs'\nfs.writeFileSync(`${n}.pid`, `${process.pid} `)\n$&",
    ),
  )
  recipe.start('primary.mjs', 0)
  await status(recipe, /^HEALTHY/)
  await responds(0, enabled, 'POST')
  await recipe.sh('kill -KILL $(cat 0.pid 1.pid 2.pid)')
  await responds(0, enabled)
  await status(recipe, /^HEALTHY/)
}

export async function checkPm2(project: string): Promise<void> {
  const recipe = new Recipe(project, 'processes')
  await recipe.sh(`rm -rf data && ${install} pm2@7.0.4`)
  try {
    await recipe.sh('pm2 start worker.mjs --instances 3 --kill-timeout 5000')
    await responds(0, enabled, 'POST')
    await recipe.sh('pm2 restart worker')
    await responds(0, enabled)
    await status(recipe, /^HEALTHY/)
  } finally {
    await recipe.sh('pm2 kill')
  }
}

export async function checkNextjs(project: string): Promise<void> {
  await using recipe = new Recipe(project, 'nextjs')
  await recipe.sh(`${install} next@16.5.3 react@19 react-dom@19 && next build`)
  await checkServers(recipe, 'node_modules/next/dist/bin/next start')
}

export async function checkNestjs(project: string): Promise<void> {
  await using recipe = new Recipe(project, 'nestjs')
  const options = '--strict --module nodenext --experimentalDecorators --emitDecoratorMetadata --skipLibCheck'
  await recipe.sh(`${install} @nestjs/common@12 @nestjs/core@12 @nestjs/platform-express@12`)
  await recipe.sh(`node ../../node_modules/typescript/bin/tsc ${options} main.ts`)
  await checkServers(recipe, 'main.js')
}
