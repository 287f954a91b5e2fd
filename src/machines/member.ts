/** The node that machines run on, as their clients and watchers see it. */

import type { NodeEnvironment } from '../node/raft-node.ts'
import type { MachineHandle } from './call.ts'
import type { ClientContext } from './client.ts'
import type { TimeSlice } from './time-slice.ts'
import type { WatchSource } from './watchers.ts'

export function createMember(
  node: MachineHandle,
  { config, lifecycle, stopHooks }: NodeEnvironment,
  slice: TimeSlice,
): { readonly context: ClientContext; readonly source: WatchSource } {
  const { clock, random, log } = config
  // An AbortSignal would warn about a leak from the eleventh listener on.
  const listeners = new Set<{ readonly listener: (error: Error) => void }>()
  const notify = (): void => {
    try {
      lifecycle.assertServing()
    } catch (error) {
      for (const entry of listeners) if (listeners.delete(entry)) entry.listener(error as Error)
    }
  }
  // The listeners may call the node, which is in the middle of a transition.
  const notifySoon = (): void => void Promise.resolve().then(notify)
  lifecycle.stopping.addEventListener('abort', notifySoon)
  lifecycle.onStopped(notifySoon)
  lifecycle.onRemoved(notifySoon)
  lifecycle.onShutOut(notifySoon)

  const onStop: ClientContext['onStop'] = (listener) => {
    const entry = { listener }
    listeners.add(entry)
    if (!lifecycle.isServing) notifySoon()
    return () => void listeners.delete(entry)
  }
  const beforeStop: ClientContext['beforeStop'] = (listener) => stopHooks.add(() => listener())
  return {
    context: {
      clock,
      random,
      log,
      time: () => node.time(),
      onStop,
      beforeStop,
      isStopping: () => stopHooks.isStopping,
      runTask: (task) => stopHooks.runTask(task),
    },
    source: {
      slice,
      barrier: (options) => node.barrier(options),
      onEnd: (listener) =>
        onStop((error) =>
          listener(lifecycle.isRunning || lifecycle.failure !== null ? error : lifecycle.interruption),
        ),
    },
  }
}
