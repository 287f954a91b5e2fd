/** Sends requests to single members of a running cluster. */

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
import { parseAddress } from '../transport/tcp/address.ts'
import { requestAdmin } from '../transport/tcp/admin-stream.ts'
import { TransportContext } from '../transport/tcp/context.ts'
import { connectionError } from '../transport/tcp/errors.ts'
import { defaultCluster, resolveTcpOptions } from '../transport/tcp/options.ts'
import type { Values } from './command.ts'
import { parseEndpoints, parseTimeoutMs, readCredentials, settingsOf } from './connection-settings.ts'
import { type CommandError, fromFailure, toCommandError, toReadError } from './errors.ts'
import type { Terminal } from './terminal.ts'

/** A member's view (its status report), with the address at which it responded. */
export type Reached = MemberView & { readonly endpoint: string }

/** The view of the member at an address, or the reason why there is none. */
export type Answer = Reached | CommandError

/** A member sends a keepalive each second, unless its event loop is blocked. */
const maxSilenceMs = 30_000
const statusTimeoutMs = 3000
const defaultWaitMs = 10_000
const pollIntervalMs = 100

export class Client {
  readonly endpoints: readonly [string, ...string[]]
  readonly timeoutMs: number | undefined
  readonly signal: AbortSignal
  readonly #context: TransportContext

  /** @throws CommandError or OptionsError if an option is invalid, or a file cannot be read */
  constructor(options: Values, { io: { env }, signal }: Terminal) {
    const setting = settingsOf(options, env)
    this.endpoints = parseEndpoints(setting('endpoints'))
    this.timeoutMs = parseTimeoutMs(setting('timeout'))
    this.#context = new TransportContext(
      resolveTcpOptions({
        cluster: setting('cluster') ?? defaultCluster,
        // The option is required, although the command never listens.
        listen: { port: 0 },
        connectTimeoutMs: this.timeoutMs ?? statusTimeoutMs,
        ...readCredentials(setting, env),
      }),
    )
    this.signal = signal
  }

  /**
   * Sends a request. Yields the parts of its download (a backup), if any, and returns the result.
   * @throws CommandError if the member responds with an error
   * @throws TransportError or CommandError if it does not respond
   */
  async *stream<Type extends AdminType>(
    endpoint: string,
    request: AdminRequest<Type>,
    signal: AbortSignal = this.signal,
  ): AsyncGenerator<Uint8Array, AdminRequests[Type]['result']> {
    const { timeoutMs } = this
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
      // Only the error of a change should warn that the request may have taken effect.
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
    const signal = AbortSignal.any([this.signal, limit.signal])
    try {
      this.signal.throwIfAborted()
      // A status has no download, so the first step returns the result.
      const { value } = await this.stream(endpoint, { type: 'status' }, signal).next()
      return { endpoint, ...(value as MemberView) }
    } catch (error) {
      this.signal.throwIfAborted()
      return toCommandError(error)
    } finally {
      clearTimeout(timer)
    }
  }

  /** Polls a member until its view satisfies `condition` or the timeout passes. Returns the last view. */
  async waitFor(endpoint: string, condition: (view: MemberView) => boolean): Promise<MemberView> {
    const deadline = performance.now() + (this.timeoutMs ?? defaultWaitMs)
    for (;;) {
      const view = await this.call(endpoint, { type: 'status' })
      if (condition(view) || performance.now() >= deadline) return view
      await sleep(pollIntervalMs, null, { signal: this.signal })
    }
  }
}
