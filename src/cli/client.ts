/** Connects to the members of a running cluster. */

import { setTimeout as sleep } from 'node:timers/promises'
import { hidePassword } from '../base/errors.ts'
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
import { addressesOf, isAddress, parseAddress } from '../transport/tcp/address.ts'
import { requestAdmin } from '../transport/tcp/admin-stream.ts'
import { TransportContext } from '../transport/tcp/context.ts'
import { connectionError } from '../transport/tcp/errors.ts'
import { resolveTcpOptions } from '../transport/tcp/options.ts'
import { readTls } from '../transport/tcp/tls.ts'
import type { ConnectionOptionName, Values } from './command.ts'
import { CommandError, exitCodes, fromFailure, toCommandError, toReadError, usageError } from './errors.ts'
import { readCredential } from './read-credential.ts'
import type { Terminal } from './terminal.ts'

/** A member's view, with the address at which the command has reached it. */
export type Reached = MemberView & { readonly endpoint: string }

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
  readonly endpoints: readonly string[]
  readonly #context: TransportContext
  readonly #signal: AbortSignal
  readonly #timeoutMs: number | undefined
  /** The members' addresses as of the previous survey, so that `status --watch` outlives its endpoints. */
  #memberAddresses: readonly string[] = []
  /** The addresses of the endpoints as of the previous survey. */
  #endpointAddresses: readonly string[] = []

  /** @throws CommandError or OptionsError if an option is invalid, or a file cannot be read */
  constructor(options: Values, { io: { env }, signal }: Terminal) {
    const setting = (name: ConnectionOptionName): string | undefined =>
      options[name] ?? (env[`QUORATE_${name.toUpperCase().replace('-', '_')}`] || undefined)
    const read = (name: ConnectionOptionName): string | undefined => {
      const path = setting(name)
      return path === undefined ? path : readCredential(name, path)
    }
    this.endpoints = (setting('endpoints') ?? '127.0.0.1:7100').split(',').map((endpoint) => endpoint.trim())
    // The password of a URL may contain commas, so none of the parts is shown.
    const withUser = this.endpoints.findIndex((endpoint) => endpoint.includes('@'))
    if (withUser !== -1)
      throw usageError(
        `Expected host:port in --endpoints, but entry ${withUser + 1} has a user or a password`,
      )
    const invalid = this.endpoints.find((endpoint) => !isAddress(parseAddress(endpoint), false))
    if (invalid !== undefined)
      throw usageError(`Expected host:port in --endpoints, got "${hidePassword(invalid)}"`)
    const timeout = setting('timeout')
    this.#timeoutMs = timeout === undefined ? undefined : Math.ceil(1000 * Number(timeout))
    // The negation also rejects NaN. The upper bound is the longest delay of `setTimeout`.
    if (!((this.#timeoutMs ?? 1) > 0 && (this.#timeoutMs ?? 1) < 2 ** 31))
      throw usageError(`Expected a number of seconds in --timeout, got "${timeout}"`)

    const [ca, cert, key] = [read('ca'), read('cert'), read('key')]
    const paths = { ca: setting('ca'), cert: setting('cert'), key: setting('key') }
    const tls =
      ca === undefined || cert === undefined || key === undefined
        ? undefined
        : readTls({ ca, cert, key }, paths)
    if (tls === undefined && (ca ?? cert ?? key) !== undefined)
      throw usageError('Pass all of --ca, --cert and --key')
    const secret = read('secret-file') ?? (env['QUORATE_SECRET'] || undefined)
    this.#context = new TransportContext(
      resolveTcpOptions({
        cluster: setting('cluster') ?? 'quorate',
        listen: { port: 0 },
        connectTimeoutMs: this.#timeoutMs ?? statusTimeoutMs,
        // Without credentials there is nothing to disclose, and a member that requires them says so.
        ...(tls === undefined ? { secret, insecure: true } : { tls }),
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

  /** Returns the view of the member at an address, or the reason why there is none. */
  async ask(endpoint: string, limitMs?: number): Promise<Reached | CommandError> {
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
    const views = new Map<string, Reached>()
    const errors = new Map<string, CommandError>()
    const asked = new Set<string>()
    const addressLists = await Promise.all(this.endpoints.map(addressesOf))
    this.#endpointAddresses = addressLists.flat()

    const visit = async (endpoints: readonly string[]): Promise<void> => {
      const unasked = [...new Set(endpoints)].filter((endpoint) => !asked.has(endpoint))
      for (const endpoint of unasked) asked.add(endpoint)
      await Promise.all(
        unasked.map(async (endpoint) => {
          // `--timeout` may be minutes, for the sake of a backup. A member that is down must not delay every
          // command that long.
          const view = await this.ask(endpoint, maxSurveyMs)
          if (view instanceof CommandError) return void errors.set(endpoint, view)
          // A member may respond at several addresses, and a copy of it at another.
          const key = `${view.clusterId} ${view.name} ${view.health === 'shut-out'}`
          views.getOrInsert(key, view)
          if (view.hasOwnTransport === true) return
          await visit(
            view.members.flatMap(({ name, address }) => (name === view.name ? [] : (address ?? []))),
          )
        }),
      )
    }

    await visit([...this.#endpointAddresses, ...this.#memberAddresses])
    const failures = this.endpoints.flatMap((endpoint, i) => {
      const found = (addressLists[i] as readonly string[]).map((address) => errors.get(address))
      // A member need not listen at every address of its name. Typically, `localhost` also has an IPv6
      // address.
      const isAllDown = found.every((error) => error !== undefined && isDown(error))
      const relevant = isAllDown ? found.slice(0, 1) : found.filter((error) => error && !isDown(error))
      return (relevant as CommandError[]).map((error) => ({ endpoint, error }))
    })

    const [best, ...others] = [...views.values()].sort(byReliability)
    if (best === undefined) {
      // A member that has rejected the credentials says more than one that is down.
      const rank = ({ error }: Failure): number => Number(isDown(error))
      const [{ error }] = failures.toSorted((a, b) => rank(a) - rank(b)) as [Failure]
      throw new CommandError(error.code, error.message, exitCodes.cannotRun)
    }

    if (best.hasOwnTransport !== true)
      this.#memberAddresses = best.members.flatMap(({ address }) => address ?? [])
    return { views: [best, ...others], failures }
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
      const { views } = survey
      // A silence of at least `elapsedMs` means that no member has heard from this one since `start`.
      const unconfirmed = views[0].members
        .filter(
          (member) =>
            member.isAlive &&
            member.silenceMs >= elapsedMs &&
            !views.some(({ name }) => name === member.name) &&
            views[0].health !== 'shut-out',
        )
        .map(({ name }) => name)
      if (unconfirmed.length === 0 || elapsedMs >= Math.min(confirmTimeoutMs, this.#timeoutMs ?? Infinity))
        return { ...survey, unconfirmed }
      await sleep(500, null, { signal: this.#signal })
    }
  }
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
