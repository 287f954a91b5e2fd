/** The `--ready` output: the default output, interleaved with each Ready that has work. */

import { isDeepStrictEqual } from 'node:util'
import type { NodeId, Ready } from 'quorate-raft'
import type { ReadyStep } from '../activity.ts'
import { formatNodes, pluralize } from '../format.ts'
import type { Output } from '../scenario.ts'
import { formatCause, formatStep } from './format-ready.ts'
import { type Colorize, textOutput, type Write } from './text.ts'

const legend = [
  'Each block is one Ready: the call that caused it, and the steps of drainReady that had work',
  '(examples/scenarios/node.ts). A call without work, such as a surplus vote, shows no block.',
  'The numbered paragraphs narrate the run so far, not only the blocks directly above them.',
  'Each log starts at index 1, which is the snapshot with which the cluster was bootstrapped.',
]

const indent = '    '

export function readyOutput(write: Write, colorize: Colorize): Output {
  const text = textOutput(write, colorize)
  const printer = new ReadyPrinter(write, colorize)
  return {
    begin(scenario, nodes, seed) {
      text.begin?.(scenario, nodes, seed)
      for (const line of legend) write(colorize('dim', line))
      write('')
    },
    listen(events) {
      events.on('activity', (activity, node, tick) => {
        if (activity.type === 'input') printer.input(activity.call, node)
        else printer.readyStep(activity, node, tick)
      })
    },
    step(narration) {
      printer.flush()
      text.step?.(narration)
    },
    end(nodes, result) {
      printer.flush()
      text.end(nodes, result)
    },
  }
}

/** A Ready as text. Consecutive nodes that do exactly the same share a block. */
interface Block {
  readonly tick: number
  readonly cause: string
  readonly lines: readonly string[]
}

/** Prints the steps in the order in which the node has reported them, and knows no order of its own. */
class ReadyPrinter {
  readonly #write: Write
  readonly #colorize: Colorize
  /** The latest input of each node, until a Ready has followed it. */
  readonly #inputs = new Map<NodeId, string>()
  /** The lines of the Ready in progress. There is only one, because `drainReady` is synchronous. */
  readonly #lines: string[] = []
  /** The blocks since the last `flush`. */
  readonly #blocks: { readonly block: Block; readonly nodes: NodeId[] }[] = []
  /** The Readys since the last `flush` that had only heartbeats. */
  #heartbeats = 0

  constructor(write: Write, colorize: Colorize) {
    this.#write = write
    this.#colorize = colorize
  }

  input(call: string, node: NodeId): void {
    this.#inputs.set(node, call)
  }

  readyStep(step: ReadyStep, node: NodeId, tick: number): void {
    this.#lines.push(...formatStep(step))
    if (step.type !== 'advance') return
    const cause = formatCause(this.#inputs.get(node) ?? null, step.ready.softState)
    const lines = this.#lines.splice(0)
    this.#inputs.delete(node)
    if (isIdleHeartbeat(step.ready)) this.#heartbeats++
    else this.#add({ tick, cause, lines }, node)
  }

  flush(): void {
    for (const { block, nodes } of this.#blocks.splice(0)) {
      const title = `tick ${block.tick}, ${formatNodes(nodes)}: ${block.cause}`
      this.#write(indent + this.#colorize('bold', title))
      for (const line of block.lines) this.#write(`${indent}  ${line}`)
    }
    if (this.#heartbeats === 0) return
    const folded = `Not shown: ${pluralize(this.#heartbeats, 'Ready')} with only heartbeats or their responses`
    this.#write(indent + this.#colorize('dim', folded))
    this.#heartbeats = 0
  }

  #add(block: Block, node: NodeId): void {
    const last = this.#blocks.at(-1)
    if (last !== undefined && !last.nodes.includes(node) && isDeepStrictEqual(last.block, block))
      last.nodes.push(node)
    else this.#blocks.push({ block, nodes: [node] })
  }
}

/** Whether a Ready has nothing but heartbeats and their responses. Those that confirm a read are not idle. */
function isIdleHeartbeat(ready: Ready): boolean {
  const { softState, hardState, snapshot, entries, committedEntries, readStates } = ready
  const messages = [...ready.messages, ...ready.persistedMessages]
  return (
    [softState, hardState, snapshot].every((part) => part === null) &&
    [entries, committedEntries, readStates].every((part) => part.length === 0) &&
    messages.length > 0 &&
    messages.every(
      (message) =>
        (message.type === 'MsgHeartbeat' || message.type === 'MsgHeartbeatResp') &&
        typeof message.context !== 'number',
    )
  )
}
