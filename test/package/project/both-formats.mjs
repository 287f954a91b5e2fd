import assert from 'node:assert/strict'
import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)
const { exports } = require('quorate-raft/package.json')
const load = async (path) => ({
  esm: await import(`quorate-raft${path.slice(1)}`),
  cjs: require(`./node_modules/quorate-raft/${exports[path].require}`),
})

const callErrors = ['RaftError', 'RefusedError', 'OutcomeUnknownError', 'CommandRejectedError']
const requiredErrors = {
  '.': ['RaftError', 'OptionsError', 'MessageError', 'StorageError'],
  './cluster': [...callErrors, 'OptionsError', 'JoinError', 'StorageError'],
  './node': [...callErrors, 'OptionsError', 'JoinError', 'WalError', 'TransportError'],
  './machines': [...callErrors, 'LockLostError', 'PositionError'],
  './client': [...callErrors, 'LockLostError', 'PositionError', 'TransportError'],
}

/** The first class that an entry point has exported under each name. */
const classes = { esm: {}, cjs: {} }

for (const path of Object.keys(exports).filter((key) => key !== './package.json')) {
  const { esm, cjs } = await load(path)
  assert.deepEqual(Object.keys(cjs).sort(), Object.keys(esm).sort(), `the formats of ${path} differ`)
  for (const name of requiredErrors[path] ?? []) assert.ok(name in esm, `${path} does not export ${name}`)
  for (const [name, value] of Object.entries(esm)) {
    assert.equal(
      require(`quorate-raft${path.slice(1)}`)[name],
      value,
      `require() loads a second copy of ${name}`,
    )
    if (!(value.prototype instanceof Error)) continue
    classes.esm[name] ??= value
    classes.cjs[name] ??= cjs[name]
    assert.equal(value, classes.esm[name], `${path} has its own ${name}`)
    assert.equal(cjs[name], classes.cjs[name], `the CommonJS build of ${path} has its own ${name}`)
    assert.notEqual(cjs[name], value)
    assert.ok(Object.create(cjs[name].prototype) instanceof value, `the CommonJS ${name} is not recognized`)
    assert.ok(
      Object.create(value.prototype) instanceof cjs[name],
      `the ES module's ${name} is not recognized`,
    )
  }
}

// A rejection from the other format must not be mistaken for a failure of the state machine, which stops the
// node.
const { cjs } = await load('./cluster')
const { esm: testing } = await load('./testing')
const cluster = await testing.startTestCluster({
  seed: 1,
  stateMachine: () => ({
    apply(amount) {
      if (amount < 0) throw new cjs.CommandRejectedError('negative')
      return amount
    },
    snapshot: () => new Uint8Array(),
    restore() {},
  }),
})
for (const node of cluster.nodes) {
  await assert.rejects(node.propose(-1), { code: 'ERR_COMMAND_REJECTED', reason: 'negative' })
  assert.equal((await node.propose(1)).result, 1)
}
await cluster.stop()
