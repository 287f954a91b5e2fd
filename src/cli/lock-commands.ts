/** The commands for the built-in locks. */

import {
  type LockInfo,
  type LockSnapshot,
  readLocks,
  requestsToRelease,
} from '../machines/built-in/locks/client.ts'
import type { Commands } from './command.ts'
import { CommandError, usageError } from './errors.ts'
import { findMachine, findMachines, machineOptions, type RemoteMachine } from './remote-machine.ts'
import { formatDuration, plural, printable, table } from './terminal.ts'
import { toJson } from './to-json.ts'

export const lockCommands: Commands = {
  'lock list': {
    args: ['[LOCK]'],
    options: machineOptions,
    summary: 'List the holders of locks, and the waiting requests',
    details:
      'The requests for each lock are in the order of its queue. AGE is the time for which a request has held the lock or has been waiting, by the clock of this host. LIMIT is the maximum number of holders of a semaphore, and VALUE is what the candidate of an election publishes.',
    example: 'lock list import',
    async run(invocation) {
      const machines = await findMachines(invocation, 'locks')
      const held: (LockInfo & { machine: string })[] = []
      const pending: typeof held = []
      for (const machine of machines) {
        const snapshot = await queryLocks(machine, invocation.args.at(0))
        for (const request of snapshot.held) held.push({ machine: machine.name, ...request })
        for (const request of snapshot.pending) pending.push({ machine: machine.name, ...request })
      }

      // The sort is stable, so each lock's holders precede its waiting requests.
      const rows = [...held, ...pending]
        .sort(
          (a, b) => a.machine.localeCompare(b.machine) || Number(a.name > b.name) - Number(a.name < b.name),
        )
        .map(({ machine, name, mode, member, token, ageMs, limit, value }) => [
          printable(machine),
          printable(name),
          token === null ? 'waiting' : 'held',
          mode,
          printable(member),
          String(token ?? '-'),
          formatDuration(ageMs),
          String(limit ?? '-'),
          value === undefined ? '-' : printable(typeof value === 'string' ? value : JSON.stringify(value)),
        ])

      const header = ['MACHINE', 'LOCK', 'STATE', 'MODE', 'MEMBER', 'TOKEN', 'AGE', 'LIMIT', 'VALUE']
      return {
        json: { held, pending },
        // A single machine needs no MACHINE column.
        lines:
          rows.length === 0
            ? ['No lock is held or requested.']
            : table([header, ...rows].map((row) => row.slice(machines.length === 1 ? 1 : 0))),
      }
    },
  },

  'lock release': {
    args: ['LOCK'],
    options: ['token', 'yes', ...machineOptions],
    summary: 'Take a lock from its holders',
    details:
      'The next request gets the lock with a higher token. A former holder may still be running until its signal is aborted, so only the token protects a resource from it. A request that is granted while you confirm keeps the lock. If nobody holds the lock and --token is omitted, the first waiting request is removed instead, because its process may have died.',
    example: 'lock release import --token 42',
    async run(invocation) {
      const { args, values, confirm } = invocation
      const [name] = args
      if (values.token !== undefined && !/^[1-9]\d*$/.test(values.token))
        throw usageError(`Expected a positive integer in --token, got "${values.token}"`)

      const machine = await findMachine(invocation, 'locks')
      const targets = requestsToRelease(
        await queryLocks(machine, name),
        values.token === undefined ? undefined : Number(values.token),
      )
      const lock = `the lock ${printable(name)}`
      if (targets.length === 0) {
        const condition = values.token === undefined ? '' : ` with the token ${values.token}`
        throw new CommandError(
          'ERR_REFUSED',
          `Nobody holds ${lock}${condition}. See \`quorate-raft lock list\``,
        )
      }

      const members = [...new Set(targets.map(({ member }) => printable(member)))].join(', ')
      // Only a holder has a token.
      const isWaiter = targets[0]?.token === null
      await confirm(
        isWaiter
          ? `Nobody holds ${lock}. The first waiting request, of ${members}, will lose its place.`
          : `${plural(targets.length, 'holder')} on ${members} will lose ${lock}, and may still be running when the next one starts.`,
      )

      const released: LockInfo[] = []
      for (const target of targets) {
        const isReleased = await machine.command<boolean>('forceRelease', name, target.id, target.token)
        if (isReleased) released.push(target)
      }

      const change = isWaiter
        ? `Removed the waiting request of ${members} for ${lock}.`
        : `Took ${lock} from ${plural(released.length, 'holder')}.`
      const cause = isWaiter ? 'the request has stopped waiting' : `${lock} was released`
      return {
        json: { released },
        lines: [released.length > 0 ? change : `Nothing has changed, because ${cause} in the meantime.`],
      }
    },
  },
}

async function queryLocks(machine: RemoteMachine, name: string | undefined): Promise<LockSnapshot> {
  const { held, pending } = await readLocks((after) => machine.query('list', name, after), Date.now)
  return { held: held.map(withJsonValue), pending: pending.map(withJsonValue) }
}

function withJsonValue(request: LockInfo): LockInfo {
  return 'value' in request ? { ...request, value: toJson(request.value) } : request
}
