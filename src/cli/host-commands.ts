/** The commands for the groups of a running cluster of hosts. */

import { saveBackup } from './backup-file.ts'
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
          else if (underReplicated === 'waiting') found.add(`waiting for ${missing.join(',')}`)
          else found.add(`${underReplicated}, missing ${missing.join(',')}`)
        }
      const groups = (await client.call(views[0].endpoint, { type: 'listGroups' })).map((group) =>
        Object.assign(group, { problems: [...(problems.get(group.name) ?? [])] }),
      )
      const rows = groups.map(({ name, hosts, target, isMoving, problems: found }) => [
        name,
        hosts.join(','),
        found.join('; ') || (isMoving ? `moving to ${target.join(',')}` : 'ok'),
      ])
      return { json: groups, lines: table([['GROUP', 'HOSTS', 'STATE'], ...rows]) }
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
    details: 'It works like `backup`. To restore the group, pass the file to `host.createGroup`.',
    example: 'group backup tenant-42 tenant-42.backup',
    async run(invocation) {
      const [group, file] = invocation.args
      const isLocal = invocation.values.local === true
      const { client, views } = await connect(invocation)
      const endpoint = isLocal ? firstEndpoint(client) : await reachReplica(client, views, group)
      return saveBackup(file, client.stream(endpoint, { type: 'backup', isLocal, group }), invocation)
    },
  },

  drain: {
    args: ['HOST'],
    options: connectionOptions,
    summary: "Transfer a host's leaderships to the others",
    details:
      'The host keeps serving requests, and accepts no transfer until it is restarted. Exits with 1 if it still leads a group.',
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
