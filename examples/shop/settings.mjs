import { map } from 'quorate-raft/machines'

export const members = JSON.parse(process.env.MEMBERS)
export const settings = {
  cluster: 'shop',
  // One secret per line, so that it can be changed without an outage.
  secret: process.env.CLUSTER_SECRET.trim().split('\n'),
  machines: { flags: map() },
}
