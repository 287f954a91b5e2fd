/** Reads the options that say who a node is, and how it bootstraps or finds its cluster. */

import { OptionsError } from '../../base/errors.ts'
import { assertInteger, assertKnownOptions, assertMethods, assertNodeId } from '../../base/validate.ts'
import { emptyConfState } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import { validateConfState } from '../../core/validate.ts'
import type { MinimalClusterTransport } from '../../transport/cluster-transport.ts'
import { readAddressLists } from './address-lists.ts'
import { type InitialMember, isAddresses, isMemberName, validName } from './members.ts'
import type { AnyOptions } from './options.ts'

/** A node's identity, and its initial members or the addresses through which it finds its cluster. */
export interface Placement {
  /** Exactly one of `id` and `name` is `null`. */
  readonly id: NodeId | null
  readonly name: string | null
  /** The addresses at which the node looks for its cluster: those in `join` and `members`, except its own. */
  readonly seeds: readonly string[]
  /** The addresses in `join` and `members`, including this node's. */
  readonly listedAddresses: readonly string[]
  /** Whether the node has a name, and would create a cluster of one on an empty storage. */
  readonly isStandalone: boolean
  /** The `bootstrap` or `members` option, sorted by id. */
  readonly initialMembers: readonly InitialMember[] | null
}

/** @throws OptionsError if an option is invalid */
export function resolvePlacement(name: string | null, input: AnyOptions): Placement {
  return name === null ? placementWithId(input) : placementWithName(name, input)
}

/**
 * With an `id`, the application manages the membership. Only named nodes have the autopilot, the leader's
 * policy that promotes and demotes members to keep `voterCount` voters.
 */
function placementWithId(input: AnyOptions): Placement {
  const { id, bootstrap, transport } = input
  if (id === undefined) throw new OptionsError('name', 'a string', undefined, 'Pass `name` or `id`')
  assertNodeId(id)
  for (const option of ['members', 'join', 'role', 'voterCount'] as const)
    if (input[option] !== undefined) throw new OptionsError(option, 'omitted without `name`', input[option])
  if (input.autopilot !== undefined && input.autopilot !== false)
    throw new OptionsError('autopilot', 'omitted without `name`', input.autopilot)
  return {
    id,
    name: null,
    seeds: [],
    listedAddresses: [],
    isStandalone: false,
    initialMembers: bootstrap === undefined ? null : resolveBootstrap(bootstrap, id, transport),
  }
}

function placementWithName(name: string, input: AnyOptions): Placement {
  const { role = 'voter', transport } = input
  if (!isMemberName(name)) throw new OptionsError('name', validName, name)
  for (const option of ['id', 'bootstrap'] as const)
    if (input[option] !== undefined) throw new OptionsError(option, 'omitted with `name`', input[option])
  if (!['voter', 'learner'].includes(role)) throw new OptionsError('role', '"voter" or "learner"', role)

  const { members, join } = readAddressLists(input)
  // An empty list may come from a missing environment variable or DNS record.
  for (const option of ['members', 'join'] as const) {
    const list = input[option]
    if (list !== undefined && Object.keys(list).length === 0)
      throw new OptionsError(option, 'omitted or not empty', list, 'List the addresses of the members')
  }
  if (input.voterCount !== undefined) {
    assertInteger('voterCount', input.voterCount, 1)
    if (input.autopilot === false)
      throw new OptionsError('voterCount', 'omitted with `autopilot: false`', input.voterCount)
  }

  const addresses = new Set([...join, ...Object.values(members)])
  // The id 1 is a placeholder, because the id of the node at a `join` address is not known yet.
  for (const address of addresses) transport.validateAddress?.(1, address)
  const seeds = [...addresses].filter((address) => address !== members[name])
  if (seeds.length > 0) assertMethods('transport', transport, ['discover', 'setPeer'])

  const initialMembers = listInitialMembers(name, members, join)
  if (role === 'learner' && initialMembers?.some((initial) => initial.name === name) === true) {
    const fix = 'Omit the node from `members`, and pass `join`'
    throw new OptionsError('role', '"voter" for an initial member', role, fix)
  }

  const isStandalone = join.length === 0 && Object.keys(members).every((member) => member === name)
  return { id: null, name, initialMembers, seeds, listedAddresses: [...addresses], isStandalone }
}

/** Returns the members with which a named node would create a cluster, or `null` if it can only join one. */
function listInitialMembers(
  self: string,
  members: Record<string, string>,
  join: string[],
): InitialMember[] | null {
  // The names are sorted so that all initial members assign the same ids.
  const names = Object.keys(members).sort()
  // `join` shows that a cluster exists, so the node must not create one alone while that cluster is down.
  if (join.length > 0 && names.every((name) => name === self)) return null
  if (names.length === 0) return [{ id: 1, name: self, address: null }]
  return names.map((name, i) => ({ id: i + 1, name, address: members[name] as string }))
}

function resolveBootstrap(
  bootstrap: NonNullable<AnyOptions['bootstrap']>,
  id: NodeId,
  transport: MinimalClusterTransport,
): readonly InitialMember[] {
  assertKnownOptions('bootstrap', bootstrap, ['voters', 'addresses'])
  const { voters, addresses = {} } = bootstrap
  if (validateConfState({ ...emptyConfState, voters }) !== null || !voters.includes(id))
    throw new OptionsError('bootstrap.voters', `distinct node ids that include ${id}`, voters)
  if (!isAddresses(addresses))
    throw new OptionsError('bootstrap.addresses', 'an object that maps node ids to strings', addresses)
  for (const [voter, address] of Object.entries(addresses))
    transport.validateAddress?.(Number(voter), address)
  return voters.toSorted((a, b) => a - b).map((voter) => ({ id: voter, address: addresses[voter] ?? null }))
}
