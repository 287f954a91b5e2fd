import { describe, expect, test } from 'vitest'
import { addressesIn } from '../../src/node/membership.ts'

const context = (text: string): Uint8Array => new TextEncoder().encode(text)

describe('the addresses in the context of a membership change', () => {
  test('are those of the members that it names', () => {
    expect(addressesIn(context('{"4":"four:4000","12":"10.0.0.12:7"}'))).toEqual([
      [4, 'four:4000'],
      [12, '10.0.0.12:7'],
    ])
    expect(addressesIn(context('{}'))).toEqual([])
    expect(addressesIn(null)).toEqual([])
  })

  // What a member on another implementation proposes carries what that one likes.
  test.each([
    ['a list', '["one:1","two:2"]'],
    ['a text', '"one"'],
    ['a number', '12'],
    ['nothing', 'null'],
    ['a member of etcd', '{"id":1234,"peerURLs":["http://10.0.0.1:2380"],"name":"infra1"}'],
    ['names that are no ids', '{"0":"a","-1":"b","1.5":"c"}'],
    ['an address that is no text', '{"1":7}'],
    ['no JSON', '{"1":'],
    ['no bytes', ''],
  ])('are none if it is %s of somebody else', (_, text) => {
    expect(addressesIn(context(text))).toEqual([])
  })
})
