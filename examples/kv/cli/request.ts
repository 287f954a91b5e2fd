/** Support for commands that send a request to a running cluster. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import type { Consistency } from 'quorate'
import type { Address } from '../address.ts'
import { ClusterClient, errorMessage, type KvRequest, type KvResponse, responseError } from '../client.ts'
import { discoverNodes, findQuorumLoss, type NodeInfo, reachableStatuses } from './cluster-status.ts'
import { endpointsOption, integerArg, tokenFileOption } from './options.ts'
import { CommandFailure, shutdownSignal } from './program.ts'

export interface ClientOptions {
  readonly endpoints: readonly Address[]
  /** In seconds. */
  readonly timeout: number
  /** Present for reads. */
  readonly consistency?: Consistency
}

const quorumCheckIntervalMs = 500

/** Adds a subcommand that has the `--endpoints`, `--token-file` and `--timeout` options. */
export function clientCommand(parent: Command, usage: string, timeoutSeconds = 10): Command {
  return parent
    .command(usage)
    .addOption(endpointsOption)
    .addOption(tokenFileOption)
    .option('--timeout <seconds>', 'request timeout', integerArg(1, 60), timeoutSeconds)
}

/** Sends one request. Throws CommandFailure if the response has an error status, or as soon as the quorum is lost. */
export async function send(options: ClientOptions, request: KvRequest): Promise<KvResponse> {
  const { endpoints, timeout, consistency } = options
  const client = new ClusterClient(endpoints)
  const finished = new AbortController()
  const signal = AbortSignal.any([finished.signal, shutdownSignal])
  const needsQuorum = consistency !== 'local'
  const explainFailure = async (): Promise<void> => {
    if (needsQuorum && !signal.aborted) await checkQuorum(endpoints)
  }
  const attempt = async (): Promise<KvResponse> => {
    const response = await client.request(request, timeout * 1000).catch(async (error: unknown) => {
      await explainFailure()
      throw error
    })
    if (response.status >= 503) await explainFailure()
    return response
  }
  // Never resolves. Rejects when the quorum is lost, or on Ctrl-C.
  const watch = async (): Promise<never> => {
    while (await sleep(quorumCheckIntervalMs, true, { signal }).catch(() => false)) {
      const nodes = needsQuorum ? await probeNodes(endpoints) : []
      // Until a node gives up on the election, the missing voters may be unreachable only for this client.
      if (reachableStatuses(nodes).some(({ health }) => health === 'no-quorum')) assertQuorum(nodes)
    }
    throw new Error('Interrupted')
  }

  let response: KvResponse
  try {
    response = await Promise.race([attempt(), watch()])
  } catch (error) {
    if (client.mayHaveWritten)
      (error as Error).message += '\nThe request may have been applied. Check before retrying.'
    throw error
  } finally {
    finished.abort()
    client.close()
  }
  if (response.status === 401) throw responseError(response)
  if (response.status >= 400) throw new CommandFailure(errorMessage(response))
  return response
}

/** Throws CommandFailure if the quorum is lost. */
export async function checkQuorum(endpoints: readonly Address[]): Promise<void> {
  assertQuorum(await probeNodes(endpoints))
}

function probeNodes(endpoints: readonly Address[]): Promise<NodeInfo[]> {
  return discoverNodes(endpoints, 1000).catch(() => [])
}

function assertQuorum(nodes: readonly NodeInfo[]): void {
  const loss = findQuorumLoss(nodes)
  if (loss !== null)
    throw new CommandFailure(`${loss.message}. Restart or reconnect the others: ${loss.missing.join(', ')}`)
}
