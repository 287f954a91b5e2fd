import { map } from 'quorate-raft/machines'
import { exit } from './exit.mjs'

export const { members, settings } = readEnvironment()

function readEnvironment() {
  try {
    // One secret per line, so that it can be changed without an outage.
    const secret = process.env.CLUSTER_SECRET
    if (!secret) throw new Error('CLUSTER_SECRET is not set')
    return {
      members: JSON.parse(process.env.MEMBERS),
      settings: { cluster: 'shop', secret, machines: { flags: map() } },
    }
  } catch (error) {
    return exit(error)
  }
}
