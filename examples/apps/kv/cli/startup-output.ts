/** Decides which output of the nodes `up` prints while the cluster is starting. */

/** A start has stalled if no further node has begun to listen for this long. */
export const stallMs = 30_000

/**
 * The warnings that a node logs merely because it or its peers are still starting. Any other warning, such as
 * one about damaged data, is printed at once, because the node would not repeat it.
 */
const expectedWarnings = [
  'waiting for the initial members',
  'cannot join the cluster yet',
  'no leader for',
  'lost contact with node',
  'the event loop was blocked',
]

export class StartupOutput {
  /** Expected warnings are withheld only in the state `starting`. */
  #state: 'starting' | 'stalled' | 'ready' = 'starting'
  /** The latest withheld warning of each node, by its name. */
  readonly #withheld = new Map<string, string>()
  #progressAt = performance.now()

  /** Handles a line on a node's stdout. During the start, the only such line says that the node listens. */
  onStdout(line: string): void {
    // On a very busy machine, a start that seemed to have stalled continues.
    if (this.#state === 'stalled') this.#state = 'starting'
    this.#progressAt = performance.now()
    console.log(line)
  }

  onStderr(name: string, line: string): void {
    const isExpected = expectedWarnings.some((text) => line.startsWith(`quorate: node ${name}: ${text}`))
    if (isExpected && this.#state === 'starting') this.#withheld.set(name, line)
    else console.error(line)
  }

  /** Explains a start that has stalled, once per stall. `problems` describes each node that is not ready. */
  onNotReady(problems: readonly string[]): void {
    if (this.#state !== 'starting' || performance.now() - this.#progressAt < stallMs) return
    this.#state = 'stalled'
    console.error(`The cluster is not ready, and no node has started for ${stallMs / 1000} s:`)
    for (const line of [...problems, ...this.#withheld.values()]) console.error(`  ${line}`)
  }

  onReady(): void {
    this.#state = 'ready'
  }
}
