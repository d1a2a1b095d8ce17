/**
 * A handwritten protobuf codec and the method definitions for `talus.peer.v1.PeerService`, the gRPC service
 * between nodes.
 *
 * All eight messages of the service are `repeated bytes frames = 1`, so one pair of functions handles them
 * all. Each frame is encoded as a tag, a length and its bytes. A test checks that the encoding is compatible
 * with proto/talus/peer/v1/peer.proto. protobufjs is not used because it takes about twice as long for small
 * frames and needs its own types. Unknown fields are skipped, as protobuf requires, so later versions can add
 * fields.
 *
 * Decoded frames alias the message that carried them. Copy any small part that is retained for long.
 */
import type { MethodDefinition } from '@grpc/grpc-js';
import { FormatError } from '../../util/bytes.js';
import { plural } from '../../util/plural.js';

/** Field 1, wire type 2 (length-delimited). */
const FRAMES_TAG = 0x0a;

/** The frames of one gRPC message. */
export type Frames = readonly Buffer[];

export function encodeFrameList(frames: Frames): Buffer {
  let length = 0;
  for (const frame of frames) length += 1 + varintBytes(frame.length) + frame.length;
  const out = Buffer.allocUnsafe(length);
  let at = 0;
  for (const frame of frames) {
    out[at++] = FRAMES_TAG;
    at = writeVarint(out, at, frame.length);
    out.set(frame, at);
    at += frame.length;
  }
  return out;
}

/** Decodes the frames of a message. Throws `FormatError` if it is not valid protobuf. */
export function decodeFrameList(message: Buffer): Buffer[] {
  const frames: Buffer[] = [];
  const cursor: Cursor = { message, at: 0 };
  while (cursor.at < message.length) {
    const tag = readVarint(cursor);
    if (tag === FRAMES_TAG) frames.push(readBytes(cursor, readVarint(cursor)));
    else skipField(cursor, tag);
  }
  return frames;
}

interface Cursor {
  readonly message: Buffer;
  at: number;
}

function readBytes(cursor: Cursor, length: number): Buffer {
  const end = cursor.at + length;
  if (end > cursor.message.length)
    throw new FormatError(`field of ${plural(length, 'byte')} extends beyond the end of the message`);
  const bytes = cursor.message.subarray(cursor.at, end);
  cursor.at = end;
  return bytes;
}

function skipField(cursor: Cursor, tag: number): void {
  if (tag < 8) throw new FormatError('invalid protobuf field number 0');
  switch (tag % 8) {
    case 0:
      readVarint(cursor);
      return;
    case 1:
      readBytes(cursor, 8);
      return;
    case 2:
      readBytes(cursor, readVarint(cursor));
      return;
    case 5:
      readBytes(cursor, 4);
      return;
    default:
      throw new FormatError(`unsupported protobuf wire type ${tag % 8}`);
  }
}

/**
 * Reads a protobuf varint of up to ten bytes. Values above 2^53 lose precision, which is harmless because
 * they are not valid lengths and are otherwise discarded.
 */
function readVarint(cursor: Cursor): number {
  let value = 0;
  let scale = 1;
  for (let count = 0; count < 10; count++) {
    const byte = cursor.message[cursor.at++];
    if (byte === undefined) throw new FormatError('message ends within a varint');
    value += (byte & 127) * scale;
    if (byte < 128) return value;
    scale *= 128;
  }
  throw new FormatError('varint longer than ten bytes');
}

function writeVarint(out: Buffer, start: number, value: number): number {
  let at = start;
  let remaining = value;
  while (remaining >= 128) {
    out[at++] = (remaining & 127) | 128;
    remaining >>>= 7;
  }
  out[at++] = remaining;
  return at;
}

/** Returns the encoded size of `value` as a varint. */
function varintBytes(value: number): number {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x200000 ? 3 : value < 0x10000000 ? 4 : 5;
}

export type PeerMethodName = 'Control' | 'BinlogSync' | 'Forward' | 'Snapshot';
type PeerMethod = MethodDefinition<Frames, Frames>;

function defineMethod(name: PeerMethodName): PeerMethod {
  return {
    path: `/talus.peer.v1.PeerService/${name}`,
    requestStream: true,
    responseStream: true,
    requestSerialize: encodeFrameList,
    requestDeserialize: decodeFrameList,
    responseSerialize: encodeFrameList,
    responseDeserialize: decodeFrameList,
    originalName: name,
  };
}

/** The method definitions, for both `Server.addService` and `Client.makeBidiStreamRequest`. */
export const peerMethods: Readonly<Record<PeerMethodName, PeerMethod>> = {
  Control: defineMethod('Control'),
  BinlogSync: defineMethod('BinlogSync'),
  Forward: defineMethod('Forward'),
  Snapshot: defineMethod('Snapshot'),
};
