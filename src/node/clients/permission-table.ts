/** The `permissions` option. permissions.ts enforces it. */

import { OptionsError, redacted } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import { isPlainObject } from '../../common/encoding/plain-data.ts'

/**
 * The access of each client to each machine, as in `{ gateway: { flags: 'read', limits: 'write' } }`. `read`
 * allows the queries and watchers of a machine, and `write` also its commands. The key `'*'` stands for the
 * machines that a client's entry does not name. A command with a `fence` needs `read` on the machine that
 * granted the fence, because its outcome shows who holds the lock.
 *
 * Any other call fails with `ERR_PERMISSION_DENIED`, and the member logs it. A lock, an election, and a map's
 * `register` and `follow` reject with that error. A job logs it, and keeps trying.
 *
 * To test a table, pass it to `startTestCluster`, and call `cluster.connect({ name: 'gateway' })`.
 */
export type ClientPermissions = Readonly<Record<string, Readonly<Record<string, 'read' | 'write'>>>>

export type Access = ClientPermissions[string][string]

export class PermissionTable {
  /**
   * The access by client and machine, sorted by name. Unlike an object, a map has no inherited keys such as
   * `constructor`.
   */
  readonly #clients = new Map<string, ReadonlyMap<string, Access>>()

  /**
   * @param machines - the names of the member's machines
   * @throws OptionsError if the option is invalid
   */
  constructor(option: unknown, machines: readonly string[]) {
    for (const [client, entry] of entriesOf('permissions', option)) {
      // A client owns the idempotency keys that start with `NAME:` (permissions.ts), so the client `a` would
      // also own those of a client `a:b`.
      if (client.includes(':')) {
        const fix =
          'Use only the NAME of the URI quorate-client://CLUSTER/NAME, and choose one without a colon'
        throw new OptionsError('permissions', 'keyed by client names without a colon', client, fix)
      }
      const grants = entriesOf(`permissions.${client}`, entry)
      for (const [machine, access] of grants) {
        if (machine !== '*' && !machines.includes(machine)) {
          const fix = `The machines of this member are ${machines.join(', ') || 'none'}`
          const expected = 'keyed by the names of machines or "*"'
          throw new OptionsError(`permissions.${client}`, expected, machine, fix)
        }
        if (access !== 'read' && access !== 'write')
          throw new OptionsError(`permissions.${client}.${machine}`, '"read" or "write"', access)
      }
      this.#clients.set(client, new Map(grants as [string, Access][]))
    }
  }

  lists(client: string): boolean {
    return this.#clients.has(client)
  }

  allows(client: string, machine: string, access: Access): boolean {
    const grants = this.#clients.get(client)
    const granted = grants?.get(machine) ?? grants?.get('*')
    return granted === 'write' || granted === access
  }

  /**
   * Returns whether the client may write to every machine. Its entry must include `'*'`, because during a
   * rollout other members have machines that this member does not know.
   */
  allowsAllWrites(client: string): boolean {
    const grants = this.#clients.get(client)
    return grants?.has('*') === true && grants.values().every((access) => access === 'write')
  }

  /** Options that differ only in their order give the same JSON. */
  toJSON(): ClientPermissions {
    return Object.fromEntries(
      Array.from(this.#clients, ([name, grants]) => [name, Object.fromEntries(grants)]),
    )
  }
}

/**
 * Returns the entries of a plain object, sorted by key. Other objects are refused, because an inherited entry
 * would be ignored, and its machine would get the access of `'*'`.
 */
function entriesOf(option: string, value: unknown): [string, unknown][] {
  if (!isObject(value) || !isPlainObject(value)) {
    const fix = "Use a form like `permissions: { gateway: { flags: 'read' } }`"
    throw new OptionsError(option, 'a plain object', isObject(value) ? redacted : value, fix)
  }
  return Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
}
