/** All commands, in the order in which `help` lists them. */

import type { Command } from '../command.ts'
import { read, submit } from './client.ts'
import { events, quit, status, tick } from './general.ts'
import { createHelp } from './help.ts'
import { delay, heal, partition } from './network.ts'
import { add, kill, remove, restart, transfer } from './nodes.ts'

const all: Command[] = [
  submit,
  read,
  status,
  kill,
  restart,
  partition,
  heal,
  delay,
  add,
  remove,
  transfer,
  events,
  tick,
]
all.push(createHelp(all), quit)

export const commands: readonly Command[] = all
