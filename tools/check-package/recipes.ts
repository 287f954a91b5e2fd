/** Runs the recipes of the packed docs as three or more processes, each recipe in a project of its own. */

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { guidePorts } from '../../test/support/ports.ts'
import { NodeProcesses, TestProcess } from '../../test/support/processes.ts'
import { run } from './project.ts'
import { until } from './until.ts'

const ports = await guidePorts()
const members = JSON.stringify(Object.fromEntries([0, 1, 2].map((n) => [n, `127.0.0.1:${ports.raft(n)}`])))
const enabled = '[["dark-mode",true]]'

/** The files of one recipe, and the processes that run them. */
class Recipe {
  readonly servers: NodeProcesses
  readonly #cwd: string

  /** @param args - the arguments with which Node.js runs a server */
  constructor(project: string, page: string, args: string, edit = (code: string) => code) {
    this.#cwd = join(project, 'recipes', page)
    const text = readFileSync(join(project, `node_modules/quorate-raft/docs/recipes/${page}.md`), 'utf8')
    for (const [code, file = ''] of text.matchAll(/^\/\/ (\S+\.m?[jt]s)\n[^]*?(?=^```)/gm)) {
      mkdirSync(dirname(join(this.#cwd, file)), { recursive: true })
      writeFileSync(join(this.#cwd, file), edit(ports.substitute(code)))
    }
    writeFileSync(join(this.#cwd, 'package.json'), '{}')
    this.servers = new NodeProcesses((n) => {
      const env = { NAME: `${n}`, PORT: `${ports.http(n)}`, MEMBERS: members, CLUSTER_SECRET: 's'.repeat(16) }
      return new TestProcess(args.split(' '), { cwd: this.#cwd, env })
    })
  }

  sh(line: string): Promise<string> {
    const variables = 'PATH="$PWD/node_modules/.bin:$PATH" PM2_HOME="$PWD/pm2" NEXT_TELEMETRY_DISABLED=1'
    return run('sh', ['-c', `export ${variables}; ${line}`], this.#cwd)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.servers.killAll('SIGTERM')
  }
}

function responds(n: number, expected: string, method = 'GET'): Promise<void> {
  return until(expected, async () => {
    // The primary of node:cluster may pass a connection to a worker that has just been killed, and then
    // leaves it open.
    const signal = AbortSignal.timeout(15_000)
    return (await fetch(`http://127.0.0.1:${ports.http(n)}/flags`, { method, signal })).text()
  })
}

const install = 'npm install --ignore-scripts --no-audit --no-fund ../../../quorate-raft-*.tgz'
const status = (recipe: Recipe, expected: RegExp): Promise<void> =>
  until(expected, () =>
    recipe.sh(`../../node_modules/.bin/quorate-raft status --endpoints 127.0.0.1:${ports.raft(0)}`),
  )

/** A write reaches another server, and survives a restart of all. */
async function checkServers({ servers }: Recipe): Promise<void> {
  servers.start(0, 1, 2)
  // The other two have received no request yet.
  await responds(0, enabled, 'POST')
  await responds(1, enabled)
  await servers.killAll('SIGTERM')
  for (const { child } of servers.all)
    assert.notEqual(child.signalCode, 'SIGKILL', 'a server ignored SIGTERM')
  servers.start(1, 2)
  await responds(2, enabled)
}

export async function checkNodeCluster(project: string): Promise<void> {
  await using recipe = new Recipe(project, 'processes', 'primary.mjs', (code) =>
    code.replace(
      'const node =',
      "import fs from 'node:fs'\nfs.writeFileSync(`${n}.pid`, `${process.pid} `)\n$&",
    ),
  )
  recipe.servers.start(0)
  await status(recipe, /^HEALTHY/)
  await responds(0, enabled, 'POST')
  await recipe.sh('kill -KILL $(cat 0.pid 1.pid 2.pid)')
  await responds(0, enabled)
  await status(recipe, /^HEALTHY/)
}

export async function checkPm2(project: string): Promise<void> {
  const recipe = new Recipe(project, 'processes', 'worker.mjs')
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
  await using recipe = new Recipe(project, 'nextjs', 'node_modules/next/dist/bin/next start')
  await recipe.sh(`${install} next@16.5.3 react@19 react-dom@19 && next build`)
  await checkServers(recipe)
}

export async function checkNestjs(project: string): Promise<void> {
  await using recipe = new Recipe(project, 'nestjs', 'main.js')
  const options = '--strict --module nodenext --experimentalDecorators --emitDecoratorMetadata --skipLibCheck'
  await recipe.sh(`${install} @nestjs/common@12 @nestjs/core@12 @nestjs/platform-express@12`)
  await recipe.sh(`node ../../node_modules/typescript/bin/tsc ${options} main.ts`)
  await checkServers(recipe)
}
