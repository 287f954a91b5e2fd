/** Ticks the nodes of a host only as often as they need it. At full rate, the ticks of many groups would occupy the host. */

import { type Config, type HostTickerParts, Ticker } from '../node/embedding.ts'

export type HostTickerOptions = Config<'id' | 'clock' | 'tickMs' | 'raft' | 'electionTimeoutMs'>

/** Runs the timer once per heartbeat interval, and at every tick only around elections and retries. */
export class HostTicker extends Ticker {
  readonly #options: HostTickerOptions
  readonly #parts: HostTickerParts

  constructor(options: HostTickerOptions, parts: HostTickerParts) {
    super(options, parts)
    this.#options = options
    this.#parts = parts
  }

  override afterPass(): void {}

  override afterTimer(): void {
    const { loop, lifecycle } = this.#parts
    if (!lifecycle.isStarted) return
    const { hasDeadlines, needsEveryTick } = this.pending()
    if (this.isQuiesced && !hasDeadlines) loop.setRate('off')
    else
      loop.setRate(
        (needsEveryTick && !this.isWaiting) || this.isElectionNear() ? 'every-tick' : 'every-heartbeat',
      )
  }

  /**
   * Makes up for few missed ticks, so that timeouts stretch on an overloaded host. An election takes about ten turns of the
   * event loop. If timeouts followed the clock while those turns are slow, thousands of elections would time out and start
   * again, and their messages would keep the host overloaded.
   */
  protected override maxOverdueTicks(): number {
    const { core, loop } = this.#parts
    return core.leader === null && loop.rate === 'every-tick' ? 2 : this.#options.raft.heartbeatTick + 2
  }
}
