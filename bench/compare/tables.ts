/** The results as lines, for people. */

import type { PeerResult } from './result.ts'

export const peersHeader =
  'nodes  outstanding  peer                              entries/CPU s   spread  quorate is   entries/s  quorate is  bytes/entry    load'

export function peerRow(result: PeerResult): string {
  return [
    String(result.nodes).padStart(5),
    String(result.outstanding).padStart(13),
    `  ${result.peer}`.padEnd(36),
    result.entriesPerCpuSecond.toLocaleString('en-US').padStart(13),
    `± ${result.spreadPercent} %`.padStart(9),
    `${result.ratio.toFixed(2)} x`.padStart(12),
    result.entriesPerSecond.toLocaleString('en-US').padStart(12),
    `${result.wallRatio.toFixed(2)} x`.padStart(12),
    result.bytesPerEntry.toLocaleString('en-US').padStart(13),
    result.load.toFixed(0).padStart(8),
  ].join('')
}
