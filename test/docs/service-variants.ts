/** Mistakes and correct variations, as edits of examples/raw-service. */

/** In the replacement, `$&` is the code. An edit changes the first match in the first file that has one. */
export type Edit = readonly [code: string | RegExp, replacement: string]

const send = 'transport.send(ready.messages)'
const write = 'await storage.write(ready)'
const sendPersisted = 'transport.send(ready.persistedMessages)'
const restore = 'if (ready.snapshot !== null) app.restore(ready.snapshot)'
const apply = 'app.apply(entry)'
const advance = 'raw.advance(ready)'
const create = 'this.raw = new RawNode({ id, storage, ...limits })'
const field = (text: string): Edit => ['  #timer: NodeJS', `  ${text}\n$&`]
const option = (text: string): Edit => ['storage, ...limits }', `storage, ...limits, ${text} }`]
const writeWith = (text: string): Edit => [write, `await storage.write({ ...ready, ${text} })`]
const inRestore = (text: string): Edit => [
  '  restore({ data }: Snapshot): void {',
  `  restore(snapshot: Snapshot): void {\n const { data } = snapshot; ${text}`,
]
const inApply = (text: string): Edit => ['  apply(entry: Entry): void {', `$&\n ${text}`]
const propose = "this.raw.propose(encode({ id, type: 'set', key, value }))"
const barrier = 'await this.#request((id) => this.raw.readIndex(encode(id)))'
const joint: Edit = ['{ version: 2, changes', "{ version: 2, transition: 'implicit', changes"]
const ownApplied: Edit[] = [
  field('#applied = 0'),
  ['finishReads(this.raw.status().applied)', 'finishReads(this.#applied)'],
]
const ownMembers: Edit[] = [
  field(
    'members: any = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }',
  ),
  ['raw.applyConfChange(entry)', 'app.members = $&'],
  ['this.#storage, this.machine,', '$& this.members,'],
  ['  machine: Machine,\n', '$& confState: any,\n'],
  ['{ applied, confState } = raw', '{ applied } = raw'],
]
const newCommand: Edit[] = [
  ['  #bytes = 0', '$&; list = []'],
  ["      case 'member':", "case 'push': this.list.push(command.key); return this.list\n$&"],
  ['bytes: this.#bytes', '$&, list: this.list'],
  ['this.#bytes = saved.bytes', '$&; this.list = saved.list'],
  [
    '  restore({ data }',
    "push(key) { return this.#request((id) => this.raw.propose(encode({ id, type: 'push', key }))) }\n$&",
  ],
  [
    'const requests: Action[] = [',
    "$& { title: 'push', weight: 6, run: ({ cluster, id, key }) => cluster.track(cluster.replica(id).push(key)) },",
  ],
  [
    /await expectSuccess\(cluster, 'Writing'.*/,
    "$&; await expectSuccess(cluster, 'Pushing', ids, (replica) => replica.push('a'))",
  ],
]

export const mistakes: Record<string, Edit[]> = {
  // The steps of the loop.
  'sends before the write': [
    [sendPersisted, ''],
    [send, `$&; ${sendPersisted}`],
  ],
  'does not await the write': [[write, 'storage.write(ready)']],
  'awaits the write after sending': [
    [write, 'const written = storage.write(ready)'],
    [sendPersisted, '$&; await written'],
  ],
  'never sends messages': [[send, '']],
  'never sends persistedMessages': [[sendPersisted, '']],
  'sends persistedMessages twice': [[sendPersisted, '$&; $&']],
  'does not store the hard state': [writeWith('hardState: null')],
  'does not store the vote': [writeWith('hardState: ready.hardState && { ...ready.hardState, vote: null }')],
  'does not store a snapshot': [writeWith('snapshot: null')],
  'writes only if there are entries': [[write, 'if (ready.entries.length > 0) $&']],
  'writes only if mustSync is true': [[write, 'if (ready.mustSync) $&']],
  'never applies entries': [[apply, '']],
  'applies uncommitted entries': [['of ready.committedEntries', 'of ready.entries']],
  'applies entries twice': [[apply, '$&; $&']],
  'does not call applyConfChange': [['raw.applyConfChange(entry)', '{}']],
  'does not restore a received snapshot': [[restore, '']],
  'does not restore the snapshot at the start': [['this.restore(snapshot)', '{}']],
  'takes a snapshot at the commit index': [['{ applied, confState }', '{ commit: applied, confState }']],
  'takes a snapshot before advance': [
    [advance, ''],
    ['await app.afterReady(ready)', `$&; ${advance}`],
  ],
  'does not call advance': [[advance, '']],
  'runs twice at the same time': [['running ??= run()', 'run()']],

  // Snapshots, members and the applied index.
  'does not await writeSnapshot before compact': [['await storage.writeSnapshot(', 'storage.writeSnapshot(']],
  "loads the leader's snapshot, but leaves its applied index": [
    ...ownApplied,
    inApply('this.#applied = entry.index'),
    [create, '$&; this.#applied = this.raw.status().applied'],
  ],
  'stores storage.confState() in its snapshot': [
    ['(applied, confState, machine', '(applied, storage.confState().confState, machine'],
  ],
  'ignores a configuration entry whose change is null (in a service with joint changes)': [
    joint,
    ["entry.type !== 'EntryNormal')", "entry.type !== 'EntryNormal' && entry.change)"],
  ],
  "keeps its cached configuration after the leader's snapshot": [
    ...ownMembers,
    [create, '$&; this.members = storage.confState().confState'],
  ],
  'passes the stored commit index as applied': [option('applied: storage.hardState()?.commit')],
  'counts only commands in its applied index': [
    ...ownApplied,
    inRestore('this.#applied = snapshot.index'),
    inApply("if (entry.type === 'EntryNormal' && entry.data) this.#applied = entry.index"),
  ],
  'answers a confirmed read without waiting for its index': [
    ['readIndex <= applied', 'readIndex !== Infinity'],
  ],
  'acknowledges a write by its index, without the term': [
    field('#byIndex = new Map()'),
    [propose, '{ const result = $&; this.#byIndex.set(result.index, id); return result }'],
    [
      'if (!data?.length) return',
      'if (!data?.length) return this.#requests.finish(this.#byIndex.get(entry.index))',
    ],
    ['finish(command.id, outcome)', 'finish(this.#byIndex.get(entry.index) ?? command.id, outcome)'],
  ],
  'syncs only writes with entries or a snapshot': [
    writeWith('mustSync: ready.entries.length > 0 || ready.snapshot !== null'),
  ],
  'handles EntryConfChange, but not EntryConfChangeV2': [
    ["entry.type !== 'EntryNormal')", "entry.type === 'EntryConfChange')"],
  ],

  // Requests, the state machine and the transport.
  'numbers its requests with a counter': [
    ['randomUUID()\n', "this.node + '-' + ++this.count\n"],
    ['export class Requests {', '$& count = 0; node = 0'],
    [create, '$&; this.#requests.node = id'],
  ],
  'reads without readIndex if it is the leader': [[barrier, "if (this.raw.status().role !== 'leader') $&"]],
  'takes the value before the read is confirmed': [
    [barrier, 'const value = this.machine.values.get(key); $&; return value'],
  ],
  'reports a timeout as a refusal': [['RequestError(504', 'RequestError(503']],
  'proposes again after a second without a result': [
    ['    const outcome = await new', 'const retry = setTimeout(() => submit(id), 1000)\n$&'],
    ['clearTimeout(timer)', '$&; clearTimeout(retry)'],
  ],
  'refuses all waiting requests when the leader changes': [
    [
      'export class Requests {',
      "$& failAll() { for (const id of [...this.#pending.keys()]) this.finish(id, new RequestError(503, 'New leader')) }",
    ],
    ["    if (softState?.role === 'leader')", 'if (softState) this.#requests.failAll()\n$&'],
  ],
  'merges a snapshot into its state': [
    [
      'this.values = new Map(saved.values)',
      'for (const [key, value] of saved.values) this.values.set(key, value)',
    ],
  ],
  'does not report the end of a snapshot transfer': [['raw.reportSnapshot(peer, outcome)', '{}']],
  'does not give the transport the addresses in a snapshot': [
    ['restore(data)\n    this.#updatePeers()', 'restore(data)'],
  ],
  'takes an empty value for a deletion': [['if (value === null) this.values', 'if (!value) this.values']],
  'decodes text as Latin-1': [['new TextDecoder().decode(data)', "Buffer.from(data).toString('latin1')"]],
  'always rejects a new command': [
    ...newCommand,
    ["case 'push':", "$& return new RequestError(507, 'The list is full');"],
  ],
  'serves a dropped read': [
    [
      "decode(context) as string, new RequestError(503, 'The leader has stepped down')",
      'decode(context) as string',
    ],
  ],
  'serves reads up to the commit index': [
    ['finishReads(this.raw.status().applied)', 'finishReads(this.raw.status().commit)'],
  ],
  'counts the snapshot interval from firstIndex': [
    ['applied < lastIndex + interval', 'applied < storage.firstIndex() + max + interval'],
  ],
}

/** The guide lists these as not detected. */
export const undetected: Record<string, Edit[]> = {
  'gives the transport the addresses in a snapshot only at the start': [
    ['restore(data)\n    this.#updatePeers()', 'restore(data)'],
    [create, '$&; this.#updatePeers()'],
  ],
  'applies before the write': [
    [write, ''],
    [sendPersisted, ''],
    [advance, `${write}; ${sendPersisted}; $&`],
  ],
}

/** Some of these show that the supporting edits of a mistake, such as `ownApplied`, are not what fails. */
export const correct: Record<string, Edit[]> = {
  'sends everything after the write, and skips empty writes': [
    [send, ''],
    [write, 'if (ready.hardState || ready.entries.length > 0 || ready.snapshot) $&'],
    [sendPersisted, `${send}; $&`],
  ],
  'does not forward proposals': [option('disableProposalForwarding: true')],
  'uses asyncStorageWrites': [
    option('asyncStorageWrites: true'),
    ['    await compact(', '  }\n  async compact() {\n$&'],
    [
      /  async function run\(\)[^]*?\n  \}\n/,
      `  let appends = Promise.resolve()
  let snapshotIndex = 0
  const enqueue = (job) => void (appends = appends.then(job).then(() => void (running ??= run())))
  async function run(): Promise<void> {
    await setImmediate()
    while (raw.hasReady() && !isStopped) {
      const ready = raw.ready()
      transport.send(ready.messages)
      const { storageAppend: append, storageApply: apply } = ready
      if (append)
        enqueue(async () => {
          await storage.write(append)
          if (append.snapshot) { app.restore(append.snapshot); snapshotIndex = append.snapshot.index }
          for (const response of append.responses)
            if (response.type === 'MsgStorageAppendResp' || response.to === raw.id) raw.step(response)
            else transport.send([response])
        })
      if (apply) {
        for (const entry of apply.entries) {
          if (entry.index <= snapshotIndex) continue
          if (entry.type !== 'EntryNormal') raw.applyConfChange(entry)
          app.apply(entry)
        }
        for (const response of apply.responses) raw.step(response)
        enqueue(() => app.compact())
      }
      void app.afterReady(ready)
    }
    running = null
  }
`,
    ],
  ],
  'passes only commands to its state machine': [[apply, 'if (entry.data?.length || entry.change) $&']],
  'sends persistedMessages after advance': [
    [sendPersisted, ''],
    [advance, `$&; ${sendPersisted}`],
  ],
  'restores after applying': [
    [restore, ''],
    [advance, `${restore}; $&`],
  ],
  'uses joint changes': [joint],
  'tracks its own applied index and members': [
    ...ownApplied,
    ...ownMembers,
    inRestore('this.#applied = snapshot.index; this.members = snapshot.confState'),
    inApply('this.#applied = entry.index'),
  ],
  'collects inputs for 10 ms with a timer': [
    ['await setImmediate()', 'await new Promise((resolve) => setTimeout(resolve, 10))'],
  ],
  'waits with the setTimeout of node:timers/promises': [
    ['{ setImmediate }', '{ setTimeout }'],
    ['await setImmediate()', 'await setTimeout(10)'],
  ],
  'has a new command that returns a part of its state': newCommand,
  'uses lease reads': [option("readOnly: 'lease-based'")],
  'disables preVote and checkQuorum': [option('preVote: false, checkQuorum: false')],
  'limits each Ready and message to one entry': [option('maxCommittedSizePerReady: 1, maxSizePerMsg: 1')],
}
