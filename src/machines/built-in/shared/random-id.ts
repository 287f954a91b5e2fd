import type { ClientContext } from '../../api/client.ts'

/**
 * Returns 78 random bits, as three groups of digits and letters that each end with a dot. Because of the
 * dots, no id is a prefix of another.
 */
export function randomId({ random }: ClientContext): string {
  return Array.from({ length: 3 }, () => `${Math.floor(random() * 2 ** 26).toString(36)}.`).join('')
}
