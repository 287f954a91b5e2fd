/** Runs the recipes of the packed docs as three or more processes, each recipe in a project of its own. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { guidePorts } from '../support/ports.ts'
import { NodeProcesses, TestProcess } from '../support/processes.ts'
import { run } from './project.ts'
import { until } from './until.ts'

const ports = await guidePorts()
const members = JSON.stringify(Object.fromEntries([0, 1, 2].map((n) => [n, `127.0.0.1:${ports.raft(n)}`])))
const enabled = '[["dark-mode",true]]'

/** The files of one recipe, and the processes that run them. */
class Recipe {
  readonly servers: NodeProcesses
  /** The Markdown source of the recipe. */
  readonly text: string
  readonly #cwd: string
  readonly #args: string[]

  /** @param args - the arguments with which Node.js runs a server */
  constructor(project: string, page: string, args: string, edit = (code: string) => code) {
    this.#cwd = join(project, 'recipes', page)
    this.#args = args.split(' ')
    this.text = readFileSync(join(project, `node_modules/quorate-raft/docs/recipes/${page}.md`), 'utf8')
    for (const [code, file = ''] of this.text.matchAll(/^\/\/ (\S+\.m?[jt]s)\n[^]*?(?=^```)/gm)) {
      mkdirSync(dirname(join(this.#cwd, file)), { recursive: true })
      writeFileSync(join(this.#cwd, file), edit(ports.substitute(code)))
    }
    const guide = readFileSync(join(project, 'node_modules/quorate-raft/docs/guide/deployment.md'), 'utf8')
    const exit = /^\/\/ exit\.mjs\n[^]*?(?=^```)/m.exec(guide)?.[0]
    assert.ok(exit !== undefined, 'the deployment guide has no exit.mjs')
    if (this.text.includes('`exit.ts`'))
      writeFileSync(join(this.#cwd, 'exit.ts'), exit.replace('(error)', '(error: unknown)'))
    else writeFileSync(join(this.#cwd, 'exit.mjs'), exit)
    writeFileSync(join(this.#cwd, 'package.json'), '{}')
    this.servers = new NodeProcesses((n) => this.launch(n))
  }

  /** Starts a server, which the caller must stop. */
  launch(n: number, overrides: NodeJS.ProcessEnv = {}): TestProcess {
    const env = { NAME: `${n}`, PORT: `${ports.http(n)}`, MEMBERS: members, CLUSTER_SECRET: 's'.repeat(16) }
    return new TestProcess(this.#args, { cwd: this.#cwd, env: { ...env, ...overrides } })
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

/** Listens on a port, so that a server that needs the port fails to start. */
async function occupy(port: number): Promise<AsyncDisposable> {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1')
  await once(server, 'listening')
  return server
}

/** Makes each further write of a process to a regular file fail with EFBIG. */
function failWrites(recipe: Recipe, pid: number | undefined): Promise<string> {
  return recipe.sh(`prlimit --pid ${pid} --fsize=1`)
}

/** A server prints the cause and exits with 1, after a failed start and after a failed log write. */
async function checkFailures(recipe: Recipe): Promise<void> {
  async function exits(
    cause: RegExp,
    env = {},
    fail?: (server: TestProcess) => Promise<void>,
  ): Promise<void> {
    // As under pm2, an unhandled rejection does not end the process.
    const server = recipe.launch(0, { NODE_OPTIONS: '--unhandled-rejections=warn', ...env })
    try {
      await fail?.(server)
      await until(/^exit code 1\n/, () =>
        Promise.resolve(`exit code ${server.child.exitCode}\n${server.output}`),
      )
    } finally {
      await server.kill()
    }
    assert.match(server.output, cause)
  }

  recipe.servers.start(1, 2)
  await exits(/SyntaxError/, { MEMBERS: '{' })
  await exits(/Set MEMBERS/, { MEMBERS: '' })
  await exits(/Set MEMBERS/, { MEMBERS: '', NAME: '', CLUSTER_SECRET: '', NODE_ENV: 'production' })
  for (const port of [ports.raft(0), ports.http(0)]) {
    await using _ = await occupy(port)
    await exits(/EADDRINUSE/)
  }

  await exits(/EFBIG/, {}, async ({ child }) => {
    await responds(0, enabled, 'POST')
    await failWrites(recipe, child.pid)
    await responds(1, enabled, 'POST')
  })
}

/** SIGTERM stops a server although a request never ends. */
async function checkBusyConnection({ servers }: Recipe): Promise<void> {
  const server = servers.get(1)
  assert.ok(server)

  // "100 Continue" shows that the server is waiting for the body.
  const socket = connect(ports.http(1), '127.0.0.1')
  const headers = [
    'Host: localhost',
    'Content-Type: application/json',
    'Content-Length: 2',
    'Expect: 100-continue',
  ]
  socket.write(`POST /flags HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`)
  await once(socket, 'data')

  await server.kill('SIGTERM')
  assert.notEqual(server.child.signalCode, 'SIGKILL', 'a busy connection kept the server running')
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

/** pm2 restarts worker 0 after a failed start and after a failed log write, and the worker recovers. */
async function checkPm2Failures(recipe: Recipe, start: string, mode: string): Promise<void> {
  async function worker(): Promise<{ pid: number; restarts: number }> {
    const [{ pid, pm2_env: state }] = JSON.parse(await recipe.sh('pm2 jlist')) as [
      { pid: number; pm2_env: { exec_mode: string; restart_time: number } },
    ]
    assert.equal(state.exec_mode, mode)
    return { pid, restarts: state.restart_time }
  }
  const restartsAfter = (failure: string, count: number): Promise<void> =>
    until('restarted', async () => {
      const { restarts } = await worker()
      return restarts >= count ? 'restarted' : `${restarts} restarts after ${failure} in ${mode}`
    })

  // By default, pm2 gives up before the 16th restart.
  for (const [port, count] of [
    [ports.raft(0), 16],
    [ports.http(0), 1],
  ] as const) {
    {
      await using _ = await occupy(port)
      await recipe.sh(`rm -f errors.log && ${start} --error errors.log --merge-logs`)
      for (let restarts = 1; restarts <= count; restarts++) await restartsAfter('a failed start', restarts)
      assert.match(await recipe.sh('cat errors.log'), /EADDRINUSE/)
    }
    await responds(0, enabled, 'POST')
    await status(recipe, /^HEALTHY/)
    await recipe.sh('pm2 delete worker')
  }

  // In cluster mode, a worker writes its own output files, and a failure there could end it too.
  await recipe.sh(`${start} --output /dev/null --error /dev/null`)
  await status(recipe, /^HEALTHY/)
  const { pid, restarts } = await worker()
  await failWrites(recipe, pid)
  await responds(0, enabled, 'POST')
  await restartsAfter('a failed log write', restarts + 1)
  await status(recipe, /^HEALTHY/)
  await recipe.sh('pm2 delete worker')
}

export async function checkPm2(project: string): Promise<void> {
  // A worker that runs without pm2 takes its number from NAME, and cannot share the HTTP port.
  await using recipe = new Recipe(project, 'processes', 'worker.mjs', (code) =>
    code
      .replace('process.env.NODE_APP_INSTANCE', '$& ?? process.env.NAME')
      .replace('.listen(', '$&process.env.pm_id === undefined ? 0 : '),
  )
  const start = /^pm2 start .*/m.exec(recipe.text)?.[0]
  assert.ok(start !== undefined, 'the recipe has no pm2 start command')

  await recipe.sh(`rm -rf data && ${install} pm2@7.1.5`)
  try {
    await recipe.sh(start)
    await responds(0, enabled, 'POST')
    await recipe.sh('pm2 restart worker')
    await responds(0, enabled)
    await status(recipe, /^HEALTHY/)
    await recipe.sh('pm2 delete worker')

    await checkPm2Failures(recipe, start, 'cluster_mode')

    // In fork mode, pm2 runs only worker 0.
    recipe.servers.start(1, 2)
    await checkPm2Failures(recipe, start.replace(' --instances 3', ''), 'fork_mode')
  } finally {
    await recipe.sh('pm2 kill')
  }
}

export async function checkNextjs(project: string): Promise<void> {
  await using recipe = new Recipe(project, 'nextjs', 'node_modules/next/dist/bin/next start')
  await recipe.sh(`${install} next@16.5.3 react@19 react-dom@19 && next build`)
  await checkServers(recipe)
  await checkFailures(recipe)
}

export async function checkNestjs(project: string): Promise<void> {
  await using recipe = new Recipe(project, 'nestjs', 'main.js')
  const options = '--strict --module nodenext --experimentalDecorators --emitDecoratorMetadata --skipLibCheck'
  await recipe.sh(`${install} @nestjs/common@12 @nestjs/core@12 @nestjs/platform-express@12`)
  await recipe.sh(`node ../../node_modules/typescript/bin/tsc ${options} --types node main.ts`)
  await checkServers(recipe)
  await checkFailures(recipe)
  await checkBusyConnection(recipe)
}
