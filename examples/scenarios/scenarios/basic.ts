/** An election (§5.2) and one replicated write (§5.3). */

import { pluralize } from '../format.ts'
import type { Scenario } from '../scenario.ts'

export const basic: Scenario = {
  name: 'basic',
  summary: 'a leader is elected, and one write reaches every node',
  nodes: { default: 3, allowed: [1, 2, 3, 4, 5, 6, 7, 8, 9], reason: 'more would not fit on a screen' },
  run(demo) {
    const { cluster } = demo
    demo.narrate(
      `The cluster starts with ${pluralize(cluster.nodes.length, 'node')} and no leader. Each node picks a random election ` +
        'timeout of 10 to 19 ticks, so two nodes rarely campaign at the same time (§5.2).',
    )
    const leader = demo.elect()
    const index = demo.write(leader, { op: 'put', key: 'greeting', value: 'hello' })
    demo.catchUp(leader)
    demo.narrate(
      `The leader announces commit index ${index}, and every node applies the command to its own ` +
        'key-value store. The same commands in the same order produce the same state (§2).',
    )
    demo.checkValue('greeting', 'hello')
  },
  async runInRealTime(demo) {
    const runs = await demo.write(await demo.elect(), { op: 'increment', key: 'runs', by: 1 })
    await demo.checkValues({ runs })
  },
}
