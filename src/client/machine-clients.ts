/** Creates `client.machines`, whose methods send their calls to a member. */

import type { CallDetails } from '../cluster/operations/node-calls.ts'
import type { MachineCall } from '../machines/api/call.ts'
import { type ClientContext, createClient, type MachineCallOptions } from '../machines/api/client.ts'
import type { MachineClients, Machines } from '../machines/api/definition.ts'
import { type RemoteSource, RemoteWatcher } from './remote-watcher.ts'

/** @throws whatever the `client` function of a machine throws */
export function createMachineClients<M extends Machines>(
  machines: M,
  source: RemoteSource,
  context: ClientContext,
): MachineClients<M> {
  const { calls } = source
  const clients: Record<string, unknown> = {}
  for (const [name, { resolved }] of Object.entries(machines)) {
    const { minVersion, version, borrowsBytes, timerClock } = resolved
    // With `borrowsBytes`, byte arrays in a result need no copy. Only a map has this timer clock, and its
    // queries may wait for a new command, whose time decides whether a key has expired.
    const queryTraits = { borrowsBytes, needsLogTime: timerClock === 'elapsed-with-downtime' }
    // The member checks that this client understands the data: `minVersion` to `version` is its range.
    const caller = {
      async propose(call: MachineCall, given: MachineCallOptions, { condition }: CallDetails) {
        const { priority, idempotencyKey } = given
        const request = { type: 'command', priority, idempotencyKey, condition, minVersion, version } as const
        return { result: await calls.call(request, call, given) }
      },
      read(call: MachineCall, given: MachineCallOptions) {
        const request = { type: 'query', consistency: given.consistency, minVersion, version } as const
        return calls.call(request, call, given, queryTraits)
      },
    }

    // The client skips validation, because the member runs the schemas. A schema that transforms its input
    // would otherwise do so twice.
    const signatures = { ...resolved, validate: (_: string, args: unknown[]) => args }
    const client = createClient(
      name,
      signatures,
      caller,
      (watch) => new RemoteWatcher(source, name, resolved, watch),
    )
    // A definition's `client` function wraps the generated methods. Their types are not known here.
    clients[name] = resolved.client === undefined ? client : resolved.client(client as never, context)
  }
  return clients as MachineClients<M>
}
