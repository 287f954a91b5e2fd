/** The commands for the jobs of a `scheduler`. A slot is a time at which a job is due. */

import { escapeControls } from '../common/diagnostics/text.ts'
import { type JobInfo, listAllJobs } from '../machines/built-in/jobs/info.ts'
import type { Command, Commands } from './command.ts'
import { CommandError } from './errors.ts'
import { findMachine, findMachines, machineOptions, type RemoteMachine } from './remote-machine.ts'
import { formatTime, printable, style, table, wrapQuoting } from './terminal.ts'

export const jobCommands: Commands = {
  'job list': {
    args: [],
    options: machineOptions,
    summary: 'List the jobs with their schedules and states',
    details:
      'NEXT is the next slot, in UTC. DONE and FAILED count slots. Whether a job is overdue is judged by the clock of this host.',
    example: 'job list',
    async run(invocation) {
      const machines = await findMachines(invocation, 'scheduler')
      const jobs = (await Promise.all(machines.map(jobsOf))).flat()
      const rows = jobs.map((job) => [
        printable(job.machine),
        printable(job.name),
        escapeControls(job.schedule),
        stateOf(job),
        formatSlot(job.nextSlot),
        String(job.completed),
        String(job.failed),
      ])
      const header = ['MACHINE', 'NAME', 'SCHEDULE', 'STATE', 'NEXT', 'DONE', 'FAILED']
      // A single machine needs no MACHINE column.
      const lines = table([header, ...rows].map((row) => row.slice(machines.length === 1 ? 1 : 0)))
      return { json: jobs, lines: jobs.length === 0 ? ['There are no jobs.'] : lines }
    },
  },

  'job show': {
    args: ['NAME'],
    options: machineOptions,
    summary: 'Show the current run of a job, and its history',
    details: 'Each line of the history stands for the slots from FROM to TO, in UTC.',
    example: 'job show report',
    async run(invocation) {
      const [name] = invocation.args
      const job = (await jobsOf(await findMachine(invocation, 'scheduler'))).find((one) => one.name === name)
      if (job === undefined) throw new CommandError('ERR_REFUSED', `No job is named ${JSON.stringify(name)}`)
      const { current, history } = job
      const lines = [
        `${printable(name)}: ${stateOf(job)}`,
        `Schedule: ${escapeControls(job.schedule)}`,
        `Next slot: ${formatSlot(job.nextSlot)}`,
      ]
      if (current !== null) {
        const attempt = `attempt ${current.attempts} ${current.member === null ? 'has ended' : `is running on ${current.member}`}`
        lines.push(`Current slot: ${formatTime(current.slot)}, ${attempt}`)
        if (current.error !== null) lines.push(...wrapQuoting(`Last error: ${current.error}`))
      }
      const rows = history.map(({ from, to, outcome, reason }) => [
        formatTime(from),
        formatTime(to),
        reason === null ? outcome : `${outcome}: ${escapeControls(reason.replaceAll(/\s+/g, ' '))}`,
      ])
      if (rows.length > 0) lines.push('', ...table([['FROM', 'TO', 'OUTCOME'], ...rows]))
      return { json: job, lines }
    },
  },

  'job pause': changeCommand('pause', 'paused', {
    summary: 'Stop starting runs of a job',
    details:
      'A running attempt continues, and a triggered run that has not started is cancelled. The job stays paused across restarts.',
  }),

  'job resume': changeCommand('resume', 'resumed', {
    summary: 'Continue a paused job',
    details:
      "Due slots that have not started are recorded as skipped. A job with `missed: 'all'` runs them instead.",
  }),

  'job trigger': changeCommand('trigger', 'triggered', {
    summary: 'Request an extra run of a job',
    details:
      'The run starts after the current slot and before other due slots, also if the job is paused. `job show` reports its outcome.',
  }),

  'job remove': changeCommand('remove', 'removed', {
    summary: 'Delete a job, its history and its due slots',
    details: 'A member or client that still has the job in its code creates it anew at its next start.',
    warning: 'will be deleted with its history and its due slots, and a running attempt will be aborted',
  }),
}

/** Returns a command that calls the scheduler's `method`. With a `warning`, it asks for confirmation. */
function changeCommand(
  method: string,
  participle: string,
  { warning, ...help }: Pick<Command, 'summary' | 'details'> & { readonly warning?: string },
): Command {
  return {
    ...help,
    args: ['NAME'],
    options: warning === undefined ? machineOptions : ['yes', ...machineOptions],
    example: `job ${method} report`,
    async run(invocation) {
      const [name] = invocation.args
      const machine = await findMachine(invocation, 'scheduler')
      const job = `The job ${printable(name)}`
      if (warning !== undefined) await invocation.confirm(`${job} ${warning}.`)
      await machine.command(method, name)
      return { json: { [participle]: name }, lines: [`${job} has been ${participle}.`] }
    },
  }
}

async function jobsOf(machine: RemoteMachine): Promise<(JobInfo & { machine: string })[]> {
  const jobs = await listAllJobs((after) => machine.query('list', Date.now(), after))
  return jobs.map((job) => Object.assign(job, { machine: machine.name }))
}

function stateOf({ isPaused, problem, current }: JobInfo): string {
  if (isPaused) return style('yellow', 'paused')
  if (problem !== null) return style('red', problem)
  if (current === null) return 'idle'
  return current.member === null ? style('yellow', 'retrying') : 'running'
}

function formatSlot(slot: number | null): string {
  return slot === null ? '-' : formatTime(slot)
}
