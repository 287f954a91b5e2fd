/** Support for commands that send a request to a running cluster. */

import type { Command } from 'commander'
import type { Address } from '../address.ts'
import { ClusterClient, errorMessage, type KvRequest, type KvResponse, NoResponseError } from '../client.ts'
import { endpointsOption, integerArg } from './options.ts'
import { CommandFailure, shutdownRequested } from './program.ts'

export interface ClientOptions {
  readonly at: readonly Address[]
  /** In seconds. */
  readonly timeout: number
}

/** Adds a subcommand that has the `--at` and `--timeout` options. */
export function clientCommand(
  parent: Command,
  usage: string,
  { timeout = 10, isDefault = false }: { timeout?: number; isDefault?: boolean } = {},
): Command {
  return parent
    .command(usage, { isDefault })
    .addOption(endpointsOption)
    .option('--timeout <seconds>', 'request timeout', integerArg(1, 60), timeout)
}

/** Sends one request. Throws CommandFailure if the response has an error status. */
export async function send({ at, timeout }: ClientOptions, request: KvRequest): Promise<KvResponse> {
  const client = new ClusterClient(at)
  try {
    const response = await Promise.race([client.request(request, timeout * 1000), shutdownRequested])
    if (response === undefined) throw new NoResponseError('Interrupted', request.method !== 'GET')
    if (response.status >= 400) throw new CommandFailure(errorMessage(response))
    return response
  } finally {
    client.close()
  }
}
