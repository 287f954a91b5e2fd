/** Pairs each contract suite with the deliberately broken implementations that it must reject. */

import { storageSuite, type TestFunction, transportSuite } from 'quorate-raft/testing'
import { brokenCaches } from './storage-suite/broken-caches.ts'
import { brokenContents } from './storage-suite/broken-contents.ts'
import { brokenDisks } from './storage-suite/broken-disks.ts'
import { brokenLoaders } from './storage-suite/broken-loaders.ts'
import { brokenLogs } from './storage-suite/broken-logs.ts'
import { brokenMetadata } from './storage-suite/broken-metadata.ts'
import { brokenQueries } from './storage-suite/broken-queries.ts'
import { brokenReplays } from './storage-suite/broken-replays.ts'
import { brokenSnapshotStores } from './storage-suite/broken-snapshot-stores.ts'
import { brokenSnapshots } from './storage-suite/broken-snapshots.ts'
import { brokenWrites } from './storage-suite/broken-writes.ts'
import { hooksFor, JournalStorage } from './storage-suite/journal-storage.ts'
import { plainHooks } from './storage-suite/plain-storage.ts'
import { brokenDiscovery } from './transport-suite/broken-discovery.ts'
import { brokenReports } from './transport-suite/broken-reports.ts'
import { brokenRequests } from './transport-suite/broken-requests.ts'
import { brokenTransports } from './transport-suite/broken-transports.ts'
import { FakeNetwork, SimulatedClock } from './transport-suite/fake-transport.ts'

type BrokenImplementation = readonly [
  description: string,
  registerSuite: (test: TestFunction) => void,
  detectedBy: string,
]

const storages = [
  ...brokenLogs,
  ...brokenWrites,
  ...brokenCaches,
  ...brokenReplays,
  ...brokenQueries,
  ...brokenContents,
  ...brokenSnapshots,
  ...brokenDisks,
  ...brokenMetadata,
  ...brokenSnapshotStores,
].map(([bug, Broken, detectedBy]): BrokenImplementation => [
  `a storage that ${bug}`,
  (test) => storageSuite({ test, ...hooksFor(() => new Broken()), seeds: [1] }),
  detectedBy,
])

const loaders = brokenLoaders.map(([bug, load, detectedBy]): BrokenImplementation => [
  `a storage that ${bug}`,
  (test) => storageSuite({ test, ...plainHooks('Storage', load), seeds: [1] }),
  detectedBy,
])

const hookThatNeverCrashes: BrokenImplementation = [
  'a crashDuring hook that never crashes',
  (test) =>
    storageSuite({
      test,
      ...hooksFor(() => new JournalStorage()),
      crashDuring(storage, batch) {
        storage.append(batch)
        return null
      },
      seeds: [1],
    }),
  'writes entries and a hard state atomically',
]

const transports = [...brokenTransports, ...brokenReports, ...brokenRequests, ...brokenDiscovery].map(
  ([bug, Broken, detectedBy]): BrokenImplementation => [
    `a transport that ${bug}`,
    (test) => {
      const clock = new SimulatedClock()
      transportSuite({
        test,
        create: () => new FakeNetwork(clock, Broken),
        wait: (ms) => clock.wait(ms),
        timeoutMs: 200,
        overloadBytes: 2 ** 24,
      })
    },
    detectedBy,
  ],
)

export const brokenImplementations: readonly BrokenImplementation[] = [
  ...storages,
  ...loaders,
  hookThatNeverCrashes,
  ...transports,
]
