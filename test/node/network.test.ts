import { expect, test } from 'vitest'
import { resolveAddresses } from '../../src/node/network.ts'
import { secret } from './nodes.ts'

test.each([
  ['a.internal', { secret }, /^::$/],
  ['a.internal', { insecure: true }, /^a\.internal$/],
  ['a.internal', { secret, listen: 'a.internal:7100' }, /^a\.internal$/],
  ['10.0.0.1', { secret }, /^10\.0\.0\.1$/],
  ['localhost', { secret }, /^localhost$/],
])('a member at %s with %j listens on %s', async (host, options, expected) => {
  const { listen, advertise } = await resolveAddresses(
    'a',
    { members: { a: `${host}:7100` }, ...options },
    null,
  )
  expect(listen.host).toMatch(expected)
  expect(advertise).toEqual({ host, port: 7100 })
})

test('without DNS, a member derives its address from its recorded peers, and does not guess', async () => {
  const options = { secret, listen: '0.0.0.0:7100', join: ['service.invalid:7100'] }
  expect((await resolveAddresses('a', options, ['127.0.0.1:7101'])).advertise?.host).toBe('127.0.0.1')
  await expect(resolveAddresses('a', options, [])).rejects.toMatchObject({ option: 'advertise' })
})
