/** What the figures beside other cores are to be, and whether they are. */

import type { Aim } from '../verdict.ts'
import type { PeerResult } from './result.ts'

/** All of them that the results say something about. */
export function aimsOf(results: readonly PeerResult[]): readonly Aim[] {
  const found = new Map(results.map((one) => [key(one.peer, one.nodes, one.outstanding), one]))
  const of = (peer: string, outstanding: number, nodes = 3): PeerResult | undefined =>
    found.get(key(peer, nodes, outstanding))
  const outstandings = [...new Set(results.map(({ outstanding }) => outstanding))]
  return [
    ...[
      { outstanding: 64, least: 1_000_000 },
      { outstanding: 1, least: 300_000 },
    ].map(({ outstanding, least }) => speed(of('quorate', outstanding), outstanding, least)),
    ...[
      { outstanding: 1, least: 2 },
      { outstanding: 64, least: 5 },
      { outstanding: 256, least: 5 },
    ].map(({ outstanding, least }) => times(of('etcd-io/raft', outstanding), 1, least, outstanding)),
    ...outstandings.map((outstanding) => {
      const own = of('quorate, not coalesced', outstanding)
      const aim = times(of('etcd-io/raft', outstanding), own?.ratio, 1, outstanding)
      return aim && { ...aim, what: `not coalesced, beside ${aim.what}` }
    }),
    ...['raft-rs', 'raft-rs, batch_append'].flatMap((peer) =>
      outstandings
        .filter((outstanding) => outstanding >= 64)
        .map((outstanding) => times(of(peer, outstanding), 1, 1, outstanding)),
    ),
    ...outstandings.map((outstanding) => growth(of('quorate', outstanding, 5), outstanding)),
    ...outstandings.map((outstanding) => allocation(of('quorate', outstanding), outstanding)),
  ].filter((aim) => aim !== null)
}

type Maybe = PeerResult | undefined

function key(peer: string, nodes: number, outstanding: number): string {
  return `${peer}/${nodes}/${outstanding}`
}

function speed(own: Maybe, outstanding: number, least: number): Aim | null {
  if (own === undefined) return null
  return {
    what: `quorate, 3 nodes, ${outstanding} outstanding`,
    aim: `>= ${least.toLocaleString('en-US')} entries for each second of the processor`,
    figure: own.entriesPerCpuSecond.toLocaleString('en-US'),
    holds: own.entriesPerCpuSecond >= least,
    isOfMachine: true,
  }
}

/** @param ownRatio - that of quorate in the way that is meant */
function times(peer: Maybe, ownRatio: number | undefined, least: number, outstanding: number): Aim | null {
  if (peer === undefined || ownRatio === undefined) return null
  const ratio = peer.ratio / ownRatio
  return {
    what: `${peer.peer}, 3 nodes, ${outstanding} outstanding`,
    aim: least === 1 ? 'not slower' : `>= ${least} times as fast`,
    figure: `${ratio.toFixed(2)} times`,
    holds: ratio >= least,
  }
}

/** Five nodes have five thirds of the work of three. */
function growth(five: Maybe, outstanding: number): Aim | null {
  const factor = five?.costOfThree ?? null
  if (factor === null) return null
  return {
    what: `5 nodes instead of 3, ${outstanding} outstanding`,
    aim: 'less than 1.67 times the cost of an entry',
    figure: `${factor.toFixed(2)} times`,
    holds: factor < 5 / 3,
  }
}

function allocation(own: Maybe, outstanding: number): Aim | null {
  if (own === undefined || (outstanding > 1 && outstanding < 64)) return null
  const most = outstanding === 1 ? 2500 : 300
  return {
    what: `allocated, 3 nodes, ${outstanding} outstanding`,
    aim: `<= ${most.toLocaleString('en-US')} bytes for each entry`,
    figure: own.bytesPerEntry.toLocaleString('en-US'),
    holds: own.bytesPerEntry <= most,
  }
}
