/**
 * Streams a node's events as JSON lines to readers in other processes, such as dashboards.
 * {@link EventFeed} writes the lines and {@link parseFeedLine} parses them.
 *
 * @example
 * ```ts
 * import { EventFeed } from 'quorate/events'
 *
 * const close = new EventFeed(node).open({ write: (line, written) => process.stdout.write(`${line}\n`, () => written()) })
 * ```
 *
 * @module quorate/events
 */

export { EventFeed, type FeedCursor, type FeedRequest, type FeedSource } from './event-feed.ts'
export type { FeedLogReader, FeedOptions } from './event-feed.ts'
export type { FeedSink } from './feed-reader.ts'
export type {
  BytesJson,
  ErrorJson,
  FeedEvent,
  FeedHeader,
  FeedHello,
  FeedJson,
  FeedLine,
  FeedLog,
  FeedState,
  FeedSummary,
} from './format.ts'
export { type ParsedFeedLine, parseFeedLine } from './format.ts'
