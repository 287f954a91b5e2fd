/** The lessons of the visualizer. Its tests check this list, because tools import no example. */
export const lessons: readonly { readonly name: string; readonly title: string }[] = [
  { name: 'introduction', title: 'What is Raft?' },
  { name: 'election', title: 'Leader election' },
  { name: 'split-vote', title: 'Split votes' },
  { name: 'replication', title: 'Log replication' },
  { name: 'partition', title: 'Network partitions' },
  { name: 'pre-vote', title: 'Pre-vote' },
  { name: 'election-restriction', title: 'Who may become leader' },
  { name: 'log-repair', title: 'Log repair (figure 7)' },
  { name: 'figure-8', title: 'The commit rule (figure 8)' },
  { name: 'snapshot', title: 'Snapshots' },
  { name: 'joint-consensus', title: 'Membership changes' },
  { name: 'linearizable-read', title: 'Linearizable reads' },
]
