/** A survey collects the views (status reports) of all members that respond. It needs no quorum. */

import { setTimeout as sleep } from 'node:timers/promises'
import { invariant } from '../base/errors.ts'
import { addressesOf } from '../transport/tcp/address.ts'
import type { Answer, Client, Reached } from './client.ts'
import { CommandError, exitCodes } from './errors.ts'

/** An entry of `--endpoints`, with its host's addresses. */
interface ResolvedEndpoint {
  readonly endpoint: string
  readonly addresses: readonly string[]
}

interface Failure {
  readonly endpoint: string
  readonly error: CommandError
}

export interface Survey {
  /** One view per member, the most reliable first. */
  readonly views: readonly [Reached, ...Reached[]]
  /** The entries of `--endpoints` that did not respond. */
  readonly failures: readonly Failure[]
}

/** `--timeout` may be minutes, for a backup. A member that is down must not delay a survey that long. */
const maxAnswerMs = 8000
/** With the default timeouts, the members notice a failure within four seconds. */
const maxConfirmMs = 10_000
const confirmIntervalMs = 500

export class Surveyor {
  readonly #client: Client
  /** The addresses of `--endpoints` in the last survey. */
  #endpointAddresses: readonly string[] = []
  /** The last known addresses of members, so that `status --watch` continues if the endpoints fail. */
  #memberAddresses: readonly string[] = []

  constructor(client: Client) {
    this.#client = client
  }

  /**
   * Asks the endpoints, and then the other members that they name.
   * @throws CommandError if no member responds
   */
  async survey(): Promise<Survey> {
    const endpoints = await Promise.all(this.#client.endpoints.map(resolveEndpoint))
    this.#endpointAddresses = endpoints.flatMap(({ addresses }) => addresses)
    const answers = await this.#askAll([...this.#endpointAddresses, ...this.#memberAddresses])
    const failures = endpoints.flatMap((endpoint) => failuresOf(endpoint, answers))

    const [best, ...others] = distinctViews(answers.values()).sort(byReliability)
    if (best === undefined) throw noResponseError(failures)
    if (listsTcpAddresses(best)) this.#memberAddresses = best.members.flatMap(({ address }) => address ?? [])
    return { views: [best, ...others], failures }
  }

  /**
   * Like {@link Surveyor.survey}, but waits to learn the state of the members that do not respond.
   *
   * Such a member may only be unreachable from here, or may have failed a moment ago. The others would still
   * list it as ready, and a script that restarts one member after another would stop the next. The survey is
   * therefore repeated until the others have heard from the member again, or consider it down.
   * @returns the survey, and the members whose state is still unknown
   */
  async confirmedSurvey(): Promise<Survey & { readonly unconfirmed: readonly string[] }> {
    const { timeoutMs = Infinity, signal } = this.#client
    const start = performance.now()
    for (;;) {
      const elapsedMs = performance.now() - start
      const survey = await this.survey()
      const unconfirmed = unconfirmedMembers(survey, elapsedMs)
      if (unconfirmed.length === 0 || elapsedMs >= Math.min(maxConfirmMs, timeoutMs))
        return { ...survey, unconfirmed }
      await sleep(confirmIntervalMs, null, { signal })
    }
  }

  /** Returns whether a view of the last survey came from an address of `--endpoints`. */
  isGiven({ endpoint }: Reached): boolean {
    return this.#endpointAddresses.includes(endpoint)
  }

  /** Asks each address once, including those that the answers list. The result is in order of arrival. */
  async #askAll(addresses: readonly string[]): Promise<ReadonlyMap<string, Answer>> {
    const asked = new Set<string>()
    const answers = new Map<string, Answer>()
    const visit = async (endpoint: string): Promise<void> => {
      if (asked.has(endpoint)) return
      asked.add(endpoint)
      const answer = await this.#client.ask(endpoint, maxAnswerMs)
      answers.set(endpoint, answer)
      if (answer instanceof CommandError || !listsTcpAddresses(answer)) return
      const peers = answer.members.filter(({ name }) => name !== answer.name)
      await Promise.all(peers.flatMap(({ address }) => address ?? []).map(visit))
    }
    await Promise.all(addresses.map(visit))
    return answers
  }
}

async function resolveEndpoint(endpoint: string): Promise<ResolvedEndpoint> {
  return { endpoint, addresses: await addressesOf(endpoint) }
}

/** The command cannot connect to the addresses of a custom transport. */
function listsTcpAddresses({ hasOwnTransport }: Reached): boolean {
  return hasOwnTransport !== true
}

/** Returns whether nothing answered, as opposed to a process that rejected the connection or the request. */
export function isDown(error: CommandError): boolean {
  return error.code === 'ERR_TRANSPORT_CONNECTION'
}

/**
 * Reports an endpoint once if all its addresses are down, and otherwise reports only their other errors. A
 * member need not listen at every address of its name, such as the IPv6 one of `localhost`.
 */
function failuresOf(
  { endpoint, addresses }: ResolvedEndpoint,
  answers: ReadonlyMap<string, Answer>,
): Failure[] {
  const errors = addresses.map((address) => answers.get(address)).filter((one) => one instanceof CommandError)
  const areAllDown = errors.filter(isDown).length === addresses.length
  const reported = areAllDown ? errors.slice(0, 1) : errors.filter((error) => !isDown(error))
  return reported.map((error) => ({ endpoint, error }))
}

function noResponseError(failures: readonly Failure[]): CommandError {
  // A rejection, as of the credentials, tells the operator more than an endpoint that is down.
  const failure = failures.find(({ error }) => !isDown(error)) ?? failures[0]
  invariant(failure !== undefined, 'a survey without a view has a failure')
  return new CommandError(failure.error.code, failure.error.message, exitCodes.cannotRun)
}

/**
 * Keeps the first view of a member that responds at several addresses. A shut-out process, which runs on
 * cloned or rolled-back data, counts separately from the member of the same name.
 */
function distinctViews(answers: Iterable<Answer>): Reached[] {
  const views = new Map<string, Reached>()
  for (const answer of answers) {
    if (answer instanceof CommandError) continue
    views.getOrInsert(`${answer.clusterId} ${answer.name} ${answer.health === 'shut-out'}`, answer)
  }
  return [...views.values()]
}

const ranks = { leader: 0, follower: 1, withoutLeader: 2, outsideCluster: 3 } as const

function rankOf({ name, health, leader, members }: Reached): number {
  if (health === 'removed' || health === 'shut-out' || members.length === 0) return ranks.outsideCluster
  if (leader === null) return ranks.withoutLeader
  return leader === name ? ranks.leader : ranks.follower
}

function byReliability(a: Reached, b: Reached): number {
  // Among members without a leader, the latest membership comes first. The term cannot decide that, because a
  // member that has missed a membership change may have the same term as the others.
  const byConfiguration = a.leader === null ? b.confIndex - a.confIndex : 0
  return rankOf(a) - rankOf(b) || byConfiguration || b.term - a.term || a.name.localeCompare(b.name)
}

/** Returns the members that count as alive, but did not respond, and have been silent for `elapsedMs`. */
function unconfirmedMembers({ views }: Survey, elapsedMs: number): string[] {
  // The cluster ignores a shut-out process, so waiting would not update its view.
  if (views[0].health === 'shut-out') return []
  const silent = views[0].members.filter(({ isAlive, silenceMs }) => isAlive && silenceMs >= elapsedMs)
  return silent.map(({ name }) => name).filter((name) => !views.some((view) => view.name === name))
}
