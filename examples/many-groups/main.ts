/** Runs 1,000 groups on three servers, and writes to each before and after a server fails. */

import { Cluster } from './cluster.ts'

const cluster = new Cluster(1000)

function writeToEachGroup(title: string): void {
  cluster.run(60)
  for (const leader of cluster.leaders()) leader.add(1)
  cluster.run(5)
  console.log(title)
  for (const server of cluster.running) {
    const total = server.replicas.reduce((sum, replica) => sum + replica.total, 0)
    console.log(`  server ${server.id} leads ${cluster.leaders([server]).length} groups, total ${total}`)
  }
}

writeToEachGroup('After the start:')
cluster.paused.add(1)
writeToEachGroup('Without server 1:')
console.log(`${cluster.sent.messages} messages in ${cluster.sent.batches} batches`)
