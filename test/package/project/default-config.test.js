// Runs in Jest without configuration. Jest loads CommonJS only, in a realm that differs from that of
// Node.js's modules.
const { mkdtempSync } = require('node:fs')
const { setTimeout: wait } = require('node:timers/promises')
const { MemNetwork, MemTransport } = require('quorate-raft')
const { storageSuite, transportSuite } = require('quorate-raft/testing')
const { WalStorage } = require('quorate-raft/wal')
const expected = require('./expected.json')
const { runPortable } = require('./commonjs/portable.js')
const { runServer } = require('./commonjs/server.js')

jest.setTimeout(120_000)

test('runs in memory', async () => expect(await runPortable()).toEqual(expected))
test('runs on files and sockets', () => runServer())

describe('storageSuite', () => {
  const reason = 'test/storage covers durability'
  storageSuite({
    test,
    create: () =>
      WalStorage.open({ directory: mkdtempSync('data-'), cluster: 'jest', node: 1, segmentSize: 65_536 }),
    skip: { reopen: reason, crash: reason, crashDuring: reason },
    destroy: (storage) => storage.close(),
  })
})

describe('transportSuite', () => {
  transportSuite({
    test,
    wait,
    create() {
      const network = new MemNetwork({ maxQueued: 200 })
      return { open: (id) => new MemTransport(network, { address: `node-${id}` }) }
    },
  })
})
