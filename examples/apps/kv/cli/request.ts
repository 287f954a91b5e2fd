/** Support for commands that send a request to a running cluster. */

import type { Command } from 'commander'
import { integerArg } from '../../../../tools/support/arguments.ts'
import type { Address } from '../address.ts'
import { ClusterClient, errorMessage, type KvRequest, type KvResponse, responseError } from '../client.ts'
import { endpointsOption, tokenFileOption } from './options.ts'
import { CommandFailure, shutdownRequested, shutdownSignal } from './program.ts'
import { escapeControls } from './text.ts'

export interface ClientOptions {
  readonly endpoints: readonly Address[]
  /** In seconds. */
  readonly timeout: number
}

/** Adds a subcommand that has the `--endpoints`, `--token-file` and `--timeout` options. */
export function clientCommand(parent: Command, usage: string, timeoutSeconds = 10): Command {
  return parent
    .command(usage)
    .addOption(endpointsOption)
    .addOption(tokenFileOption)
    .option('--timeout <seconds>', 'request timeout', integerArg(1, 60), timeoutSeconds)
}

/** Sends one request. Throws CommandFailure if the response has an error status. */
export async function send({ endpoints, timeout }: ClientOptions, request: KvRequest): Promise<KvResponse> {
  const client = new ClusterClient(endpoints)
  const interrupted = shutdownRequested.then(() => Promise.reject(shutdownSignal.reason as Error))
  let response: KvResponse
  try {
    response = await Promise.race([client.request(request, timeout * 1000), interrupted])
  } catch (error) {
    if (client.mayHaveWritten)
      (error as Error).message += '\nThe request may have been applied. Check before retrying.'
    throw error
  } finally {
    client.close()
  }
  if (response.status === 401) throw responseError(response)
  if (response.status >= 400) throw new CommandFailure(escapeControls(errorMessage(response)))
  return response
}
