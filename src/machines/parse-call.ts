import { parseBorrowing } from '../common/encoding/codecs.ts'
import type { Encoded } from '../common/encoding/encoded.ts'
import type { Instance } from './replica/instance.ts'

/**
 * Decodes a call, which has the form `[machine, method, ...args]`. Long byte arrays in the arguments are
 * views of `encoded` instead of copies if the machine promises not to change or expose them (`borrowsBytes`).
 * @throws if the input is invalid
 */
export function parseCall(encoded: Encoded, instances: ReadonlyMap<string, Instance>): unknown {
  return parseBorrowing(
    encoded,
    (call) => Array.isArray(call) && instances.get(call[0] as string)?.machine.borrowsBytes === true,
  )
}
