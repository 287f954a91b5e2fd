/**
 * Seeded bugs in the log on disk, the connections and the driver. The simulator runs none of these: they are looked for by the suites
 * of each part, which crash it, damage it, and send it what nobody should send.
 */

import type { SuiteMutant } from './table.ts'

const wal = 'src/storage/wal/'
const tcp = 'src/transport/tcp/'
const crashes = [
  'test/storage/crash/crash-states.test.ts',
  'test/storage/crash/damage.test.ts',
  'test/storage/wal',
]
const peers = [
  'test/transport/tcp/hostile-peers.test.ts',
  'test/transport/tcp/identity.test.ts',
  'test/transport/tcp/framing.test.ts',
]

export const bugsInParts: readonly SuiteMutant[] = [
  {
    id: 'W40',
    what: 'a damaged record that was durable is cut off as if its write had been torn',
    file: `${wal}recovery.ts`,
    find: "    if (verdict === 'corrupt') throw this.#corrupt('A record is damaged, and it was durable', file, offset)\n",
    replace: '',
    suites: crashes,
  },
  {
    id: 'W41',
    what: 'a file is put in its place, and its directory is not synced',
    file: `${wal}file-system.ts`,
    find: "to: `${directory}/${name}` }\n  yield { op: 'syncDirectory', path: directory }\n",
    replace: 'to: `${directory}/${name}` }\n',
    suites: crashes,
  },
  {
    id: 'W41b',
    what: 'the same for a new segment',
    file: `${wal}journal.ts`,
    find: "    yield { op: 'syncDirectory', path: directory }\n",
    replace: '',
    suites: crashes,
  },
  {
    id: 'W42',
    what: 'a sync that fails is passed over',
    file: `${wal}journal.ts`,
    find: "    yield* writeAll(open.file, record, open.offset, 'writeThrough')\n",
    replace:
      "    try {\n      yield* writeAll(open.file, record, open.offset, 'writeThrough')\n    } catch {}\n",
    suites: crashes,
  },
  {
    id: 'W42b',
    what: 'a log whose sync has failed goes on',
    file: `${wal}writer.ts`,
    find: 'reject(this.#failure)\n    return this.#failure\n',
    replace:
      'reject(this.#failure)\n    const failure = this.#failure\n    this.#failure = null\n    return failure\n',
    suites: crashes,
  },
  {
    id: 'W43',
    what: 'a write of fewer bytes than were asked for is taken for a whole one',
    file: `${wal}file-system.ts`,
    find: '    done += count\n',
    replace: '    done = bytes.length\n',
    suites: crashes,
  },
  {
    id: 'W44',
    what: 'records are not chained: each stands for itself',
    file: `${wal}scan.ts`,
    find: 'if (header === null || header.number !== next.number || header.previous !== next.previous) return null',
    replace: 'if (header === null || header.number !== next.number) return null',
    suites: crashes,
  },
  {
    id: 'W44b',
    what: 'nor do segments have to continue each other',
    file: `${wal}recovery.ts`,
    find: '(this.#next.number !== firstNumber || this.#next.previous !== previous)',
    replace: 'this.#next.number !== firstNumber',
    suites: crashes,
  },
  {
    id: 'W45',
    what: 'a damaged last record is cut off although no part of it is missing: term and vote go back to those before',
    file: `${wal}recovery.ts`,
    find: "if (verdict === 'ambiguous' && this.#request.tornTail === 'strict')",
    replace: 'if (false)',
    suites: crashes,
  },
  {
    id: 'T46',
    what: 'the length that a frame claims is believed',
    file: `${tcp}frame-reader.ts`,
    find: 'if (length > limit)',
    replace: 'if (false)',
    suites: peers,
  },
  {
    id: 'T46b',
    what: 'a node of another cluster is let in',
    file: `${tcp}judge.ts`,
    find: 'if (hello.cluster !== options.cluster)',
    replace: 'if (false)',
    suites: peers,
  },
  {
    id: 'T46c',
    what: 'who comes with the certificate of another node is let in',
    file: `${tcp}judge.ts`,
    find: "return error === null ? { status: 'welcome', hello, version } : { status: 'identity', error }",
    replace: "return { status: 'welcome', hello, version }",
    suites: peers,
  },
  {
    id: 'T46d',
    what: 'nobody looks at the checksum of a frame',
    file: `${tcp}frame-reader.ts`,
    find: 'if (actual !== expected)',
    replace: 'if (false)',
    suites: peers,
  },
  {
    id: 'T46e',
    what: 'a certificate of another authority, or of last year, counts as any other',
    file: `${tcp}certificate.ts`,
    find: 'if (socket.authorized && hasCertificate)',
    replace: 'if (hasCertificate)',
    suites: ['test/transport/tcp/certificates.test.ts', 'test/transport/tcp/untrusted.test.ts'],
  },
  {
    id: 'N20',
    what: 'the driver serves a read before its index is applied',
    file: 'src/node/requests.ts',
    find: '    if (applied.index >= index) return\n',
    replace: '    if (index >= 0) return\n',
    suites: ['test/node/reads.test.ts', 'test/node/chaos.test.ts'],
  },
  {
    id: 'N38',
    what: 'the driver does a repeated command of a session again',
    file: 'src/node/sessions.ts',
    find: "return answer === undefined ? 'new' : answer",
    replace: "return 'new'",
    suites: ['test/node/sessions.test.ts'],
  },
  {
    id: 'N39',
    what: 'the driver calls a command lost that another entry has overwritten here, and that may be committed yet',
    file: 'src/node/proposals.ts',
    find: '    this.#waiting.set(index, { term, tell, older: this.#waiting.get(index) ?? null })\n',
    replace:
      "    this.#waiting.get(index)?.tell('lost')\n    this.#waiting.set(index, { term, tell, older: null })\n",
    suites: ['test/node/proposals.test.ts', 'test/node/writes.test.ts'],
  },
]
