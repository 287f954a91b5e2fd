/**
 * Runs the proxy in a child process, so that a busy workload generator does not delay Raft traffic. Takes the
 * node count and base port as arguments, sends the proxy's addresses over IPC, then applies link updates.
 */

import { nodeIds, raftAddress } from '../../cli/local-node.ts'
import { FaultProxy, type SetLinks } from './proxy.ts'

const [nodes, basePort] = process.argv.slice(2).map(Number) as [number, number]
const proxy = new FaultProxy()
process.on('message', ([links, state]: Parameters<SetLinks>) => proxy.setLinks(links, state))
process.on('disconnect', () => proxy.close())
process.send?.(await proxy.listen(nodeIds(nodes), (id) => raftAddress(basePort, id).port))
