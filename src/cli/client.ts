/** Connects to the members of a running cluster. */

import { setTimeout as sleep } from 'node:timers/promises'
import { timeoutHint } from '../common/api/errors.ts'
import {
  type AdminRequest,
  type AdminRequests,
  type AdminResponse,
  type AdminType,
  encodeRequest,
  type MemberView,
} from '../node/admin/protocol.ts'
import { isChange } from '../node/admin/service.ts'
import { addressesOf, parseAddress } from '../transport/tcp/address.ts'
import { requestAdmin } from '../transport/tcp/admin-stream.ts'
import { TransportContext } from '../transport/tcp/context.ts'
import { connectionError } from '../transport/tcp/errors.ts'
import { defaultCluster, resolveTcpOptions } from '../transport/tcp/options.ts'
import type { Values } from './command.ts'
import { parseEndpoints, parseTimeoutMs, readCredentials, settingsOf } from './connection-settings.ts'
import { CommandError, exitCodes, fromFailure, toCommandError, toReadError } from './errors.ts'
import type { Terminal } from './terminal.ts'

/** A member's view, with the address at which the command has reached it. */
export type Reached = MemberView & { readonly endpoint: string }

/** The view of the member at an address, or the reason why there is none. */
type Answer = Reached | CommandError

interface Failure {
  readonly endpoint: string
  readonly error: CommandError
}

export interface Survey {
  /** One view per member, the most reliable first. */
  readonly views: readonly [Reached, ...Reached[]]
  /** The given endpoints that did not respond. */
  readonly failures: readonly Failure[]
}

/** A member sends a keepalive each second, unless its event loop is blocked. */
const maxSilenceMs = 30_000
const statusTimeoutMs = 3000
const maxSurveyMs = 8000
/** With the default timeouts, the members notice a failure within four seconds. */
const confirmTimeoutMs = 10_000

export class Client {
  /** The addresses that the operator has given. */
  readonly endpoints: readonly [string, ...string[]]
  readonly #context: TransportContext
  readonly #signal: AbortSignal
  readonly #timeoutMs: number | undefined
  /** The members' addresses as of the previous survey, so that `status --watch` outlives its endpoints. */
  #memberAddresses: readonly string[] = []
  /** The addresses of the endpoints as of the previous survey. */
  #endpointAddresses: readonly string[] = []

  /** @throws CommandError or OptionsError if an option is invalid, or a file cannot be read */
  constructor(options: Values, { io: { env }, signal }: Terminal) {
    const setting = settingsOf(options, env)
    this.endpoints = parseEndpoints(setting('endpoints'))
    this.#timeoutMs = parseTimeoutMs(setting('timeout'))
    this.#context = new TransportContext(
      resolveTcpOptions({
        cluster: setting('cluster') ?? defaultCluster,
        listen: { port: 0 },
        connectTimeoutMs: this.#timeoutMs ?? statusTimeoutMs,
        ...readCredentials(setting, env),
      }),
    )
    this.#signal = signal
  }

  /**
   * Sends a request. Yields the parts of a download, and returns the result.
   * @throws CommandError if the member responds with an error
   * @throws TransportError or CommandError if it does not respond
   */
  async *stream<Type extends AdminType>(
    endpoint: string,
    request: AdminRequest<Type>,
    signal: AbortSignal = this.#signal,
  ): AsyncGenerator<Uint8Array, AdminRequests[Type]['result']> {
    const timeoutMs = this.#timeoutMs
    let bytes: Uint8Array
    try {
      bytes = yield* requestAdmin(
        this.#context,
        parseAddress(endpoint),
        encodeRequest({ timeoutMs, ...request }),
        request.type === 'status' ? (timeoutMs ?? statusTimeoutMs) : maxSilenceMs,
        signal,
      )
    } catch (error) {
      throw isChange(request.type) ? error : toReadError(error)
    }

    const response = JSON.parse(new TextDecoder().decode(bytes)) as AdminResponse<Type>
    if ('error' in response) throw fromFailure(response.error)
    return response.result
  }

  /** Sends a request that has no download. */
  async call<Type extends AdminType>(
    endpoint: string,
    request: AdminRequest<Type>,
  ): Promise<AdminRequests[Type]['result']> {
    const stream = this.stream(endpoint, request)
    let step = await stream.next()
    while (step.done !== true) step = await stream.next()
    return step.value
  }

  /** Requests the status at one address. Rejects only if the command is interrupted. */
  async ask(endpoint: string, limitMs?: number): Promise<Answer> {
    const limit = new AbortController()
    const expire = (): void =>
      limit.abort(connectionError(`${endpoint} has not responded within ${limitMs} ms, ${timeoutHint}`, ''))
    const timer = limitMs === undefined ? undefined : setTimeout(expire, limitMs)
    const signal = AbortSignal.any([this.#signal, limit.signal])
    try {
      this.#signal.throwIfAborted()
      const { value } = await this.stream(endpoint, { type: 'status' }, signal).next()
      return { endpoint, ...(value as MemberView) }
    } catch (error) {
      this.#signal.throwIfAborted()
      return toCommandError(error)
    } finally {
      clearTimeout(timer)
    }
  }

  /**
   * Asks the endpoints, and then the other members that they name. No quorum is needed.
   * @throws CommandError if no member responds
   */
  async survey(): Promise<Survey> {
    // A host name may have several addresses.
    const addressLists = await Promise.all(this.endpoints.map(addressesOf))
    this.#endpointAddresses = addressLists.flat()
    const answers = await this.#askAll([...this.#endpointAddresses, ...this.#memberAddresses])
    const failures = this.endpoints.flatMap((endpoint, i) => {
      const ownAnswers = (addressLists[i] as readonly string[]).map((address) => answers.get(address))
      return errorsToReport(ownAnswers).map((error) => ({ endpoint, error }))
    })

    const [best, ...others] = distinctViews(answers.values()).sort(byReliability)
    if (best === undefined) {
      // A member that has rejected the credentials says more than one that is down.
      const { error } = (failures.find((failure) => !isDown(failure.error)) ?? failures[0]) as Failure
      throw new CommandError(error.code, error.message, exitCodes.cannotRun)
    }

    if (best.hasOwnTransport !== true)
      this.#memberAddresses = best.members.flatMap(({ address }) => address ?? [])
    return { views: [best, ...others], failures }
  }

  /** Asks each address once, and also the addresses in the answers. Returns the answers as they arrived. */
  async #askAll(addresses: readonly string[]): Promise<ReadonlyMap<string, Answer>> {
    const asked = new Set<string>()
    const answers = new Map<string, Answer>()
    const visit = async (endpoint: string): Promise<void> => {
      if (asked.has(endpoint)) return
      asked.add(endpoint)
      // `--timeout` may be minutes, for the sake of a backup. A member that is down must not delay every
      // command that long.
      const answer = await this.ask(endpoint, maxSurveyMs)
      answers.set(endpoint, answer)
      if (answer instanceof CommandError || answer.hasOwnTransport === true) return
      const peers = answer.members.filter(({ name }) => name !== answer.name)
      await Promise.all(peers.flatMap(({ address }) => address ?? []).map(visit))
    }
    await Promise.all(addresses.map(visit))
    return answers
  }

  /**
   * Returns whether the last survey reached a member at one of the endpoints, and not only through another
   * member.
   */
  isGiven({ endpoint }: Reached): boolean {
    return this.#endpointAddresses.includes(endpoint)
  }

  /**
   * Asks a member until its view satisfies a condition or the timeout has passed, and returns its last view.
   */
  async waitFor(endpoint: string, condition: (view: MemberView) => boolean): Promise<MemberView> {
    const deadline = performance.now() + (this.#timeoutMs ?? confirmTimeoutMs)
    for (;;) {
      const view = await this.call(endpoint, { type: 'status' })
      if (condition(view) || performance.now() >= deadline) return view
      await sleep(100, null, { signal: this.#signal })
    }
  }

  /**
   * Like {@link Client.survey}, but waits to learn the state of the members that do not respond to this
   * command.
   *
   * Such a member may only be unreachable from here, or may have failed a moment ago. The others still list
   * it as ready then, and a script that restarts one member after another would stop the next. The survey is
   * therefore repeated until they have heard from it again, or consider it down.
   * @returns the survey, and the members whose state is still unknown
   */
  async confirmedSurvey(): Promise<Survey & { readonly unconfirmed: readonly string[] }> {
    const start = performance.now()
    for (;;) {
      const elapsedMs = performance.now() - start
      const survey = await this.survey()
      const unconfirmed = membersSilentFor(elapsedMs, survey)
      if (unconfirmed.length === 0 || elapsedMs >= Math.min(confirmTimeoutMs, this.#timeoutMs ?? Infinity))
        return { ...survey, unconfirmed }
      await sleep(500, null, { signal: this.#signal })
    }
  }
}

/** Returns the members that count as alive, but that have been silent for `ms`, also toward this command. */
function membersSilentFor(ms: number, { views }: Survey): string[] {
  if (views[0].health === 'shut-out') return []
  const silent = views[0].members.filter(({ isAlive, silenceMs }) => isAlive && silenceMs >= ms)
  return silent.map(({ name }) => name).filter((name) => !views.some((view) => view.name === name))
}

/** Keeps the first view of a member that responds at several addresses. A shut-out copy counts separately. */
function distinctViews(answers: Iterable<Answer>): Reached[] {
  const views = new Map<string, Reached>()
  for (const answer of answers) {
    if (answer instanceof CommandError) continue
    views.getOrInsert(`${answer.clusterId} ${answer.name} ${answer.health === 'shut-out'}`, answer)
  }
  return [...views.values()]
}

/**
 * Selects the errors among the answers of one endpoint's addresses. The endpoint is down only if all of them
 * are, because a member need not listen at every address of its name, such as the IPv6 one of `localhost`.
 */
function errorsToReport(answers: readonly (Answer | undefined)[]): CommandError[] {
  const errors = answers.filter((answer) => answer instanceof CommandError)
  const isAllDown = errors.filter(isDown).length === answers.length
  return isAllDown ? errors.slice(0, 1) : errors.filter((error) => !isDown(error))
}

/** Returns whether nothing answered, as opposed to a process that rejected the connection or the request. */
export function isDown(error: CommandError): boolean {
  return error.code === 'ERR_TRANSPORT_CONNECTION'
}

/**
 * Sorts leaders first, then followers, then members without a leader, and last those that take no part in a
 * cluster.
 */
function byReliability(a: Reached, b: Reached): number {
  const rank = ({ name, health, leader, members }: Reached): number => {
    if (health === 'removed' || health === 'shut-out' || members.length === 0) return 3
    return leader === null ? 2 : Number(leader !== name)
  }
  // Among members without a leader, the latest membership comes first. The term cannot decide that, because a
  // member that has missed a membership change may have the same term as the others.
  const byConfiguration = a.leader === null ? b.confIndex - a.confIndex : 0
  return rank(a) - rank(b) || byConfiguration || b.term - a.term || a.name.localeCompare(b.name)
}
