/** Client commands: `submit` and `read`. */

import type { LogIndex, Term } from 'quorate-raft'
import { type Command as KvCommand, formatCommand } from '../../../scenarios/command.ts'
import { formatNodes } from '../../../scenarios/format.ts'
import type { DemoNode } from '../../../scenarios/node.ts'
import type { Read } from '../../../scenarios/reads.ts'
import { reasons } from '../../reasons.ts'
import { checkArgCount, requireLeader, runningNode, targetNames } from '../arguments.ts'
import { type Command, InputError } from '../command.ts'
import { isQuoted, unquote } from '../quoting.ts'
import type { PendingOperation, Session } from '../session.ts'

export const submit: Command = {
  name: 'submit',
  usage: 'submit COMMAND',
  summary: 'propose a command on the leader',
  examples: [
    ['submit "TEXT"', 'appends the text to the state of every node; the quotes are optional'],
    ['submit KEY=VALUE', 'stores a value'],
    ['submit delete KEY', 'deletes a key'],
  ],
  run(session, _args, text) {
    const command = parseCommand(text)
    const leader = requireLeader(session)
    const { index, term, dropped } = session.cluster.act(leader, () => leader.propose(command))
    if (index === undefined)
      throw new InputError(`node ${leader.id} dropped the proposal: ${reasons[dropped ?? 'not-leader']}`)
    return {
      lines: [`node ${leader.id} appends entry ${index} of term ${term}: ${formatCommand(command)}`],
      pending: waitForCommit(session, { index, term }, command),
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
    if (request.dropped !== null)
      throw new InputError(`node ${node.id} cannot read: ${reasons[request.dropped]}`)
    return { lines: [], pending: waitForRead(session, node, request) }
  },
  complete: (session, args) =>
    args.length === 1
      ? [...new Set(session.cluster.nodes.flatMap(({ store }) => store.pairs().map(([key]) => key)))]
      : targetNames(session),
}

/** Parses `a=1` and `a = 1` as a put, `delete a` as a delete, and quoted or any other input as text. */
function parseCommand(input: string): KvCommand {
  if (!isQuoted(input)) {
    const [, key, value = ''] = /^([^\s=]+)\s*=\s*(.*)$/s.exec(input) ?? []
    if (key !== undefined) return { op: 'put', key, value: unquote(value) }
    const [, deletedKey] = /^delete\s+(\S+)$/.exec(input) ?? []
    if (deletedKey !== undefined) return { op: 'delete', key: deletedKey }
  }
  const text = unquote(input)
  if (text.trim() === '') throw new InputError(`the command is empty; usage: ${submit.usage}`)
  return { op: 'append', text }
}

/** Waits until the entry is committed or a different entry commits at its index. */
function waitForCommit(
  session: Session,
  { index, term }: { index: LogIndex; term: Term },
  command: KvCommand,
): PendingOperation {
  const { cluster } = session
  return {
    poll() {
      for (const node of cluster.nodes) {
        if (node.status().applied < index) continue
        if (cluster.storage(node.id).term(index) !== term)
          return [`entry ${index} of term ${term} is lost: a different entry was committed at that index`]
        return [`entry ${index} is committed at tick ${cluster.now}: ${formatCommand(command)}`]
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
