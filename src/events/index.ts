/**
 * quorate/events: what a node does, as lines of JSON for readers outside of its process. `EventFeed` writes them, `readFeedLine` reads
 * them; the page about events has the form.
 *
 * @module quorate/events
 */

export { EventFeed, type FeedCursor, type FeedRequest, type FeedSource } from './event-feed.ts'
export type { FeedLogReader, FeedOptions } from './feed-options.ts'
export type { FeedSink } from './feed-reader.ts'
export type {
  BytesJson,
  ErrorJson,
  FeedEvent,
  FeedHead,
  FeedHello,
  FeedJson,
  FeedLine,
  FeedLog,
  FeedState,
  FeedSummary,
} from './event-json.ts'
export { type ReadLine, readFeedLine } from './read-feed-line.ts'
