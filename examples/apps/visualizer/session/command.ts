import type { Action } from '../../../../tools/sim/core/index.ts'

/**
 * Parses the command field, or returns `null` if it is incomplete. In live mode the text reaches a real
 * store, so the key and the value are taken exactly as typed.
 */
export function parseCommand(kind: 'submit' | 'read', text: string): Action | null {
  const [key = '', ...rest] = text.split('=')
  if (key === '') return null
  if (kind === 'read') return { kind, node: 'leader', key }
  return rest.length === 0 ? null : { kind, node: 'leader', key, value: rest.join('=') }
}
