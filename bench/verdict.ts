/** Whether figures are what they are to be: said for each, and in the exit code. */

/** Something that is to hold. */
export interface Aim {
  readonly what: string
  readonly aim: string
  /** What was measured. */
  readonly figure: string
  readonly holds: boolean
  /** A time or a rate by itself tells as much of the machine as of the code: it is said, and fails no run. */
  readonly isOfMachine?: true
}

const number = (value: number): string => value.toLocaleString('en-US')

export function atLeast(what: string, figure: number, least: number): Aim {
  return { what, aim: `>= ${number(least)}`, figure: number(figure), holds: figure >= least }
}

export function atMost(what: string, figure: number, most: number): Aim {
  return { what, aim: `<= ${number(most)}`, figure: number(figure), holds: figure <= most }
}

export function ofMachine(aim: Aim): Aim {
  return { ...aim, isOfMachine: true }
}

/** Tells a line for each. @returns the exit code: 1 if a count, or a ratio within this run, does not hold */
export function judge(aims: readonly Aim[], tell: (line: string) => void): 0 | 1 {
  for (const { what, aim, figure, holds, isOfMachine } of aims) {
    const verdict = holds ? 'holds' : isOfMachine ? 'short here' : 'does not hold'
    tell(`${verdict.padEnd(15)}${what}: ${aim}: ${figure}`)
  }
  return aims.every(({ holds, isOfMachine }) => holds || isOfMachine) ? 0 : 1
}
