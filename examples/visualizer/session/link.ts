/**
 * A recording as text, short enough for an issue: what differs from a setup that follows from the seed, compressed.
 * `#1.` and the version come first, so that a page that is too old can say so.
 */

import { randomConfig, flawOfRecording, faultFreeConfig, type Recording, type Setup } from 'quorate/sim'

/** Bytes into bytes: raw deflate, or its reverse. A page and Node have different ones. */
export type Transform = (bytes: Uint8Array) => Uint8Array | Promise<Uint8Array>

const version = 1
/** A link that unfolds to more than this is none of ours. */
const longest = 4_000_000

/** What a link opens. */
export interface Linked {
  readonly recording: Recording
  /** The moment to show; null for where it fails, or the beginning. */
  readonly at: number | null
}

/** What is wrong with a link, for people. */
export class LinkError extends Error {
  override readonly name = 'LinkError'
}

type Json = Readonly<Record<string, unknown>>

/** What goes into a link, before it is compressed. */
export function packed({ recording, at }: Linked): Uint8Array {
  const { setup, without, script, judged } = recording
  const [quiet, drawn] = [diff(faultFreeConfig(setup.seed), setup), diff(randomConfig(setup.seed), setup)]
  const isQuiet = JSON.stringify(quiet).length <= JSON.stringify(drawn).length
  const text = {
    s: setup.seed,
    b: isQuiet ? 'q' : 'd',
    d: isQuiet ? quiet : drawn,
    ...(without.length > 0 ? { w: without } : {}),
    ...(script.length > 0 ? { a: script.map((line) => [line.at, line.action]) } : {}),
    ...(judged ? { j: 1 } : {}),
    ...(at === null ? {} : { t: Math.floor(at) }),
  }
  return new TextEncoder().encode(JSON.stringify(text))
}

/** What goes behind the `#` of an address, of bytes that are compressed. */
export function hashOf(compressed: Uint8Array): string {
  return `${version}.${toBase64Url(compressed)}`
}

/**
 * What a link says.
 * @throws LinkError
 */
export async function readLink(hash: string, inflate: Transform): Promise<Linked> {
  const [, told = '', body = ''] = /^(\d{1,6})\.([\w-]*)$/.exec(hash) ?? []
  if (told === '') throw new LinkError('This is not a link to a run: it should begin with "#1."')
  if (Number(told) !== version)
    throw new LinkError(`This link is of version ${told}; this page understands version ${version}`)
  let value: unknown
  try {
    const bytes = await inflate(fromBase64Url(body))
    if (bytes.length > longest) throw new LinkError('too long')
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch (error) {
    throw new LinkError('This link is damaged: some of it is missing, or was changed on its way', {
      cause: error,
    })
  }
  return unpacked(value)
}

function unpacked(value: unknown): Linked {
  if (typeof value !== 'object' || value === null) throw new LinkError('This link holds no run')
  const { s: seed, b, d, w = [], a = [], j, t = null } = value as Json
  if (!Number.isSafeInteger(seed) || (b !== 'q' && b !== 'd')) throw new LinkError('This link holds no seed')
  const base: Setup = b === 'q' ? faultFreeConfig(seed as number) : randomConfig(seed as number)
  const setup = typeof d === 'object' && d !== null ? merge(base as unknown as Json, d as Json) : base
  const script = Array.isArray(a)
    ? a.map((line: unknown) =>
        Array.isArray(line) ? { at: line[0] as unknown, action: line[1] as unknown } : line,
      )
    : a
  const recording = { setup, without: w, script, judged: j === 1 }
  const flaw = flawOfRecording(recording)
  if (flaw !== null) throw new LinkError(`This link asks for what cannot be: ${flaw}`)
  const at = typeof t === 'number' && t >= 0 && t < 1e13 ? t : null
  return { recording: recording as Recording, at }
}

/** Of an object what is different, down to its leaves. `Infinity` is not JSON. */
function diff(base: object, value: object): Record<string, unknown> {
  const changed: Record<string, unknown> = {}
  for (const [name, now] of Object.entries(value)) {
    const before = (base as Json)[name]
    if (isObject(now) && isObject(before)) {
      const part = diff(before, now)
      if (Object.keys(part).length > 0) changed[name] = part
    } else if (JSON.stringify(plain(now)) !== JSON.stringify(plain(before))) changed[name] = plain(now)
  }
  return changed
}

function merge(base: Json, changes: Json): Json {
  const merged: Record<string, unknown> = { ...base }
  for (const [name, change] of Object.entries(changes)) {
    if (!Object.hasOwn(base, name)) continue
    const before = base[name]
    merged[name] =
      isObject(before) && isObject(change) ? merge(before, change) : change === '∞' ? Infinity : change
  }
  return merged
}

function plain(value: unknown): unknown {
  return value === Infinity ? '∞' : value
}

function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function toBase64Url(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return btoa(text).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

function fromBase64Url(text: string): Uint8Array {
  const raw = atob(text.replaceAll('-', '+').replaceAll('_', '/'))
  return Uint8Array.from(raw, (letter) => letter.charCodeAt(0))
}
