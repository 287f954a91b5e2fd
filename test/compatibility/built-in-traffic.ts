/**
 * Records and replays the messages between clients and the built-in machines of one member.
 *
 * Both run on virtual time, and each request arrives at a moment of its own, after the previous one has been
 * answered. The results then depend only on the requests, including their tokens and timestamps.
 */

import { seededRandom } from 'quorate-raft'
import type { Machines } from 'quorate-raft/machines'
import { type Client, startClient } from '../../src/client/client.ts'
import { decodeMessage } from '../../src/client/protocol.ts'
import { fireTimers } from '../../src/machines/api/call.ts'
import { ClientNetwork } from '../../tools/sim/node/machines/client-network.ts'
import { serverOf } from '../client/cluster.ts'
import { accessOf, running } from '../machines/cluster.ts'
import { NodeCluster } from '../support/node-cluster.ts'
import { builtIns, callBuiltIns } from './built-in-calls.ts'

export interface Message {
  /** The virtual time in milliseconds at which a request arrived, or a response was sent. */
  readonly at: number
  readonly client: string
  readonly direction: 'request' | 'response'
  readonly header: string
  readonly value: string
}

const requestIntervalMs = 10

/** Returns the contents of `built-ins.tsv`, which has a line for each message. */
export function formatTraffic(messages: readonly Message[]): string {
  return messages
    .map(({ at, client, direction, header, value }) => [at, client, direction, header, value].join('\t'))
    .map((line) => `${line.trimEnd()}\n`)
    .join('')
}

export function parseTraffic(text: string): Message[] {
  const lines = text.trimEnd().split('\n')
  return lines.map((line) => {
    const [at, client = '', direction, header = '', value = ''] = line.split('\t')
    return { at: Number(at), client, direction: direction as Message['direction'], header, value }
  })
}

export function headerOf({ header }: Message): {
  id?: number
  type?: string
  outcome?: string
  revision?: number
} {
  return JSON.parse(header) as object
}

/** Runs {@link callBuiltIns} with the clients and the member of this release. */
export function recordTraffic(): Promise<Message[]> {
  return withMember(async (cluster, messages) => {
    let lastArrival = 0
    let seed = 0

    function connect<M extends Machines>(name: string, machines: M): Promise<Client<M>> {
      const { clock, network } = networkOf(cluster)
      network.route = (text, direction) => {
        const { now } = cluster.time
        if (!isMessage(text)) return 0
        if (direction === 'response') {
          messages.push(toMessage(now, name, direction, text))
          return 0
        }
        lastArrival = requestIntervalMs * (Math.floor(Math.max(now, lastArrival) / requestIntervalMs) + 1)
        messages.push(toMessage(lastArrival, name, direction, text))
        return lastArrival - now
      }
      const random = seededRandom(++seed)
      return startClient({
        name,
        machines,
        transport: network,
        clock,
        random,
        log: () => true,
        timeoutMs: 10_000,
      })
    }

    await callBuiltIns(connect, cluster)
  })
}

/** Sends the recorded requests to a member of this release, and returns its responses. */
export function replayTraffic(recorded: readonly Message[]): Promise<Message[]> {
  return withMember(async (cluster, responses) => {
    async function replay(client: string): Promise<void> {
      const { network } = networkOf(cluster)
      network.route = () => 0
      const channel = network.dial('host-1', {
        onMessage: (text) =>
          void responses.push(toMessage(cluster.time.now, client, 'response', text as string)),
        onClose() {},
      })

      // The member chooses the id of a session at random.
      const sessions = new Map<string, string>()
      const currentSession = (number: string): string => sessions.get(number) ?? number
      for (const request of recorded) {
        if (request.client !== client || request.direction !== 'request') continue
        await cluster.sleep(request.at - requestIntervalMs / 2 - cluster.time.now)
        await catchUp(
          cluster,
          recorded.filter(({ at }) => at < request.at - requestIntervalMs / 2),
        )
        await cluster.sleep(request.at - cluster.time.now)
        channel.send(`${request.header}\n${request.value}`.replaceAll(/\d+/g, currentSession))
        if (headerOf(request).type !== 'openSession') continue
        await cluster.until(() => responseTo(request, responses) !== undefined)
        sessions.set(responseTo(request, recorded)!.value, responseTo(request, responses)!.value)
      }
    }

    await Promise.all(Array.from(new Set(recorded.map(({ client }) => client)), replay))
    await cluster.sleep(requestIntervalMs)
  })
}

/**
 * A release may need fewer commands of its own, such as the ticks of registrations. Empty commands take their
 * revisions, because the recorded requests contain tokens.
 */
async function catchUp(cluster: NodeCluster, earlier: readonly Message[]): Promise<void> {
  const response = earlier.findLast(({ direction }) => direction === 'response')
  const { revision = 0 } = response === undefined ? {} : headerOf(response)
  const { node } = accessOf(cluster, 1)
  while ((await cluster.node(1).barrier()) < revision) await node.propose(fireTimers, {}, {})
}

export function responseTo(request: Message, messages: readonly Message[]): Message | undefined {
  const { id } = headerOf(request)
  return messages.find(
    (one) => one.client === request.client && one.direction === 'response' && headerOf(one).id === id,
  )
}

async function withMember(body: (cluster: NodeCluster, messages: Message[]) => Promise<void>) {
  const messages: Message[] = []
  await new NodeCluster().run(async (cluster) => {
    await cluster.bootstrap(1, running(builtIns))
    // The time of the first request must not depend on how long a release takes to start.
    await cluster.sleep(5000 - cluster.time.now)
    await body(cluster, messages)
  })

  // The member sends these periodically. `connections.json.gz` covers the messages of a connection itself.
  const isPeriodic = (message: Message): boolean =>
    ['status', 'progress'].includes(headerOf(message).type ?? '')
  return messages.filter((message) => !isPeriodic(message)).toSorted((a, b) => a.at - b.at)
}

function networkOf(cluster: NodeCluster) {
  const clock = cluster.time.createClock()
  const network = new ClientNetwork(cluster.time, clock, () => new Map([['host-1', serverOf(cluster, 1)]]))
  return { clock, network }
}

/** The simulated network also carries pings and the end of a connection. */
function isMessage(text: string): boolean {
  return text.includes('\n')
}

function toMessage(at: number, client: string, direction: Message['direction'], text: string): Message {
  const { header, value } = decodeMessage(text)
  return { at: Math.floor(at), client, direction, header: JSON.stringify(header), value: value as string }
}
