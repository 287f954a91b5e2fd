/** Client commands: `submit` and `read`. */

import type { LogIndex, Term } from 'quorate'

import { type Command as KvCommand, formatCommand } from '../../scenarios/command.ts'
import type { DemoNode } from '../../scenarios/node.ts'
import type { Read } from '../../scenarios/reads.ts'
import { formatNodes } from '../../scenarios/format.ts'
import { type Command, InputError } from '../command.ts'
import type { PendingOperation, Session } from '../session.ts'
import { checkArgCount, requireLeader, runningNode, targetNames } from '../arguments.ts'

export const submit: Command = {
  name: 'submit',
  usage: 'submit COMMAND',
  summary: 'propose a command on the leader',
  details: [
    'submit KEY=VALUE     stores a value',
    'submit delete KEY    deletes a key',
    'submit TEXT          increments the counter named TEXT',
  ],
  run(session, _args, text) {
    if (text === '') throw new InputError('usage: submit COMMAND')
    const command = parseCommand(text)
    const leader = requireLeader(session)
    const { index, term, dropped } = session.cluster.act(leader, () => leader.propose(command))
    if (index === undefined)
      throw new InputError(`node ${leader.id} dropped the proposal: ${dropped ?? 'not the leader'}`)
    return {
      lines: [`node ${leader.id} appends entry ${index} of term ${term}: ${formatCommand(command)}`],
      pending: waitForCommit(session, { index, term }, command.key),
    }
  },
}

export const read: Command = {
  name: 'read',
  usage: 'read KEY [NODE]',
  summary: 'linearizable read on a node (default: the leader)',
  run(session, args) {
    checkArgCount(args, 1, 2, read.usage)
    const [key = '', target] = args
    const node = target === undefined ? requireLeader(session) : runningNode(session, target)
    const request = session.cluster.act(node, () => node.read(key))
    if (request.dropped !== null) throw new InputError(`node ${node.id} cannot read: ${request.dropped}`)
    return { lines: [], pending: waitForRead(session, node, request) }
  },
  complete: (session, args) =>
    args.length === 1
      ? [...new Set(session.cluster.nodes.flatMap(({ store }) => store.pairs().map(([key]) => key)))]
      : targetNames(session),
}

/** Parses `a=1` as a put, `delete a` as a delete, and anything else as an increment. */
function parseCommand(text: string): KvCommand {
  const [, key = '', value = ''] = /^([^\s=]+)=(.*)$/s.exec(text) ?? []
  if (key !== '') return { op: 'put', key, value }
  const [, deletedKey] = /^delete\s+(\S+)$/.exec(text) ?? []
  return deletedKey === undefined ? { op: 'increment', key: text, by: 1 } : { op: 'delete', key: deletedKey }
}

/** Waits until the entry is committed or a different entry commits at its index. */
function waitForCommit(
  session: Session,
  { index, term }: { index: LogIndex; term: Term },
  key: string,
): PendingOperation {
  const { cluster } = session
  return {
    poll() {
      for (const node of cluster.nodes) {
        if (node.status().applied < index) continue
        if (cluster.storage(node.id).term(index) !== term)
          return [`entry ${index} of term ${term} is lost: a different entry was committed at that index`]
        const value = node.store.get(key)
        return [
          `entry ${index} is committed at tick ${cluster.now}: ${value === null ? `no ${key}` : `${key}=${value}`}`,
        ]
      }
      return null
    },
    onTimeout() {
      const replicas = session.ids.filter((id) => cluster.storage(id).term(index) === term)
      return [`entry ${index} of term ${term} is not committed: stored only on ${formatNodes(replicas)}`]
    },
  }
}

function waitForRead({ cluster }: Session, node: DemoNode, request: Read): PendingOperation {
  const { key } = request
  return {
    poll() {
      if (request.result === null) return null
      const { value, index } = request.result
      return [
        `node ${node.id} reads ${value === null ? `no ${key}` : `${key}=${value}`}, as of entry ${index} (tick ${cluster.now})`,
      ]
    },
    onTimeout() {
      const reason = cluster.nodes.includes(node) ? 'no leader confirmed it' : 'the node is down'
      return [`the read of ${key} on node ${node.id} timed out: ${reason}`]
    },
  }
}
