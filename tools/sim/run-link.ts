/**
 * Links that open a run in the visualizer. The fragment is `#<version>.<payload>`, where the payload is JSON,
 * deflated and encoded as base64url. To keep links short, the config is stored as a diff against one derived
 * from the seed.
 */

import {
  faultFreeConfig,
  randomConfig,
  type Recording,
  type SimConfig,
  validateRecording,
} from './core/index.ts'

const version = 1
/** Limits the decompression of untrusted links. */
const maxPayloadBytes = 4_000_000
/** The longest link that the page creates, in characters. Browsers reject much longer addresses. */
const maxLinkLength = 64_000

export interface SharedRun {
  readonly recording: Recording
  /** The time to show. With `null`, a simulator run opens at its end and any other run at its start. */
  readonly at: number | null
}

/** An invalid link. The message is shown to the user. */
export class LinkError extends Error {
  override readonly name = 'LinkError'
}

type Json = Readonly<Record<string, unknown>>

/** Serializes a run as the uncompressed payload. */
export function serializeRun({ recording, at }: SharedRun): Uint8Array {
  const { config, excludedFaults, script, checkRecovery } = recording
  const [faultFreeDiff, randomDiff] = [
    diff(faultFreeConfig(config.seed), config),
    diff(randomConfig(config.seed), config),
  ]
  const useFaultFree = JSON.stringify(faultFreeDiff).length <= JSON.stringify(randomDiff).length
  const payload = {
    seed: config.seed,
    base: useFaultFree ? 'faultFree' : 'random',
    overrides: useFaultFree ? faultFreeDiff : randomDiff,
    ...(excludedFaults.length > 0 ? { excludedFaults } : {}),
    ...(script.length > 0 ? { script: script.map((scheduled) => [scheduled.at, scheduled.action]) } : {}),
    ...(checkRecovery ? { checkRecovery: true } : {}),
    ...(at === null ? {} : { at: Math.floor(at) }),
  }
  return new TextEncoder().encode(JSON.stringify(payload))
}

/** Returns the fragment, without `#`, for a compressed payload. */
export function toFragment(compressed: Uint8Array): string {
  return `${version}.${toBase64Url(compressed)}`
}

/** Decodes and validates a fragment. @throws LinkError if it is invalid */
export async function readLink(hash: string): Promise<SharedRun> {
  const [, linkVersion = '', body = ''] = /^(\d{1,6})\.(.*)$/.exec(hash) ?? []
  if (linkVersion === '') throw new LinkError('This is not a link to a run: it should begin with "#1."')
  if (Number(linkVersion) !== version)
    throw new LinkError(`This link has version ${linkVersion}; this page supports version ${version}`)
  let value: unknown
  try {
    const bytes = await inflate(fromBase64Url(body))
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch (error) {
    if (error instanceof LinkError) throw error
    throw new LinkError('This link is damaged: it may have been truncated or altered', {
      cause: error,
    })
  }
  return parseRun(value)
}

/** Validates the parsed JSON of {@link serializeRun}. @throws LinkError if it is invalid */
export function parseRun(value: unknown): SharedRun {
  if (typeof value !== 'object' || value === null) throw new LinkError('This link contains no run')
  const { seed, base, overrides, excludedFaults = [], script = [], checkRecovery, at } = value as Json
  if (!Number.isSafeInteger(seed) || (base !== 'faultFree' && base !== 'random'))
    throw new LinkError('This link has no seed or no base config')
  const config: SimConfig = (base === 'faultFree' ? faultFreeConfig : randomConfig)(seed as number)
  const toAction = (scheduled: unknown) =>
    Array.isArray(scheduled) ? { at: scheduled[0] as unknown, action: scheduled[1] as unknown } : scheduled
  const recording = {
    config: isObject(overrides) ? merge({ ...config }, overrides) : config,
    excludedFaults,
    script: Array.isArray(script) ? script.map(toAction) : script,
    checkRecovery: checkRecovery === true,
  }
  const error = validateRecording(recording)
  if (error !== null) throw new LinkError(`This link contains an invalid run: ${error}`)
  return { recording: recording as Recording, at: typeof at === 'number' && at >= 0 && at < 1e13 ? at : null }
}

/** Returns the fields of `value` that differ from `base`, recursively. */
function diff(base: object, value: object): Record<string, unknown> {
  const changed: Record<string, unknown> = {}
  for (const [name, current] of Object.entries(value)) {
    const before = (base as Json)[name]
    if (isObject(current) && isObject(before)) {
      const nestedDiff = diff(before, current)
      if (Object.keys(nestedDiff).length > 0) changed[name] = nestedDiff
    } else if (JSON.stringify(encodeInfinity(current)) !== JSON.stringify(encodeInfinity(before)))
      changed[name] = encodeInfinity(current)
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

function encodeInfinity(value: unknown): unknown {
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

function fromBase64Url(text: string): Uint8Array<ArrayBuffer> {
  const raw = atob(text.replaceAll('-', '+').replaceAll('_', '/'))
  return Uint8Array.from(raw, (letter) => letter.charCodeAt(0))
}

/** Returns the fragment that opens the recording at time `at`. @throws LinkError if it is too long */
export async function runLink(recording: Recording, at: number): Promise<string> {
  const payload = new Uint8Array(serializeRun({ recording, at }))
  const stream = new Blob([payload]).stream().pipeThrough(new CompressionStream('deflate-raw'))
  const isReadable = payload.length <= maxPayloadBytes && validateRecording(recording) === null
  const link = `#${toFragment(await readAll(stream))}`
  if (!isReadable || link.length > maxLinkLength) throw new LinkError('This run is too long for a link')
  return link
}

/** Decompresses raw DEFLATE. Rejects if the input is invalid or the output is too large. */
function inflate(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  let length = 0
  const limit = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, controller) {
      length += chunk.length
      if (length > maxPayloadBytes)
        throw new LinkError(`This link is too long: its run exceeds ${maxPayloadBytes / 1e6} MB`)
      controller.enqueue(chunk)
    },
  })
  return readAll(
    new Blob([bytes]).stream().pipeThrough(new DecompressionStream('deflate-raw')).pipeThrough(limit),
  )
}

async function readAll(stream: ReadableStream<Uint8Array>): Promise<Uint8Array> {
  return new Uint8Array(await new Response(stream).arrayBuffer())
}
