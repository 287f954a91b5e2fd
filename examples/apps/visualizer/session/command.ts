import type { Action, Target } from '../../../../tools/sim/core/index.ts'

/**
 * Parses the command field, or returns `null` if it is incomplete. In live mode the text reaches a real
 * store, so the key and the value are taken exactly as typed.
 */
export function parseCommand(kind: 'submit' | 'read', text: string, node: Target = 'leader'): Action | null {
  const [key = '', ...rest] = text.split('=')
  if (key === '') return null
  if (kind === 'read') return { kind, node, key }
  return rest.length === 0 ? null : { kind, node, key, value: rest.join('=') }
}

/** Removes the spaces around the key and the value, so that `x = 5` means `x=5`. */
export function trimCommand(text: string): string {
  const [key = '', ...rest] = text.split('=')
  return rest.length === 0 ? key.trim() : `${key.trim()}=${rest.join('=').trim()}`
}
