/**
 * The sidebars of the site. The order of the pages is also that of the links to the previous and the next
 * one.
 */

type Sidebar = Readonly<Record<string, readonly string[]>>

const under = (folder: string, names: string): string[] =>
  names.split(' ').map((name) => `${folder}/${name}.md`)

/**
 * Each of these has a link in the header. A file that a page links to becomes a page too, without an entry
 * here.
 */
export const sidebars: Readonly<Record<string, Sidebar>> = {
  Guide: {
    Introduction: ['README.md', ...under('docs/guide', 'getting-started local-development concepts')],
    'The core': under(
      'docs/guide',
      'raw-node core-service core-snapshots core-on-disk-state core-reads core-membership core-testing raft-node custom-storage custom-transport coming-from-go',
    ),
    'Common jobs': under(
      'docs/guide',
      'locks leader-election schedules map machines changing-machines migrations client testing coming-from-redis-or-etcd',
    ),
    Operations: under(
      'docs/guide',
      'deployment security monitoring operations operating-jobs membership backup-and-recovery tuning troubleshooting',
    ),
    Recipes: under('docs/recipes', 'nextjs nestjs processes'),
    'In depth': under(
      'docs/guide',
      'guarantees retries reads machine-or-state-machine tutorial state-machine leader-tasks state-machine-versions on-disk-state scaling',
    ),
  },
  Reference: {
    Reference: under(
      'docs/reference',
      'errors events command requests cluster machines client core contracts transport storage-format wire-format compatibility',
    ),
    Project: [...under('docs', 'performance glossary SECURITY CONTRIBUTING'), 'CHANGELOG.md'],
    Internals: under('docs/internals', 'architecture simulator testing adr/README'),
  },
  Examples: {
    Services: under(
      'examples',
      'README raw-service/README shop/README sqlite/README apps/kv/README apps/kv/deploy/README',
    ),
    Integrations: under(
      'examples',
      'metrics/README custom-storage/README custom-transport/README many-groups/README',
    ),
    Applications: under('examples', 'scenarios/README apps/console/README apps/visualizer/README'),
  },
}

/**
 * The sidebar of the API has the functions, the classes other than errors, and these types. A module's page
 * lists all.
 */
export const mainTypes: readonly string[] = [
  'RaftOptions',
  'Ready',
  'Storage',
  'AsyncStorage',
  'Transport',
  'ClusterTransport',
  'StateMachine',
  'DurableStateMachine',
  'Client',
]

/** The methods that come first on the page of a class. The others follow in the order of the source. */
export const firstMethods: Readonly<Record<string, string>> = {
  RawNode: 'tick step propose ready advance hasReady',
  RaftNode: 'start propose read stop',
}

/**
 * The groups of the options of nodes. The required ones precede them, and all others follow as "Advanced".
 */
export const optionGroups: Readonly<Record<string, string>> = {
  Cluster: 'listen members join advertise cluster role zone voterCount autopilot joinTimeoutMs',
  Security: 'secret tls insecure admin',
  Timing: 'timeoutMs heartbeatIntervalMs electionTimeoutMs',
  State: 'holdVersion codecs snapshots checksumIntervalMs leases',
  Capacity: 'maxCommandBytes maxDataBytes maxPendingBytes',
  Monitoring: 'logger onStopped',
}

/** Queries, with the result that the search must show first. Every error code is checked too. */
export const searches: Readonly<Record<string, string>> = {
  'remove a member': 'guide/membership.html#removing-a-member',
  'leader election': 'guide/leader-election.html#leader-election',
  lock: 'guide/locks.html#locks',
  snapshot: 'guide/core-snapshots.html#snapshots-with-rawnode',
  openNode: 'api/quorate-raft/node/functions/openNode.html#opennode',
}
