/** Support for commands that send a request to a running cluster. */

import type { Command } from 'commander'
import type { Address } from '../address.ts'
import {
  ClusterClient,
  errorMessage,
  type KvRequest,
  type KvResponse,
  NoResponseError,
  responseError,
} from '../client.ts'
import { endpointsOption, integerArg, tokenFileOption } from './options.ts'
import { CommandFailure, shutdownRequested } from './program.ts'

export interface ClientOptions {
  readonly endpoints: readonly Address[]
  /** In seconds. */
  readonly timeout: number
}

/** Adds a subcommand that has the `--endpoints`, `--token-file` and `--timeout` options. */
export function clientCommand(
  parent: Command,
  usage: string,
  { timeout = 10, isDefault = false }: { timeout?: number; isDefault?: boolean } = {},
): Command {
  return parent
    .command(usage, { isDefault })
    .addOption(endpointsOption)
    .addOption(tokenFileOption)
    .option('--timeout <seconds>', 'request timeout', integerArg(1, 60), timeout)
}

/** Sends one request. Throws CommandFailure if the response has an error status. */
export async function send({ endpoints, timeout }: ClientOptions, request: KvRequest): Promise<KvResponse> {
  const client = new ClusterClient(endpoints)
  try {
    const response = await Promise.race([client.request(request, timeout * 1000), shutdownRequested])
    if (response === undefined) throw new NoResponseError('Interrupted', request.method !== 'GET')
    if (response.status === 401) throw responseError(response)
    if (response.status >= 400) throw new CommandFailure(errorMessage(response))
    return response
  } finally {
    client.close()
  }
}
