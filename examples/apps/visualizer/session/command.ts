import type { Action, Target } from '../../../../tools/sim/core/index.ts'
import { maxKeyBytes } from '../../kv/api.ts'

/** The key ends at the first `=`, unless it is a JSON string, as in `"a=b"=1`. */
const commandPattern = /^(?<key>\s*"(?:[^"\\]|\\.)*"\s*|[^=]*)(?:=(?<value>.*))?$/s

/**
 * Parses the command field, or returns `null` if it is incomplete. In live mode the text reaches a real
 * store, so the value and a key without quotes are taken exactly as typed.
 */
export function parseCommand(kind: 'submit' | 'read', text: string, node: Target = 'leader'): Action | null {
  const { key: typedKey = '', value } = commandPattern.exec(text)?.groups ?? {}
  const key = unquote(typedKey)
  if (key === '') return null
  if (kind === 'read') return { kind, node, key }
  return value === undefined ? null : { kind, node, key, value }
}

/**
 * Returns the longer keys that a command could be meant for, shortest first. For `a=b=c=1`, which writes `a`,
 * they are `a=b` and `a=b=c`.
 */
export function longerKeysOf(text: string): string[] {
  const { key = '' } = commandPattern.exec(text)?.groups ?? {}
  if (unquote(key) !== key) return []
  const [, ...laterSigns] = text.slice(0, maxKeyBytes + 1).matchAll(/=/g)
  return laterSigns.map(({ index }) => text.slice(0, index))
}

/** Removes the spaces around the key and the value, so that `x = 5` means `x=5`. */
export function trimCommand(text: string): string {
  const { key = '', value } = commandPattern.exec(text)?.groups ?? {}
  return value === undefined ? key.trim() : `${key.trim()}=${value.trim()}`
}

function unquote(key: string): string {
  try {
    const parsed: unknown = JSON.parse(key)
    return typeof parsed === 'string' ? parsed : key
  } catch {
    return key
  }
}
