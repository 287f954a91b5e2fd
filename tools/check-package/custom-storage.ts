import assert from 'node:assert/strict'
import { freePorts } from '../support/ports.ts'

/** Starts a member of a copy of examples/custom-storage, and stops it once it is ready. */
export async function checkCustomStorage(sh: (line: string) => Promise<string>): Promise<void> {
  // The default ports of the example may be in use.
  const [port] = await freePorts(1)
  const command = `npx quorate-raft health --endpoints 127.0.0.1:${port}`
  const output = await sh(`
    MEMBERS='{"a":"127.0.0.1:${port}"}' node custom-storage/main.ts & trap "kill $!" EXIT
    for i in $(seq 30); do ${command} && break; sleep 1; done`)
  assert.match(output, /a is ready/)
}
