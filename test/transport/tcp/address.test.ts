import { describe, expect, test } from 'vitest'
import { AddressBook, parseAddress } from '../../../src/transport/tcp/address.ts'

test.each([
  ['node-1:7000', { host: 'node-1', port: 7000 }],
  ['10.0.0.1:1', { host: '10.0.0.1', port: 1 }],
  ['[::1]:7000', { host: '::1', port: 7000 }],
  ['[fe80::1%eth0]:80', { host: 'fe80::1%eth0', port: 80 }],
])('%s is an address', (text, address) => {
  expect(parseAddress(text)).toEqual(address)
})

test.each(['', 'host', 'host:', 'host:port', 'host:7000x', 'host:-1', 'host:1e3'])('"%s" is none', (text) => {
  expect(parseAddress(text).port).toBeNaN()
})

describe('a peer that the group has told of', () => {
  const at = (port: number) => ({ host: '10.0.0.1', port })

  test('is looked for there first, then where the user says, then where it has said itself', () => {
    // Given a function that makes its answer anew each time
    const book = new AddressBook(() => at(2))
    book.learn(7, at(3))
    book.set(7, at(1))
    const places: (number | undefined)[] = []
    for (let i = 0; i < 4; i++) {
      const place = book.find(7)
      places.push(place?.port)
      // Several connections look there, and somebody looks at the status meanwhile.
      book.find(7)
      book.missed(7, place!)
      book.missed(7, place!)
    }
    expect(places).toEqual([1, 2, 3, 1])
    // What is told anew counts again.
    book.set(7, at(4))
    expect(book.find(7)).toEqual(at(4))
  })

  test('is found also if the user knows nothing of it, and says so by throwing', () => {
    const book = new AddressBook(() => {
      throw new Error('not in my table')
    })
    expect(() => book.find(7)).toThrow('not in my table')
    book.set(7, at(1))
    book.missed(7, at(1))
    expect(book.find(7)).toEqual(at(1))
  })
})
