/** What all commands share that ask a running cluster. */

import { address, type Address, type Arguments, formatAddress } from '../arguments.ts'
import {
  type Answered,
  type Asked,
  ClusterClient,
  NoAnswerError,
  UnreachableError,
} from '../client/client.ts'
import type { ExitCode, Terminal } from './command.ts'

/** The flag that says whom to ask, and what it means. */
export const atFlag = { at: { type: 'string' } } as const
export const atHelp =
  '--at HOST:PORT,...   nodes to ask, as they answer clients; else $QUORATE_KV, else 127.0.0.1:8001 to 8005'

/** All flags of a command that asks once. */
export const clusterFlags = { ...atFlag, timeout: { type: 'string' } } as const
export const clusterHelp: readonly string[] = [atHelp, '--timeout 10         seconds to wait']

/** Where the nodes are. */
export function nodesFrom(args: Arguments): readonly Address[] {
  const text = args.text('at') ?? process.env['QUORATE_KV']
  if (text === undefined || text === '')
    return [1, 2, 3, 4, 5].map((id) => ({ host: '127.0.0.1', port: 8000 + id }))
  return text.split(',').map((part) => address('--at', part.trim()))
}

function clientFrom(args: Arguments): ClusterClient {
  return new ClusterClient(nodesFrom(args), 1000 * args.number('timeout', 10, 1, 3600))
}

/** Asks, and hands a success on; else says what is wrong, and answers with the exit code for it. */
export async function ask(
  args: Arguments,
  terminal: Terminal,
  asked: Asked,
  onSuccess: (answer: Answered) => void,
  timeoutMs?: number,
): Promise<ExitCode> {
  const client = clientFrom(args)
  const stopped = new Promise<never>((_, reject) => {
    terminal.stop.addEventListener('abort', () => {
      reject(new NoAnswerError('Stopped', true))
    })
  })
  try {
    const answer = await Promise.race([client.ask(asked, timeoutMs), stopped])
    if (answer.status >= 400) return refused(terminal, answer)
    onSuccess(answer)
    return 0
  } catch (error) {
    return unanswered(terminal, error)
  } finally {
    client.close()
  }
}

/** A node has said no. */
function refused(terminal: Terminal, { status, body }: Answered): ExitCode {
  const { error, fix } = jsonIn(body)
  terminal.error(typeof error === 'string' ? error : `The node answers with status ${status}`)
  if (typeof fix === 'string') terminal.error(fix)
  return 1
}

/** Nobody has said anything. */
export function unanswered(terminal: Terminal, error: unknown): ExitCode {
  if (error instanceof UnreachableError) {
    terminal.error(error.message)
    terminal.error('Is a cluster running? Start one with: npm run kv -- up --nodes 5')
    return 2
  }
  if (!(error instanceof NoAnswerError)) throw error
  terminal.error(error.message)
  terminal.error('It may have been done all the same: look before you repeat it')
  return 2
}

/** The fields of a JSON object; none if it is no such thing. */
export function jsonIn(body: Buffer): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(body.toString('utf8'))
    return typeof value === 'object' && value !== null ? { ...value } : {}
  } catch {
    return {}
  }
}

/** The JSON of a success, known by a field that it has. Throws what the node has said instead, or that it is no node. */
export function answerWith<T>({ status, body, from }: Answered, field: keyof T & string): T {
  const fields = jsonIn(body)
  if (status === 200 && field in fields) return fields as T
  const said = [fields['error'], fields['fix']].filter((part) => typeof part === 'string').join('. ')
  const what = said || `The answer (status ${status}) is not that of a node of this service`
  throw new Error(`${formatAddress(from)}: ${what}`)
}
