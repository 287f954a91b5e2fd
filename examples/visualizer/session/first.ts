/** What the page shows before anybody has asked for anything: an election, under way. */

import { faultFreeConfig, type Recording, Session } from 'quorate/sim'

/** A quiet cluster that will elect somebody. */
export function firstRecording(seed: number): Recording {
  return { setup: faultFreeConfig(seed), without: [], script: [], judged: false }
}

/** A moment at which votes are asked for, so that there is something to see at once. */
export function firstMoment(recording: Recording): number {
  const found: number[] = []
  const session = new Session(recording, (fact) => {
    if (fact.what === 'traced' && fact.event.type === 'electionStarted') found.push(fact.at)
  })
  for (let at = 0; found.length === 0 && at < 10_000_000 && !session.isOver; at += 50_000) session.run(at)
  const [first] = found
  return first === undefined ? 0 : first + 24_000
}
