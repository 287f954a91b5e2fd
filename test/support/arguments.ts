/**
 * Rewrites `--option -1` as `--option=-1`. Otherwise `parseArgs` rejects the option as ambiguous before the program can
 * validate the number.
 */
export function joinNegativeValues(args: readonly string[]): string[] {
  const result: string[] = []
  for (const arg of args) {
    const previous = result.at(-1)
    if (/^-[\d.]/.test(arg) && previous !== undefined && /^--[^=]+$/.test(previous))
      result[result.length - 1] = `${previous}=${arg}`
    else result.push(arg)
  }
  return result
}
