/** The members of a cluster, as the application sees and configures them. */

import { isNodeId, isObject } from '../../base/validate.ts'
import type { NodeId } from '../../core/types.ts'

/** A member of the cluster. */
export interface Member {
  readonly id: NodeId
  /** The `name` option of the member, or its id as a string if it has none. */
  readonly name: string
  /** The address that the cluster has recorded, if any. */
  readonly address: string | null
  readonly role: 'voter' | 'learner'
}

/** One of the members that bootstrap a cluster, as configured by the `members` or `bootstrap` option. */
export interface InitialMember {
  readonly id: NodeId
  readonly name?: string | undefined
  readonly address: string | null
}

/** Transport addresses by node id. */
export type Addresses = Readonly<Record<number, string>>

export function isMemberName(value: unknown): value is string {
  return typeof value === 'string' && /^[\w.-]{1,128}$/.test(value)
}

export const defaultVoterCount = 3

export function isVoterCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 1
}

/** Replaces an unknown role, which a peer of a later release may send, with `learner`. */
export function withKnownRole<T extends Pick<Member, 'role'>>(member: T): T {
  return member.role === 'voter' ? member : { ...member, role: 'learner' }
}

/** Validates a list of members from a peer. `role` is not checked, because a later release may add roles. */
export function isMemberList(value: unknown): boolean {
  const isValid = (member: unknown): boolean => {
    const { id, name, address } = (member ?? {}) as Record<keyof Member, unknown>
    return isNodeId(id) && isMemberName(name) && (address === null || typeof address === 'string')
  }
  return Array.isArray(value) && value.every(isValid)
}

/** Returns whether `value` is a plain object that maps node ids to strings. */
export function isAddresses(value: unknown): value is Addresses {
  return (
    isObject(value) &&
    !(Symbol.iterator in value) &&
    Object.entries(value).every(([id, address]) => isNodeId(Number(id)) && typeof address === 'string')
  )
}

/** Describes the names that {@link isMemberName} accepts. */
export const validName = '1 to 128 letters, digits, ".", "_" or "-"'
