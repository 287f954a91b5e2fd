/** Why something was refused, in words: the library and the simulator answer with codes. */

const words: Readonly<Record<string, string>> = {
  // of an election
  'not-promotable': 'it has no vote, or still waits for a snapshot',
  promised: 'it has promised its leader to wait (thesis §6.4.1)',
  'unapplied-conf-change': 'it has to apply a membership change first',
  // of a transfer
  'not-a-voter': 'only a voter can lead',
  'already-leader': 'it leads already',
  'in-progress': 'leadership is on its way there already',
  // of a proposal or a read
  'no-leader': 'nobody leads',
  'forwarding-disabled': 'it does not lead, and passes nothing on',
  transferring: 'leadership is being handed over',
  overloaded: 'too much waits to be committed',
  removed: 'it is no member any more',
  'leadership-lost': 'it does not lead any more',
  // of a membership change
  'conf-change-in-progress': 'another change is not applied yet',
  'still-joint': 'the joint membership has to be left first (§6)',
  'not-joint': 'there is no joint membership to leave',
  impossible: 'that would be no valid membership',
  // of the session
  'the run is over': 'time ends here. Go back, and act there',
}

/** What a code says; what is no code says it already. */
export function whyText(code: string): string {
  return words[code] ?? code
}
