/** Validation of actions and recordings from untrusted sources, such as shared links. */

import { rules, switchableRules } from '../env/rules.ts'
import { faultKinds } from '../faults/faults.ts'
import { maxNodes } from '../faults/targets.ts'
import type { Action } from './action.ts'

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function isIntegerIn(value: unknown, min: number, max: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max
}

/** The longest delay: one minute. */
const maxDelay = 60_000_000

type Validator = (action: Readonly<Record<string, unknown>>) => string | null

const validateTarget: Validator = ({ node }) => (isTarget(node) ? null : invalidTarget)
const invalidTarget = `node must be "leader" or an integer from 1 to ${maxNodes}`

const validators: Readonly<Record<Action['kind'], Validator>> = {
  submit: (action) =>
    isText(action['key']) && isText(action['value'])
      ? validateTarget(action)
      : 'key and value must be strings',
  read: (action) => (isText(action['key']) ? validateTarget(action) : 'key must be a string'),
  crash: validateTarget,
  restart: validateTarget,
  pause: validateTarget,
  resume: validateTarget,
  campaign: validateTarget,
  transfer: ({ to }) => (isNode(to) ? null : 'to must be a node id'),
  change: ({ changes, transition }) => {
    if (!['auto', 'implicit', 'explicit'].includes(transition as string))
      return 'transition must be auto, implicit or explicit'
    return Array.isArray(changes) && changes.length <= 2 * maxNodes && changes.every(isChange)
      ? null
      : 'changes must be an array of membership changes'
  },
  partition: ({ nodes }) =>
    Array.isArray(nodes) && nodes.length <= maxNodes && nodes.every(isNode)
      ? null
      : 'nodes must be an array of node ids',
  delay: ({ delay }) => (isIntegerIn(delay, 0, maxDelay) ? null : `delay must be from 0 to ${maxDelay} µs`),
  rule: ({ rule, isEnabled }) => {
    if (!switchableRules.some((name) => name === rule))
      return `rule must be one of ${switchableRules.join(', ')}`
    return typeof isEnabled === 'boolean' ? null : 'isEnabled must be a boolean'
  },
}

/** Returns an error message, or null if `value` is a well-formed {@link Action}. */
export function validateAction(value: unknown): string | null {
  if (!isRecord(value) || typeof value['kind'] !== 'string') return 'an action must have a kind'
  const { kind } = value
  if (!Object.hasOwn(validators, kind)) return `unknown action "${kind.slice(0, 40)}"`
  const error = validators[kind as Action['kind']](value)
  return error === null ? null : `${kind}: ${error}`
}

function isNode(value: unknown): boolean {
  return isIntegerIn(value, 1, maxNodes)
}

function isTarget(value: unknown): boolean {
  return value === 'leader' || isNode(value)
}

function isText(value: unknown): boolean {
  return typeof value === 'string'
}

function isChange(value: unknown): boolean {
  return (
    isRecord(value) &&
    ['AddNode', 'RemoveNode', 'AddLearnerNode'].includes(value['type'] as string) &&
    isNode(value['nodeId'])
  )
}

/** The maximum length of `script` and `excludedFaults`. */
const maxListLength = 10_000

const integerRanges: Readonly<Record<string, readonly [min: number, max: number]>> = {
  seed: [-(2 ** 31), 2 ** 32 - 1],
  voters: [1, 9],
  learners: [0, 8],
  faultPhaseMs: [0, 10_000_000],
  tickMs: [1, 10_000],
  snapshotEvery: [1, 1e9],
  trailingEntries: [0, 1e9],
  clients: [0, 100],
  keys: [1, 1000],
  thinkMs: [1, 1e6],
  timeoutMs: [1, 1e6],
  padding: [0, 1e6],
  minDelayMs: [0, 10_000],
  meanDelayMs: [0, 10_000],
  linkCapacity: [1, 1e6],
  syncMs: [0, 10_000],
  maxPendingWrites: [1, 1000],
}

/**
 * Returns an error message, or null if `value` is a well-formed {@link Recording}. The Raft options are
 * validated later, when the nodes start.
 */
export function validateRecording(value: unknown): string | null {
  if (!isRecord(value)) return 'a recording must be an object'
  const { config, excludedFaults, script, checkRecovery } = value
  if (!isRecord(config)) return 'config is missing'
  for (const [name, [min, max]] of Object.entries(integerRanges))
    if (!isIntegerIn(config[name], min, max)) return `config.${name} must be an integer from ${min} to ${max}`
  for (const name of ['fifo', 'durableMachine', 'contactLeaderless'])
    if (typeof config[name] !== 'boolean') return `config.${name} must be a boolean`
  if ((config['voters'] as number) + (config['learners'] as number) > maxNodes)
    return `a cluster can have at most ${maxNodes} nodes`
  const nestedError = validateNestedConfig(config)
  if (nestedError !== null) return nestedError
  if (typeof checkRecovery !== 'boolean') return 'checkRecovery must be a boolean'
  if (!isBoundedArray(excludedFaults) || !excludedFaults.every((name) => typeof name === 'string'))
    return `excludedFaults must be an array of at most ${maxListLength} names`
  if (!isBoundedArray(script)) return `script must be an array of at most ${maxListLength} actions`
  for (const scheduled of script) {
    if (!isRecord(scheduled) || !isIntegerIn(scheduled['at'], 0, 1e13))
      return 'a scripted action must have a valid time'
    const error = validateAction(scheduled['action'])
    if (error !== null) return error
  }
  return null
}

function validateNestedConfig({
  raft,
  faults,
  priorities,
  recovery,
  disabledRules,
}: Readonly<Record<string, unknown>>): string | null {
  if (!isRecord(raft)) return 'config.raft is missing'
  if (!Array.isArray(disabledRules) || !disabledRules.every((name) => rules.some((rule) => rule === name)))
    return `config.disabledRules may contain only ${rules.join(', ')}`
  if (!isRecord(faults)) return 'config.faults is missing'
  for (const kind of faultKinds)
    if (!isIntegerIn(faults[kind], 0, 1e9)) return `config.faults.${kind} must be an integer from 0 to 1e9`
  if (
    !Array.isArray(priorities) ||
    priorities.length > maxNodes ||
    !priorities.every((p) => isIntegerIn(p, 0, 1e9))
  )
    return 'config.priorities must be an array of non-negative integers, at most one per node'
  if (
    !isRecord(recovery) ||
    typeof recovery['bareQuorum'] !== 'boolean' ||
    typeof recovery['toOneVoter'] !== 'boolean' ||
    !isIntegerIn(recovery['partialConfChanges'], 0, 100)
  )
    return 'config.recovery is invalid'
  return null
}

function isBoundedArray(value: unknown): value is readonly unknown[] {
  return Array.isArray(value) && value.length <= maxListLength
}
