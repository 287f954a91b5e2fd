/**
 * Checks that every citation in the code names an existing section, and that the table in docs/internals/protocol.md
 * is current. With --write, regenerates the table.
 */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'

/** "In Search of an Understandable Consensus Algorithm", extended version. */
const paper = new Map([
  ['1', 'Introduction'],
  ['2', 'Replicated state machines'],
  ['3', 'What is wrong with Paxos'],
  ['4', 'Understandability'],
  ['5', 'The algorithm'],
  ['5.1', 'Basics: terms, roles, RPCs'],
  ['5.2', 'Leader election'],
  ['5.3', 'Log replication'],
  ['5.4', 'Safety'],
  ['5.4.1', 'Election restriction'],
  ['5.4.2', 'Entries of earlier terms'],
  ['5.4.3', 'Safety argument'],
  ['5.5', 'Crashes of followers and candidates'],
  ['5.6', 'Timing and availability'],
  ['6', 'Membership changes'],
  ['7', 'Log compaction'],
  ['8', 'Clients'],
  ['9', 'Evaluation'],
  ['9.1', 'Understandability, measured'],
  ['9.2', 'Correctness'],
  ['9.3', 'Performance'],
  ['10', 'Related work'],
  ['11', 'Conclusion'],
])

/** "Consensus: Bridging Theory and Practice". Subsections are listed only for chapters on the algorithm. */
const thesis = new Map([
  ['1', 'Introduction'],
  ['2', 'Motivation'],
  ['2.1', 'Replicated state machines'],
  ['2.2', 'Use cases'],
  ['2.3', 'What is wrong with Paxos'],
  ['3', 'Basic algorithm'],
  ['3.1', 'Understandability'],
  ['3.2', 'Overview'],
  ['3.3', 'Basics: terms, roles, RPCs'],
  ['3.4', 'Leader election'],
  ['3.5', 'Log replication'],
  ['3.6', 'Safety'],
  ['3.6.1', 'Election restriction'],
  ['3.6.2', 'Entries of earlier terms'],
  ['3.6.3', 'Safety argument'],
  ['3.7', 'Crashes of followers and candidates'],
  ['3.8', 'Persisted state and restarts'],
  ['3.9', 'Timing and availability'],
  ['3.10', 'Leadership transfer'],
  ['3.11', 'Conclusion'],
  ['4', 'Membership changes'],
  ['4.1', 'Safety: one server at a time'],
  ['4.2', 'Availability'],
  ['4.2.1', 'Catching up new servers'],
  ['4.2.2', 'Removing the leader'],
  ['4.2.3', 'Disruptive servers'],
  ['4.2.4', 'Availability argument'],
  ['4.3', 'Joint consensus'],
  ['4.4', 'System integration'],
  ['4.5', 'Conclusion'],
  ['5', 'Log compaction'],
  ['5.1', 'Snapshots of state in memory'],
  ['5.1.1', 'Snapshotting concurrently'],
  ['5.1.2', 'When to snapshot'],
  ['5.1.3', 'Implementation concerns'],
  ['5.2', 'Snapshots of state on disk'],
  ['5.3', 'Incremental cleaning'],
  ['5.3.1', 'Log cleaning'],
  ['5.3.2', 'Log-structured merge trees'],
  ['5.3.3', 'Log cleaning and LSM trees in Raft'],
  ['5.4', 'Leader-based approaches'],
  ['5.4.1', 'Snapshots in the log'],
  ['5.4.2', 'External log for very small state machines'],
  ['5.5', 'Conclusion'],
  ['6', 'Client interaction'],
  ['6.1', 'Finding the cluster'],
  ['6.2', 'Routing requests to the leader'],
  ['6.3', 'Linearizable semantics'],
  ['6.4', 'Read-only queries'],
  ['6.4.1', 'Lease reads'],
  ['6.5', 'Conclusion'],
  ['7', 'User study'],
  ['8', 'Correctness'],
  ['8.1', 'Specification and proof'],
  ['8.2', 'Earlier verification attempts'],
  ['8.3', 'Building correct implementations'],
  ['8.4', 'Conclusion'],
  ['9', 'Leader election, evaluated'],
  ['9.1', 'Elections without split votes'],
  ['9.2', 'How common split votes are'],
  ['9.3', 'Elections with split votes'],
  ['9.4', 'Elections in real networks'],
  ['9.5', 'When logs differ'],
  ['9.6', 'Disruptions by a rejoining server: pre-vote'],
  ['9.7', 'Conclusion'],
  ['10', 'Implementation and performance'],
  ['10.1', 'Implementation'],
  ['10.1.1', 'Threads'],
  ['10.2', 'Performance'],
  ['10.2.1', "Writing to the leader's disk in parallel"],
  ['10.2.2', 'Batching and pipelining'],
  ['10.3', 'Preliminary results'],
  ['10.4', 'Conclusion'],
  ['11', 'Related work'],
  ['12', 'Conclusion'],
])

const titles = new Map([
  ...[...paper].map(([number, title]) => [`§${number}`, title]),
  ...Array.from({ length: 16 }, (_, i) => [`figure ${i + 1}`, '']),
  ...[...thesis].map(([number, title]) => [`thesis §${number}`, title]),
])
// A citation may wrap across comment lines.
const citationPattern = /(RFC\s+\d+,?\s*)?(thesis[\s*/]+)?(?:§\s*|\b(figure)[\s*/]+)(\d+(?:\.\d+)*)/gi
const page = 'docs/internals/protocol.md'

const files = ['src', 'test', 'examples', 'tools']
  .flatMap((folder) =>
    readdirSync(folder, { recursive: true }).map((file) => `${folder}/${file.replaceAll('\\', '/')}`),
  )
  .filter((file) => file.endsWith('.ts') && !file.includes('/node_modules/'))
  .toSorted((a, b) => (a < b ? -1 : 1))
const citedBy = new Map([...titles.keys()].map((key) => [key, new Set()]))
const errors = []

for (const file of files) {
  for (const [, rfc, inThesis, figure, number] of readFileSync(file, 'utf8').matchAll(citationPattern)) {
    if (rfc || (inThesis && figure)) continue
    const key = figure ? `figure ${number}` : `${inThesis ? 'thesis ' : ''}§${number}`
    if (citedBy.has(key)) citedBy.get(key).add(file)
    else errors.push(`${file}: ${key} does not exist`)
  }
}

const rows = ['| Section | Sources | Tests |', '|---|---|---|']
for (const [key, title] of titles) {
  const [sources, tests] = ['src/', 'test/'].map((folder) =>
    [...citedBy.get(key)]
      .filter((file) => file.startsWith(folder))
      .map((file) => `[${file.slice(folder.length)}](../../${file})`)
      .join('<br>'),
  )
  if (sources || tests) rows.push(`| ${key} ${title} | ${sources} | ${tests} |`)
}

const current = readFileSync(page, 'utf8')
const [introduction] = current.split('<!-- generated -->')
const updated = `${introduction}<!-- generated -->\n\n${rows.join('\n')}\n`
if (process.argv.includes('--write')) writeFileSync(page, updated)
else if (updated !== current) errors.push(`${page} is out of date. Run: node tools/citations.mjs --write`)

for (const error of errors) console.error(error)
process.exitCode = errors.length === 0 ? 0 : 1
