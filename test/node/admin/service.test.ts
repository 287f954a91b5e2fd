import { expect, test } from 'vitest'
import { AdminService } from '../../../src/node/admin/service.ts'
import type { AdminCall } from '../../../src/transport/tcp/admin-call.ts'

test('a member that has not started refuses a request with the reason `starting`', async () => {
  const { handler } = new AdminService('a', true, { member: null, node: null }, { warnings: [] }, () => true)
  const call = { request: Buffer.from('{"type":"status"}'), caller: 'test' } as Partial<AdminCall>
  const response = await handler!.serve(call as AdminCall)
  expect(JSON.parse(Buffer.from(response).toString())).toMatchObject({
    error: { code: 'ERR_REFUSED', reason: 'starting' },
  })
})
