/**
 * Checks the codec against etcd's raftpb package in both directions. `npm run differential` gets the
 * responses from Go, and `npm test` uses recorded ones. The mapping to fields follows
 * the table in src/codec/wire-message.ts, and shares no code with the codec.
 */

import assert from 'node:assert/strict'
import type {
  ConfChange,
  ConfChangeV1,
  ConfChangeV2,
  ConfState,
  Entry,
  HardState,
  ProposedEntry,
  Snapshot,
  TransportMessage,
} from 'quorate-raft'
import * as codec from 'quorate-raft/codec'
import { everyMessage } from '../../../src/testing/transport-suite/messages.ts'
import { canonical, snapshot } from './expected.ts'
import { hex, unhex } from './hex.ts'

/** The values that the codec handles, by the name of their raftpb type. */
export interface Values {
  Message: TransportMessage
  Entry: Entry
  ConfChange: ConfChangeV1
  ConfChangeV2: ConfChangeV2
  HardState: HardState
  ConfState: ConfState
  Snapshot: Snapshot
}

export type Sample<Kind extends keyof Values = keyof Values> = {
  [K in Kind]: { readonly kind: K; readonly value: Values[K] }
}[Kind]

/** The fields of a raftpb value that are present. Numbers are strings, bytes are hex, and enums are names. */
type Fields = Readonly<Record<string, unknown>>

/** Go's response to {@link requestFor}. Bytes are hex. */
export interface RaftpbResponse {
  /** The bytes of the request. */
  readonly received: string
  /** What Go decoded from `received`. */
  readonly decoded: Fields
  /** Go's encoding of what it decoded, including the fields that it does not know. */
  readonly relayed: string
  /** Go's encoding of the fields of the request, made without `received`. */
  readonly encoded: string
}

export function requestFor<Kind extends keyof Values>({
  kind,
  value,
}: Sample<Kind>): { kind: Kind; hex: string; fields: Fields } {
  const type = types[kind]
  const fields = JSON.stringify(type.fields(value), (_, field: unknown) => {
    if (field === null || (Array.isArray(field) && field.length === 0)) return undefined
    return typeof field === 'number' ? String(field) : field instanceof Uint8Array ? hex(field) : field
  })
  return { kind, hex: hex(type.encode(value)), fields: JSON.parse(fields) as Fields }
}

/** @throws AssertionError if the codec and raftpb disagree about `sample` */
export function checkResponse<Kind extends keyof Values>(
  sample: Sample<Kind>,
  response: RaftpbResponse,
): void {
  const { encode, decode, known = (value) => value }: Type<Values[Kind]> = types[sample.kind]
  const request = requestFor(sample)
  const knownValue = known(sample.value)
  assert.equal(response.received, request.hex)
  // From quorate to Go.
  assert.deepEqual(response.decoded, request.fields)
  // From Go to quorate. The copy replaces the null prototypes of generated values.
  assert.deepEqual(decode(unhex(response.encoded)), structuredClone(knownValue))
  assert.equal(response.encoded, hex(encode(knownValue)))
  // The extensions survive a program that decodes a message and encodes it again.
  assert.deepEqual(decode(unhex(response.relayed)), structuredClone(sample.value))
}

interface Type<Value> {
  readonly encode: (value: Value) => Uint8Array
  readonly decode: (bytes: Uint8Array) => Value
  /** Returns the raftpb fields. `null` and empty lists stand for absent fields. */
  readonly fields: (value: Value) => Fields
  /** Returns the part of a value that raftpb can represent. */
  readonly known?: (value: Value) => Value
}

const types: { readonly [Kind in keyof Values]: Type<Values[Kind]> } = {
  Message: {
    encode: codec.encodeMessage,
    decode: codec.decodeMessage,
    fields: (m) => ({
      type: m.type,
      from: m.from,
      to: m.to,
      term: 'term' in m ? m.term : null,
      ...bodyFields(m),
    }),
    known: withoutExtensions,
  },
  Entry: { encode: codec.encodeEntry, decode: codec.decodeEntry, fields: entryFields },
  ConfChange: { encode: codec.encodeConfChange, decode: codec.decodeConfChange, fields: changeFields },
  ConfChangeV2: { encode: codec.encodeConfChange, decode: codec.decodeConfChangeV2, fields: changeFields },
  HardState: {
    encode: codec.encodeHardState,
    decode: codec.decodeHardState,
    fields: ({ term, vote, commit }) => ({ term, vote: vote ?? 0, commit }),
  },
  ConfState: { encode: codec.encodeConfState, decode: codec.decodeConfState, fields: confStateFields },
  Snapshot: { encode: codec.encodeSnapshot, decode: codec.decodeSnapshot, fields: snapshotFields },
}

function withoutExtensions(message: TransportMessage): TransportMessage {
  const { fingerprint: _, requireQuorum: __, ...known }: Record<string, unknown> = { ...message }
  for (const [name, unset] of Object.entries({ session: null, committed: null, priority: 0 }))
    if (name in known) known[name] = unset
  return known as unknown as TransportMessage
}

function bodyFields(m: TransportMessage): Fields {
  switch (m.type) {
    case 'MsgProp':
      return { entries: m.entries.map(entryFields) }
    case 'MsgApp':
      return {
        index: m.prevLogIndex,
        logTerm: m.prevLogTerm,
        entries: m.entries.map(entryFields),
        commit: m.commit,
      }
    case 'MsgAppResp':
      return m.reject
        ? { reject: true, index: m.rejected, rejectHint: m.hint.index, logTerm: m.hint.term }
        : { index: m.match }
    case 'MsgVote':
    case 'MsgPreVote': {
      const context = m.transfer ? new TextEncoder().encode('CampaignTransfer') : null
      return { index: m.lastLogIndex, logTerm: m.lastLogTerm, context }
    }
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      return m.reject ? { reject: true } : {}
    case 'MsgHeartbeat':
    case 'MsgHeartbeatResp': {
      const context = typeof m.context === 'number' ? m.context.toString(16).padStart(16, '0') : m.context
      return { commit: m.type === 'MsgHeartbeat' ? m.commit : null, context }
    }
    case 'MsgSnap':
      return { snapshot: snapshotFields(m.snapshot) }
    case 'MsgReadIndex':
      return { entries: [{ Data: m.context }] }
    case 'MsgReadIndexResp':
      return { index: m.index, entries: [{ Data: m.context }] }
    case 'MsgTransferLeader':
    case 'MsgTimeoutNow':
      return {}
  }
}

function entryFields(entry: Entry | ProposedEntry): Fields {
  const position = 'index' in entry ? { Term: entry.term, Index: entry.index } : {}
  if (entry.type === 'EntryNormal') return { ...position, Data: entry.data }
  return { ...position, Type: entry.type, Data: entry.change && changeFields(entry.change) }
}

function changeFields(change: ConfChange): Fields {
  const single = ({ type, nodeId }: { type: string; nodeId: number }) => ({
    type: `ConfChange${type}`,
    node_id: nodeId,
  })
  if (change.version === 1) return { ...single(change), context: change.context }
  const transition = { auto: 'Auto', implicit: 'JointImplicit', explicit: 'JointExplicit' }[change.transition]
  return {
    transition: `ConfChangeTransition${transition}`,
    changes: change.changes.map(single),
    context: change.context,
  }
}

function confStateFields({ voters, learners, votersOutgoing, learnersNext, autoLeave }: ConfState): Fields {
  return {
    voters,
    learners,
    voters_outgoing: votersOutgoing,
    learners_next: learnersNext,
    auto_leave: autoLeave,
  }
}

function snapshotFields({ data, confState, index, term }: Snapshot): Fields {
  return {
    data: data.length === 0 ? null : data,
    metadata: { conf_state: confStateFields(confState), index, term },
  }
}

const entries = Object.values(canonical).flatMap((m) => (m.type === 'MsgApp' ? m.entries : []))
const changes = entries.flatMap((entry) => (entry.type === 'EntryNormal' ? [] : (entry.change ?? [])))
const messages: readonly TransportMessage[] = [
  ...Object.values(canonical),
  ...everyMessage(2, 3, 4),
  {
    type: 'MsgReadIndex',
    from: 2,
    to: 3,
    context: Uint8Array.of(1),
    requireQuorum: true,
    fingerprint: 2 ** 52 - 1,
  },
]
const emptyConfState = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

/** The samples in golden/raftpb.jsonl. They cover every type of message, entry and configuration change. */
export const fixedSamples: readonly Sample[] = [
  ...messages.map((value): Sample => ({ kind: 'Message', value })),
  ...entries.map((value): Sample => ({ kind: 'Entry', value })),
  ...changes.map((value): Sample =>
    value.version === 1 ? { kind: 'ConfChange', value } : { kind: 'ConfChangeV2', value },
  ),
  { kind: 'HardState', value: { term: 5, vote: 2, commit: 300 } },
  { kind: 'HardState', value: { term: 0, vote: null, commit: 0 } },
  { kind: 'ConfState', value: snapshot.confState },
  { kind: 'ConfState', value: emptyConfState },
  { kind: 'Snapshot', value: snapshot },
  { kind: 'Snapshot', value: { index: 0, term: 0, confState: emptyConfState, data: new Uint8Array(0) } },
]
