/** Who says nothing keeps nobody out, however many connections he makes, and however often he comes back. */

import { connect } from 'node:net'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { Authority } from '../../support/certificates.ts'
import { append, beat, until } from '../../support/recorder.ts'
import { local, type Running, startNode } from './nodes.ts'

const authority = new Authority()
const tlsOf = [1, 2, 3].map((id) => authority.issue(`URI:quorate://test/${id}`))
afterAll(() => authority.remove())

/** So many connections that say nothing, each of which is made again as soon as it is closed. */
async function crowd(port: number, size: number): Promise<{ readonly turnedAway: number }> {
  const seen = { here: 0, turnedAway: 0 }
  let isOver = false
  onTestFinished(() => {
    isOver = true
  })
  const come = (): void => {
    const socket = connect(port, '127.0.0.1', () => void seen.here++)
    socket.on('error', () => {})
    socket.on('close', () => {
      seen.turnedAway++
      if (!isOver) come()
    })
    onTestFinished(() => void socket.destroy())
  }
  for (let count = 0; count < size; count++) come()
  await until(() => seen.here >= size, 'all of them to be there')
  return seen
}

/** An entry and a heartbeat from one to the other, for which there are two connections. */
async function speaks(from: Running, to: Running, term: number): Promise<void> {
  const before = to.recorder.received.length
  await until(() => {
    from.transport.send([append(from.id, to.id, 10, term), beat(from.id, to.id, term)])
    const news = to.recorder.received.slice(before).filter((message) => message.from === from.id)
    return new Set(news.map(({ type }) => type)).size === 2
  }, `node ${from.id} to be heard`)
}

test.each([
  ['plain', []],
  ['TLS', tlsOf],
])('70 connections that say nothing and come back do not keep a node out: %s', async (_, tls) => {
  const node = await startNode(1, { tls: tls[0] })
  const peers = new Map([[1, local(node.port)]])
  const member = await startNode(3, { tls: tls[2], peers })
  await speaks(member, node, 1)

  const strangers = await crowd(node.port, 70)
  await until(() => strangers.turnedAway > 100, 'some to have made room')
  const newcomer = await startNode(2, { tls: tls[1], peers })
  await speaks(newcomer, node, 2)

  // Who was there before them has not noticed.
  await speaks(member, node, 3)
  expect(member.recorder.unreachables).toEqual([])
  expect(node.errors[0]?.message).toMatch(
    /^127\.0\.0\.1 has connected and not said who it is, and had to make room/,
  )
})
