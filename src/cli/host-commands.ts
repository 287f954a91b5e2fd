/** The commands for the groups of a running cluster of hosts. */

import { readBackup, saveBackup } from './backup-file.ts'
import { type Commands, connectionOptions } from './command.ts'
import { connect, findMember, firstEndpoint, reach, reachReplica } from './connect.ts'
import { CommandError } from './errors.ts'
import { plural, table, wrap } from './terminal.ts'

export const hostCommands: Commands = {
  'group list': {
    args: [],
    options: connectionOptions,
    summary: 'List the groups, their hosts and their problems',
    details: 'It does not resume quiesced groups.',
    example: 'group list',
    async run(invocation) {
      const { client, views } = await connect(invocation)
      const problems = new Map<string, Set<string>>()
      for (const view of views)
        for (const { name, stale, underReplicated, missing } of view.groups?.degraded ?? []) {
          const found = problems.get(name) ?? new Set()
          problems.set(name, found)
          if (underReplicated === null || stale === 'failed') found.add(`${stale} on ${view.name}`)
          else if (missing.length === 0) found.add(underReplicated)
          else if (underReplicated === 'waiting') found.add(`waiting for ${missing.join(',')}`)
          else found.add(`${underReplicated}, missing ${missing.join(',')}`)
        }
      const groups = (await client.call(views[0].endpoint, { type: 'listGroups' })).map((group) =>
        Object.assign(group, { problems: [...(problems.get(group.name) ?? [])] }),
      )
      const rows = groups.map(({ name, hosts, target, replicaCount, isMoving, problems: found }) => [
        name,
        hosts.join(','),
        String(replicaCount),
        found.join('; ') || (isMoving ? `moving to ${target.join(',')}` : 'ok'),
      ])
      return { json: groups, lines: table([['GROUP', 'HOSTS', 'WANTED', 'STATE'], ...rows]) }
    },
  },

  'group move': {
    args: ['GROUP'],
    options: ['from', 'to', ...connectionOptions],
    requiredOptions: ['from', 'to'],
    summary: 'Move a replica to another host',
    details:
      'The group stays available. Once the move has begun, it continues even if the command is interrupted.',
    example: 'group move tenant-42 --from app-0 --to app-3',
    async run(invocation) {
      const [group] = invocation.args
      const { from = '', to = '' } = invocation.values
      const { client, views } = await connect(invocation)
      if (!findMember(views[0], to).isAlive)
        throw new CommandError('ERR_REFUSED', `Cannot move ${group} to ${to}, which is down`)
      const moved = await invocation.terminal.showProgress('Moving', () =>
        client.call(views[0].endpoint, { type: 'moveReplica', group, from, to }),
      )
      return { json: moved, lines: wrap(`${group} is on ${moved.hosts.join(', ')}.`) }
    },
  },

  'group backup': {
    args: ['GROUP', 'FILE'],
    options: ['local', 'yes', ...connectionOptions],
    summary: 'Save a consistent backup of one group, and verify it',
    details: 'It works like `backup`. See also `group restore`.',
    example: 'group backup tenant-42 tenant-42.backup',
    async run(invocation) {
      const [group, file] = invocation.args
      const isLocal = invocation.values.local === true
      const { client, views } = await connect(invocation)
      const endpoint = isLocal ? firstEndpoint(client) : await reachReplica(client, views, group)
      return saveBackup(file, client.stream(endpoint, { type: 'backup', isLocal, group }), invocation)
    },
  },

  'group restore': {
    args: ['GROUP', 'FILE'],
    options: connectionOptions,
    summary: 'Create a group from a backup',
    details:
      'To replace a group, run `group delete` first. The group gets three replicas, or grows to three when hosts join. The command waits until its hosts have the state.',
    example: 'group restore tenant-42 tenant-42.backup',
    async run(invocation) {
      const [group, file] = invocation.args
      const { client, views } = await connect(invocation)
      const info = await readBackup(file, 'Restoring', invocation.terminal, (backup) =>
        client.call(views[0].endpoint, { type: 'restoreGroup', group }, backup),
      )
      return { json: info, lines: wrap(`Restored ${group} on ${info.hosts.join(', ')}.`) }
    },
  },

  'group delete': {
    args: ['GROUP'],
    options: ['yes', ...connectionOptions],
    summary: 'Delete a group and its data',
    details: 'It also works for a group that has lost its quorum.',
    example: 'group delete tenant-42',
    async run(invocation) {
      const [group] = invocation.args
      const { client, views } = await connect(invocation)
      await invocation.terminal.confirm(`All data of ${group} will be lost.`, invocation.values.yes === true)
      await client.call(views[0].endpoint, { type: 'deleteGroup', group })
      return { json: { deleted: group }, lines: wrap(`Deleted ${group}.`) }
    },
  },

  drain: {
    args: ['HOST'],
    options: connectionOptions,
    summary: "Transfer a host's leaderships to the others",
    details:
      'The host keeps serving requests, and accepts no transfer until a restart or `undrain`. Exits with 1 if it still leads a group.',
    example: 'drain app-0',
    async run(invocation) {
      const [host] = invocation.args
      const { client, views } = await connect(invocation)
      findMember(views[0], host)
      const stillLeads = await invocation.terminal.showProgress('Draining', () =>
        client.call(reach(views, [host]), { type: 'drain' }),
      )
      const text =
        stillLeads.length === 0
          ? `${host} leads no group.`
          : `${host} still leads ${plural(stillLeads.length, 'group')}, whose other replicas are down, behind or on drained hosts: ${stillLeads.join(', ')}.`
      return { json: { stillLeads }, lines: wrap(text), isFailure: stillLeads.length > 0 }
    },
  },

  balance: {
    args: [],
    options: connectionOptions,
    summary: 'Spread the leaderships evenly over the hosts',
    details: 'It moves no replicas, and gives a draining host no leaderships.',
    example: 'balance',
    async run(invocation) {
      const { client, views } = await connect(invocation)
      const leads = await invocation.terminal.showProgress('Balancing', () =>
        client.call(views[0].endpoint, { type: 'balance' }),
      )
      const rows = Object.entries(leads).map(([host, count]) => [host, String(count)])
      return { json: leads, lines: table([['HOST', 'LEADS'], ...rows]) }
    },
  },
}
