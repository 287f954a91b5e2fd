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

export interface Placement {
  /** Exactly one of `id` and `name` is `null`. */
  readonly id: NodeId | null
  readonly name: string | null
  /** The addresses in `join` and `members`, except this node's. */
  readonly seeds: readonly string[]
  /** The addresses in `join` and `members`, including this node's. */
  readonly listedAddresses: readonly string[]
  /** Whether the node has a name, and would create a cluster of one on an empty storage. */
  readonly isStandalone: boolean
  /** The `bootstrap` or `members` option, sorted by id. */
  readonly initialMembers: readonly InitialMember[] | null
}

/** @throws OptionsError */
export function resolvePlacement(name: string | null, input: AnyOptions): Placement {
  return name === null ? resolveId(input) : resolveName(name, input)
}

function resolveId(input: AnyOptions): Placement {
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
    initialMembers: bootstrap === undefined ? null : resolveInitialMembers(bootstrap, id, transport),
  }
}

function resolveName(name: string, input: AnyOptions): Placement {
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

  const listsOnlySelf = Object.keys(members).every((member) => member === name)
  // `join` shows that a cluster exists, so the node must not create one alone while that cluster is down.
  const initialNames = listsOnlySelf && join.length > 0 ? [] : Object.keys(members)
  const initialMembers: InitialMember[] = initialNames
    .sort()
    .map((member, i) => ({ id: i + 1, name: member, address: members[member] as string }))
  const addresses = new Set([...join, ...Object.values(members)])
  // The id 1 is a placeholder, because the id of the node at a `join` address is not known yet.
  for (const address of addresses) transport.validateAddress?.(1, address)
  if (addresses.size === 0) initialMembers.push({ id: 1, name, address: null })
  const seeds = [...addresses].filter((address) => address !== members[name])
  if (seeds.length > 0) assertMethods('transport', transport, ['discover', 'setPeer'])

  if (role === 'learner' && initialMembers.some((initial) => initial.name === name)) {
    const fix = 'Omit the node from `members`, and pass `join`'
    throw new OptionsError('role', '"voter" for an initial member', role, fix)
  }

  return {
    id: null,
    name,
    initialMembers: initialMembers.length > 0 ? initialMembers : null,
    seeds,
    listedAddresses: [...addresses],
    isStandalone: listsOnlySelf && join.length === 0,
  }
}

function resolveInitialMembers(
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
