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
    Start: [
      'README.md',
      ...under('docs/guide', 'getting-started local-development choosing concepts guarantees coming-from'),
    ],
    'The core': under('docs/guide', 'raw-node raw-service raw-membership'),
    'The node': under(
      'docs/guide',
      'raft-node leader-tasks on-disk-state state-machine-versions requests storage-and-transport testing',
    ),
    Machines: under('docs/guide', 'map locks leader-election jobs client machines migrations'),
    Operations: under(
      'docs/guide',
      'deployment secure-a-cluster operations membership tuning failures backup-and-recovery undo-a-mistake troubleshooting',
    ),
    Recipes: under('docs/recipes', 'nextjs nestjs processes'),
  },
  Reference: {
    Reference: [
      ...under('docs/reference', 'errors glossary command compatibility formats'),
      'docs/performance.md',
    ],
    Project: [
      ...under('docs/internals', 'architecture decisions'),
      ...under('docs', 'CONTRIBUTING SECURITY'),
      'CHANGELOG.md',
    ],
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
  snapshot: 'guide/raft-node.html#snapshots',
  semaphore: 'guide/locks.html#semaphores',
  'service discovery': 'guide/map.html#service-discovery',
  openNode: 'api/quorate-raft/node/functions/openNode.html#opennode',
  'RawNode.propose': 'classes/RawNode.html#propose',
}

/**
 * Queries with words that their page need not have. Some section of that page must be among the first
 * results, so that a change of the wording does not fail the check.
 */
export const questions: Readonly<Record<string, string>> = {
  'undo a mistaken import': 'guide/undo-a-mistake.html',
  'how do I secure my cluster': 'guide/secure-a-cluster.html',
  'How do I enable TLS?': 'guide/secure-a-cluster.html',
  'How do I upgrade without downtime?': 'guide/operations.html',
  'my cluster has no leader, what should I do?': 'guide/troubleshooting.html',
  'what does ERR_WAL_LOCKED mean': 'reference/errors.html',
  'How do I test my state machine': 'guide/testing.html',
  'Why is my write timing out': 'guide/troubleshooting.html#writes-or-reads-time-out',
  'Can I use it from a serverless function': 'guide/client.html',
  'my node will not start': 'guide/troubleshooting.html',
  'can I run across multiple data centers': 'guide/tuning.html',
  'how do I add a new node to the cluster': 'guide/membership.html',
  'graceful shutdown': 'guide/operations.html',
  // No page has the last word.
  'remove a member xyzzy': 'guide/membership.html',
}
