import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { freePorts } from '../../tools/support/ports.ts'
import { readSource, repository, repositoryFiles } from '../../tools/support/repository.ts'
import { spawnSync } from '../../tools/support/sync-processes.ts'
import { useProject } from './project.ts'
import { copiedPrograms, excerpts, guideProgram, snippets } from './snippets.ts'

const project = useProject()

/** The variables that a fragment in a Markdown file may use without declaring them. */
const context = `
  declare const node: import('quorate-raft/cluster').RaftNode<unknown, unknown, unknown, unknown>
  declare const stateMachine: import('quorate-raft/cluster').StateMachine<unknown, unknown, unknown, unknown>
  declare const raw: import('quorate-raft').RawNode
  declare const storage: import('quorate-raft').Storage
  declare const transport: import('quorate-raft').MemTransport`

function runNode(args: readonly string[], cwd: string, timeout = 100_000) {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd,
    encoding: 'utf8',
    timeout,
  })

  // A busy machine can cause this warning in any snippet that runs a node.
  return { status, stdout, stderr: stderr.replaceAll(/^.*the event loop was blocked.*\n/gm, '') }
}

// The recipes for frameworks need those frameworks, so tools/check-package compiles them.
test.each([
  {
    place: 'Markdown files',
    pattern: /^(?!docs\/recipes\/(?!election|leader-)|src\/).*\.m?ts$/,
    globals: context,
  },
  { place: 'doc comments', pattern: /^src\/.*\.m?ts$/, globals: '' },
])('every TypeScript snippet in $place compiles with strict options', ({ pattern, globals }) => {
  const files = snippets.map(({ file }) => file).filter((file) => pattern.test(file))
  expect(files).not.toEqual([])
  const compilerOptions = {
    // A snippet in an example's README imports the files beside it.
    rootDirs: [project, repository],
    rewriteRelativeImportExtensions: false,
    noUnusedLocals: false,
    noUnusedParameters: false,
    noPropertyAccessFromIndexSignature: false,
    skipLibCheck: true,
  }
  const config = {
    extends: join(repository, 'tsconfig.json'),
    compilerOptions,
    include: ['context.d.ts'],
    files,
  }
  writeFileSync(join(project, 'context.d.ts'), globals)
  writeFileSync(join(project, 'check.json'), JSON.stringify(config))
  const compiler = join(repository, 'node_modules/ts7/bin/tsc')
  expect(runNode([compiler, '-p', 'check.json'], project)).toEqual({ status: 0, stdout: '', stderr: '' })
})

test.each(snippets.filter(({ file }) => file.endsWith('js')))('Node.js parses $location', ({ file }) => {
  expect(runNode(['--check', file], project)).toMatchObject({ status: 0, stderr: '' })
})

test.each(snippets.filter(({ output }) => output !== undefined))(
  '$location prints the output that follows it',
  ({ file, output }) => {
    expect(runNode([join(project, file)], project)).toEqual({ status: 0, stdout: output, stderr: '' })
  },
)

test.each([
  ['succeeds', ['sh', '-c', 'printf all'], 'all'],
  ['fails halfway', ['sh', '-c', 'printf half; exit 3'], 'sh exited with 3'],
  ['cannot start', ['no-such-command'], 'spawn no-such-command ENOENT'],
])('the recipe for snapshots handles a child process that %s', (_, command, expected) => {
  const program = `
    import { text } from 'node:stream/consumers'
    import { outputOf } from ${JSON.stringify(join(project, 'docs/guide/child-output.ts'))}
    const [command, ...args] = ${JSON.stringify(command)}
    console.log(await text(outputOf(command, args)).catch((error) => error.message))`
  const result = runNode(['--input-type=module', '--eval', program], project)
  expect(result).toEqual({ status: 0, stdout: `${expected}\n`, stderr: '' })
})

test.each([
  ['ends', "new Minipass().end('all')", '3 bytes'],
  ['is empty, and ends by itself', 'new Minipass().end()', '0 bytes'],
  ['closes halfway without an error', 'truncatedArchive()', 'Premature close'],
])('the recipe for snapshots handles a stream that %s', (_, stream, expected) => {
  const program = `
    import { Minipass } from 'minipass'
    import { Writable } from 'streamx'
    import tar from 'tar-stream2'
    import { chunksOf, writeChunks } from ${JSON.stringify(join(project, 'docs/guide/snapshot-streams.ts'))}

    // This is what tar-fs 2 does if a file vanishes.
    function truncatedArchive() {
      const pack = tar.pack()
      pack.entry({ name: 'file' }, 'half', () => setImmediate(() => pack.destroy()))
      return pack
    }

    // Like tar.x, this destination needs Buffers, whereas a node passes plain arrays of bytes.
    let size = 0
    const write = (chunk, done) => {
      size += chunk.length
      done(Buffer.isBuffer(chunk) ? null : new Error('not a Buffer'))
    }
    async function* received() {
      for await (const chunk of chunksOf(() => ${stream})) yield new Uint8Array(chunk)
    }
    const written = writeChunks(received(), new Writable({ write }))
    console.log(await written.then(() => size + ' bytes', (error) => error.message))`
  const result = runNode(['--input-type=module', '--eval', program], repository)
  expect(result).toEqual({ status: 0, stdout: `${expected}\n`, stderr: '' })
})

// The storage of the guide syncs each of the suite's thousands of writes.
const suiteTimeoutMs = 600_000
/** Applies `QUORATE_SEED` to the properties of a child process. */
const seedSetup = pathToFileURL(join(repository, 'test/support/vitest/seed.ts')).href

test.each([...snippets, ...copiedPrograms].filter(({ file }) => file.endsWith('.test.ts')))(
  'the tests in $file pass',
  ({ file }) => {
    const args = ['--import', seedSetup, '--test-reporter=tap', join(project, file)]
    const { status, stdout } = runNode(args, project, suiteTimeoutMs)
    expect(stdout).toMatch(/^# pass [1-9]\d*\n# fail 0$/m)
    expect(status).toBe(0)
  },
  suiteTimeoutMs,
)

test('the test for transports of the guide also delivers over HTTP, and names a missing setPeer', async () => {
  const filter = (path: string) => !path.endsWith('/test')
  cpSync(join(repository, 'examples/custom-transport'), join(project, 'http'), { recursive: true, filter })
  const code = guideProgram('transport.test.ts')
    .replace(/new MemTransport\(.*/, 'new HttpTransport(addressOf(id))')
    .replace('7200 + ids.indexOf(id)', `${JSON.stringify(await freePorts(4))}[ids.indexOf(id)]`)
  function runOneTest(program: string, timeoutMs: number): string {
    const options = program.replace('wait:', `timeoutMs: ${timeoutMs}, $&`)
    writeFileSync(
      join(project, 'http/guide.ts'),
      `import { HttpTransport } from './http-transport.ts'\n${options}`,
    )
    return runNode(
      ['--test-reporter=tap', '--test-name-pattern=only to its recipient', 'http/guide.ts'],
      project,
    ).stdout
  }

  expect(runOneTest(code, 20_000)).toMatch(/^# pass 1\n# fail 0$/m)
  expect(runOneTest(code.replace(/.*\.setPeer\(.*/, ''), 100)).toMatch(/did not arrive.*`setPeer`/)
})

test.each(excerpts)('$location is an excerpt of $source', ({ source, code }) => {
  const indentation = /^ +/gm
  expect(readSource(source).replaceAll(indentation, '')).toContain(code.replaceAll(indentation, ''))
})

test('every entry point has an example', () => {
  const { entryPoints } = JSON.parse(readSource('tools/docs/typedoc.json')) as { entryPoints: string[] }
  expect(entryPoints.filter((file) => !readSource(join('tools/docs', file)).includes('@example'))).toEqual([])
})

test('every example tag has a TypeScript block', () => {
  const untagged = repositoryFiles('src/*.ts').filter((file) =>
    /@example(?!\n +\* ```ts\n)/.test(readSource(file)),
  )
  expect(untagged).toEqual([])
})

test.each(['exit.mjs', 'member.mjs'])('the shop example has the %s of the deployment guide', (name) => {
  const { code } = snippets.find(({ file }) => file === `docs/guide/${name}`)!
  expect(`// ${name}\n${readSource(`examples/shop/${name}`)}`).toBe(code)
})

test('the RawNode guide has the Ready loop of the example that has the property test', () => {
  expect(guideProgram('ready-loop.ts')).toBe(readSource('examples/raw-service/ready-loop.ts'))
})

test('the rollout property finds the bug that the testing guide plants', () => {
  const code = guideProgram('rollout.test.ts')
  const planted = code.replace('version < 2 ? euros : 100 * euros', '100 * euros')
  writeFileSync(join(project, 'planted.ts'), planted.replace('numRuns:', 'seed: 1, endOnFailure: true, $&'))
  const { status, stdout } = runNode(['--test-reporter=tap', join(project, 'planted.ts')], project)
  expect(stdout).toContain('Counterexample')
  expect(status).toBe(1)
})

test.each([
  {
    mistake: 'applying uncommitted entries',
    from: 'ready.committedEntries',
    to: 'ready.entries',
    error: 'AssertionError',
  },
  {
    mistake: 'sending before the write',
    from: /(this\.storage\.append\(ready\))(\s+)(ready\.persistedMessages\.forEach\(send\))/,
    to: '$3$2$1',
    error: 'Send persistedMessages (step 3 of the Ready loop) only after the write (step 2) has completed.',
  },
  {
    mistake: 'never sending persistedMessages',
    from: 'ready.persistedMessages.forEach(send)',
    to: '',
    error: 'The last command was applied 0 times',
  },
])('the property test of the core finds the mistake of $mistake', ({ mistake, from, to, error }) => {
  const name = mistake.replaceAll(' ', '-')
  const property = guideProgram('raw-cluster.test.ts')
    .replace('./raw-cluster.ts', `./${name}-cluster.ts`)
    .replace('numRuns:', 'seed: 1, endOnFailure: true, $&')
  writeFileSync(join(project, `${name}-cluster.ts`), guideProgram('raw-cluster.ts').replace(from, to))
  writeFileSync(join(project, `${name}.ts`), property)
  const { status, stdout } = runNode(['--test-reporter=spec', join(project, `${name}.ts`)], project)
  expect(stdout).toContain('Counterexample')
  expect(stdout).toContain(error)
  expect(status).toBe(1)
})

/** Runs a program that imports files of the guides. */
function runBesideGuides(name: string, code: string) {
  const file = `docs/guide/${name}`
  writeFileSync(join(project, file), code)
  return runNode([join(project, file)], project)
}

test.each([
  ['follower-read.ts', "local []\nconfirmed [ 'x=1' ]\n"],
  ['outbox.ts', 'sending to ada@example.com\n'],
  ['stored-total.ts', 'applying 5\ntotal 5\napplying 10\ntotal 15\n'],
  ['assemble.ts', 'held\n'],
  ['disk-restart.ts', '{ total: 5, applied: 3 }\n{ total: 10, applied: 5 }\n{ total: 15, applied: 7 }\n'],
])('the example %s prints its result', (name, stdout) => {
  expect(runNode([`docs/guide/${name}`], project)).toEqual({ status: 0, stdout, stderr: '' })
})

test('the examples of an on-disk state let only the owner read a new database', () => {
  const code = `
    import { statSync } from 'node:fs'
    import { DiskCounter } from './disk-counter.ts'
    process.umask(0o022)
    process.chdir(import.meta.dirname)
    new DiskCounter('counter.db').close()
    await import('./stored-total.ts')
    for (const file of ['counter.db', 'data/stored-total/database']) console.log(statSync(file).mode.toString(8))`
  expect(runBesideGuides('modes.mjs', code).stdout).toMatch(/^100600\n100600\n$/m)
})

test('the queues of the example for asynchronous writes replicate a command', () => {
  const code = `
    import { MemStorage, RawNode } from 'quorate-raft'
    import { WriteQueues } from './async-writes.ts'
    const transport = { send: (messages) => messages.forEach((message) => nodes[message.to - 1].raw.step(message)) }
    const nodes = [1, 2].map((id) => {
      const storage = MemStorage.bootstrap({ voters: [1, 2] })
      const raw = new RawNode({ id, storage, asyncStorageWrites: true })
      return { raw, queues: new WriteQueues(raw, storage, transport, { apply: ([byte]) => console.log(id, byte) }) }
    })
    for (const input of [() => nodes[0].raw.campaign(), () => nodes[1].raw.propose(Uint8Array.of(7))]) {
      input()
      for (let round = 0; round < 20; round++)
        for (const { queues } of nodes) {
          queues.takeReady()
          for (const work of queues.appends.splice(0)) queues.doAppend(work)
          for (const work of queues.applies.splice(0)) queues.doApply(work)
        }
    }`
  expect(runBesideGuides('two-queues.ts', code)).toEqual({ status: 0, stdout: '1 7\n2 7\n', stderr: '' })
})

test('the cluster of the RawNode guide can remove a follower', () => {
  const code = `
    import { createCluster } from './raw-cluster.ts'
    const { members: [{ raw }], settle } = createCluster()
    raw.proposeConfChange({ version: 2, changes: [{ type: 'RemoveNode', nodeId: 3 }] })
    settle()
    console.log(raw.status().confState.voters.join())`
  expect(runBesideGuides('remove-follower.ts', code)).toEqual({ status: 0, stdout: '1,2\n', stderr: '' })
})

test('each type of change has the effect that ConfChangeType describes', () => {
  const code = `
    import { createCluster } from './raw-cluster.ts'
    for (const type of ['AddLearnerNode', 'AddNode', 'RemoveNode', 'UpdateNode']) {
      const results = [3, 4, 9].map((nodeId) => {
        const { members: [{ raw }], settle } = createCluster()
        for (const change of [{ type: 'AddLearnerNode', nodeId: 4 }, { type, nodeId }]) {
          raw.proposeConfChange({ version: 2, changes: [change] })
          settle()
        }
        const { voters, learners } = raw.status().confState
        return voters.includes(nodeId) ? 'voter' : learners.includes(nodeId) ? 'learner' : 'none'
      })
      console.log(type, ...results)
    }`
  expect(runBesideGuides('change-types.ts', code).stdout.trim().split('\n')).toEqual([
    'AddLearnerNode learner learner learner',
    'AddNode voter voter voter',
    'RemoveNode none none none',
    'UpdateNode voter learner none',
  ])
})

test('the addLearner of the guide proposes only an address that setPeer accepts', () => {
  const code = `
    import { TcpTransport } from 'quorate-raft/tcp'
    import { addLearner } from './add-learner.ts'
    import { createCluster } from './raw-cluster.ts'
    const { members: [{ raw }], settle } = createCluster()
    const transport = new TcpTransport({ cluster: 'sum', listen: { port: 0 } })
    for (const address of ['127.0.0.1', { host: '127.0.0.1', port: 7103 }, '10.0.0.4:7100', '127.0.0.1:7103']) {
      try {
        addLearner(raw, transport, 4, address)
      } catch (error) {
        console.log(error.code)
      }
      settle()
      console.log(raw.status().confState.learners)
    }`
  const stdout = 'ERR_INVALID_OPTION\n[]\nERR_INVALID_OPTION\n[]\nERR_TRANSPORT_INSECURE\n[]\n[ 4 ]\n'
  expect(runBesideGuides('invalid-address.ts', code)).toEqual({ status: 0, stdout, stderr: '' })
})

test('the addLearner of the guide demotes no voter, also if the promotion is not applied yet', () => {
  const code = `
    import { TcpTransport } from 'quorate-raft/tcp'
    import { addLearner } from './add-learner.ts'
    import { createCluster } from './raw-cluster.ts'
    const { members: [leader, follower], settle } = createCluster()
    const transport = new TcpTransport({ cluster: 'sum', listen: { port: 0 } })
    function add({ raw }, nodeId) {
      try {
        console.log(addLearner(raw, transport, nodeId, '127.0.0.1:7103').dropped ?? 'proposed')
      } catch (error) {
        console.log(error.message)
      }
      settle()
    }
    add(leader, 3)
    add(follower, 4)
    add(leader, 4)
    leader.raw.proposeConfChange({ version: 2, changes: [{ type: 'AddNode', nodeId: 4 }] })
    add(leader, 4)
    console.log(leader.raw.status().confState.voters.join())`
  expect(runBesideGuides('add-voter-again.ts', code).stdout.trim().split('\n')).toEqual([
    'Cannot add node 3: it is already a voter',
    'Cannot add node 4: node 2 is not the leader',
    'proposed',
    'conf-change-in-progress',
    '1,2,3,4',
  ])
})

test('the LeaseNode of the guide uses its lease for local and forwarded reads, except after a pause', () => {
  const code = `
    import { equal } from 'node:assert/strict'
    import { LeaseNode } from './lease-node.ts'
    import { createCluster, encode } from './raw-cluster.ts'
    let now = 0
    performance.now = () => now

    for (const from of [1, 3]) for (const pauseMs of [99, 100, 5000]) {
      const { members: [leader], settle, tick } = createCluster({ readOnly: 'lease-based' })
      const raw = leader.raw = new LeaseNode({ id: 1, storage: leader.storage, readOnly: 'lease-based' })
      tick(50)
      raw.transferLeadership(1)
      settle()
      raw.proposeConfChange({ version: 2, changes: [{ type: 'AddLearnerNode', nodeId: 3 }] })
      tick(2)

      now += pauseMs
      const context = encode('read')
      if (from === 1) raw.readIndex(context)
      else raw.step({ type: 'MsgReadIndex', from, to: 1, context })
      const { readStates, messages } = raw.ready()
      const isConfirmed = readStates.length > 0 || messages.some(({ type }) => type === 'MsgReadIndexResp')
      equal(isConfirmed, pauseMs < 100, 'read of node ' + from + ' after ' + pauseMs + ' ms')
      now = 0
    }`
  expect(runBesideGuides('paused-lease.ts', code)).toMatchObject({ status: 0, stderr: '' })
})

test('the test of the tutorial fails for a state machine that stores nothing', () => {
  writeFileSync(
    join(project, 'seats.ts'),
    guideProgram('seats.ts').replace('this.bookings.set(seat, booking)', ''),
  )
  writeFileSync(join(project, 'seats.test.ts'), guideProgram('seats.test.ts'))
  const { status, stdout } = runNode(['--test-reporter=tap', join(project, 'seats.test.ts')], project)
  expect(stdout).toContain('AssertionError')
  expect(status).toBe(1)
})

test('the on-disk counter repeats commands without the option `applied`, as its guide says', () => {
  const code = guideProgram('disk-restart.ts')
  const file = 'docs/guide/without-applied.ts'
  writeFileSync(join(project, file), code.replace(', applied: machine.state.applied', ''))
  const { stdout } = runNode([join(project, file)], project)
  expect(stdout.match(/total: \d+/g)).toEqual(['total: 5', 'total: 15', 'total: 30'])
})

test('the restoreFrom of the state machine guide accepts chunks of every size', () => {
  const code = guideProgram('streaming-store.ts')
  const check = String.raw`
    import { deepStrictEqual } from 'node:assert'
    const [source, target] = [new Store(), new Store()]
    source.values.set('größe', '日本語').set('😀', 'a\nb\u2028c').set('', '\ufeff')
    const bytes = Buffer.concat([...source.snapshot().serialize()])
    async function* split(size) {
      for (let start = 0; start < bytes.length; start += size) yield bytes.subarray(start, start + size)
    }
    for (let size = 1; size <= bytes.length; size++) {
      target.values.set('obsolete', '')
      await target.restoreFrom(split(size))
      deepStrictEqual(target.values, source.values)
    }`
  writeFileSync(join(project, 'chunks.ts'), code + check)
  expect(runNode([join(project, 'chunks.ts')], project)).toMatchObject({ status: 0, stderr: '' })
})

test('the compact of the RawNode guide skips a state that is too large, until it has shrunk', () => {
  const code = `
    import { bootstrapBatch, RawNode } from 'quorate-raft'
    import { WalStorage } from 'quorate-raft/wal'
    import { compact } from './compact.ts'
    import { createReadyLoop } from './ready-loop.ts'
    const storage = await WalStorage.open({ directory: 'data/large-state', cluster: 'sum', node: 1 })
    await storage.write(bootstrapBatch({ voters: [1] }))
    const raw = new RawNode({ id: 1, storage })
    let size = 0
    const machine = { snapshot: () => new Uint8Array(size) }
    const app = { apply() {}, afterReady: () => compact(raw, storage, machine) }
    const loop = createReadyLoop(raw, storage, { send() {} }, app, console.error)

    raw.campaign()
    const limit = 64 * 2 ** 20
    for (const step of [[0, 0], [limit + 1, 500], [limit + 1, 499], [limit, 1]]) {
      size = step[0]
      for (let i = 0; i < step[1]; i++) raw.propose(Uint8Array.of(1))
      loop.schedule()
      await loop.idle()
      console.log(raw.status().applied, storage.snapshot().index)
    }
    await storage.close()`
  expect(runBesideGuides('large-state.ts', code)).toEqual({
    status: 0,
    stdout: '2 1\n502 1\n1001 1\n1002 1002\n',
    stderr: 'Cannot compact the log: the snapshot has 67108865 bytes, and the limit is 67108864\n',
  })
})
