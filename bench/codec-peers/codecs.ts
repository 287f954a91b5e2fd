/** Adapters for the codecs in the codec benchmark. */

import { create, createFileRegistry, type DescMessage, fromBinary, toBinary } from '@bufbuild/protobuf'
import {
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
  FileDescriptorProtoSchema,
  FileDescriptorSetSchema,
} from '@bufbuild/protobuf/wkt'
import { PbfReader, PbfWriter } from 'pbf'
import type { MsgApp } from '../../src/core/messages.ts'
import { decodeMessage, encodeMessage } from '../../src/codec/index.ts'
import type { Append } from './append.ts'
import { readMessage, writeMessage as writePbf } from './pbf.js'
import { bench } from './protobufjs.js'

/** A codec bound to one message. */
export interface CodecCase {
  readonly codec: string
  readonly encode: () => Uint8Array
  /** `null` if this case differs from another only in encoding. */
  readonly decode: () => unknown
}

/** Returns one case per codec, quorate first, for a MsgApp of the specified size. */
export function codecCases(entries: number, payloadBytes: number): readonly CodecCase[] {
  const message = createAppend(entries, payloadBytes)
  const plain: Append = {
    type: 3,
    to: message.to,
    from: message.from,
    term: message.term,
    logTerm: message.prevLogTerm,
    index: message.prevLogIndex,
    entries: message.entries.map((entry) => ({
      term: entry.term,
      index: entry.index,
      data: entry.type === 'EntryNormal' && entry.data !== null ? entry.data : new Uint8Array(0),
    })),
    commit: message.commit,
  }
  const bytes = encodeMessage(message)
  return [...quorate(message, bytes), protobufjs(plain, bytes), pbf(plain, bytes), bufbuild(plain, bytes)]
}

function createAppend(entries: number, payloadBytes: number): MsgApp {
  const [term, prevIndex] = [7, 1_000_000]
  return {
    type: 'MsgApp',
    from: 1,
    to: 2,
    term,
    session: null,
    prevLogIndex: prevIndex,
    prevLogTerm: term,
    entries: Array.from({ length: entries }, (_, i) => ({
      type: 'EntryNormal',
      term,
      index: prevIndex + 1 + i,
      data: new Uint8Array(payloadBytes).fill(i),
    })),
    commit: prevIndex - 10,
  }
}

function quorate(message: MsgApp, bytes: Uint8Array): readonly CodecCase[] {
  return [{ codec: 'quorate', decode: () => decodeMessage(bytes), encode: () => encodeMessage(message) }]
}

function protobufjs(plain: Append, bytes: Uint8Array): CodecCase {
  // protobufjs decodes a plain Uint8Array faster than a Buffer.
  return {
    codec: 'protobufjs static',
    encode: () => bench.Message.encode(plain).finish(),
    decode: () => bench.Message.decode(bytes),
  }
}

function pbf(plain: Append, bytes: Uint8Array): CodecCase {
  return {
    codec: 'pbf',
    encode: () => {
      const writer = new PbfWriter()
      writePbf(plain, writer)
      return writer.finish()
    },
    decode: () => readMessage(new PbfReader(bytes)),
  }
}

function bufbuild(plain: Append, bytes: Uint8Array): CodecCase {
  const schema = bufbuildSchema()
  const message = create(schema, {
    ...plain,
    to: BigInt(plain.to),
    from: BigInt(plain.from),
    term: BigInt(plain.term),
    logTerm: BigInt(plain.logTerm),
    index: BigInt(plain.index),
    commit: BigInt(plain.commit),
    entries: plain.entries.map(({ term, index, data }) => ({
      term: BigInt(term),
      index: BigInt(index),
      data,
    })),
  })
  return {
    codec: '@bufbuild/protobuf',
    encode: () => toBinary(schema, message),
    decode: () => fromBinary(schema, bytes),
  }
}

/** Builds the message descriptor. @bufbuild/protobuf uses reflection and needs no other generated code. */
function bufbuildSchema(): DescMessage {
  const optionalField = (name: string, number: number, type: Type) => ({
    name,
    number,
    type,
    label: Label.OPTIONAL,
  })
  const uint64Fields = (names: Readonly<Record<string, number>>) =>
    Object.entries(names).map(([name, number]) => optionalField(name, number, Type.UINT64))
  const file = create(FileDescriptorProtoSchema, {
    name: 'append.proto',
    package: 'bench',
    syntax: 'proto2',
    messageType: [
      {
        name: 'Entry',
        field: [
          optionalField('type', 1, Type.UINT32),
          ...uint64Fields({ term: 2, index: 3 }),
          optionalField('data', 4, Type.BYTES),
        ],
      },
      {
        name: 'Message',
        field: [
          optionalField('type', 1, Type.UINT32),
          ...uint64Fields({ to: 2, from: 3, term: 4, logTerm: 5, index: 6, commit: 8 }),
          { name: 'entries', number: 7, type: Type.MESSAGE, label: Label.REPEATED, typeName: '.bench.Entry' },
        ],
      },
    ],
  })
  const descriptor = createFileRegistry(create(FileDescriptorSetSchema, { file: [file] })).getMessage(
    'bench.Message',
  )
  if (descriptor === undefined) throw new Error('The descriptor does not define bench.Message')
  return descriptor
}
