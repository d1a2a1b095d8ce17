/**
 * Encodes replies as RESP2 or RESP3, byte for byte as Redis 7.2 does.
 *
 * RESP2 has fewer types, so maps and pairs become flat arrays, sets and pushes become arrays, doubles and
 * verbatim strings become bulk strings, booleans become integers, and null becomes `$-1` or `*-1`. A simple
 * string or error cannot contain line breaks, so these are replaced with spaces.
 *
 * The `peer` dialect is RESP3 extended for replies between nodes, such that decoding returns exactly what was
 * encoded. It distinguishes the two kinds of null, because the receiving node may have to re-encode the reply
 * as RESP2. `pairs` and `keyed` replies are sent as maps preceded by an attribute that names their kind.
 *
 * Three reply kinds have no RESP type of their own. `pairs` is an array of two-element arrays in RESP3 and a
 * flat array in RESP2, as in ZRANGE WITHSCORES. `keyed` is a map in RESP3 and an array of two-element arrays
 * in RESP2, as in XREAD. `either` holds a separate reply for each protocol. A *packed* reply is a large
 * aggregate whose elements are already encoded in the `peer` dialect.
 */

import { unreachable } from '../util/assert.js';
import { formatDouble } from './number.js';
import { isPacked, type PackedEntries, type PackedList } from './packed.js';
import type { Reply } from './reply.js';
import type { ReplySink, ReplyWriter } from './writer.js';

export type Protocol = 2 | 3;
export type Dialect = Protocol | 'peer';

const BULK = 36;
const ARRAY = 42;
const MAP = 37;
const SET = 126;
const PUSH = 62;
const SIMPLE = 43;
const ERROR = 45;
const INTEGER = 58;
const DOUBLE = 44;
const VERBATIM = 61;
const COLON = 58;

const LINE_END = /[\r\n]/;
const OUTER_LINE_ENDS = /^[\r\n]+|[\r\n]+$/g;
const EACH_LINE_END = /[\r\n]/g;

/** A reply that contains other replies. */
export type Aggregate = Extract<Reply, { items: unknown } | { entries: unknown }>;

/** Returns the attribute that marks the following map as another kind of reply (see resp/decoder.ts). */
const variantAttribute = (kind: 'pairs' | 'keyed' | 'either'): string => `|1\r\n+${kind}\r\n#t\r\n`;

/** Allowance for the type byte, length and line endings around a payload. */
const FRAME_BYTES = 24;

export function encodeReply(reply: Reply, dialect: Dialect, out: ReplySink): void {
  switch (reply.kind) {
    case 'simple':
      writeLine(SIMPLE, reply.text, out);
      break;
    case 'error':
      writeLine(ERROR, reply.text, out);
      break;
    case 'integer':
      writeInteger(reply.value, out);
      break;
    case 'bulk':
      writeBulk(BULK, reply.bytes, out);
      break;
    case 'latin1':
      out.header(BULK, reply.text.length);
      out.latin1(reply.text);
      out.crlf();
      break;
    case 'raw':
      out.raw(reply.bytes);
      break;
    case 'null':
      writeNull(reply.array === true, dialect, out);
      break;
    case 'array':
    case 'set':
    case 'push':
      writeAggregateHeader(reply, dialect, out);
      for (const item of reply.items) encodeReply(item, dialect, out);
      break;
    case 'map':
    case 'pairs':
    case 'keyed':
      writeAggregateHeader(reply, dialect, out);
      for (const entry of reply.entries) {
        writeEntryHeader(reply.kind, dialect, out);
        encodeReply(entry[0], dialect, out);
        encodeReply(entry[1], dialect, out);
      }
      break;
    case 'double':
      writeDouble(reply.text ?? formatDouble(reply.value), dialect, out);
      break;
    case 'boolean':
      writeBoolean(reply.value, dialect, out);
      break;
    case 'verbatim':
      writeVerbatim(reply.format, reply.bytes, dialect, out);
      break;
    case 'either':
      writeEither(reply, dialect, out);
      break;
    default:
      unreachable(reply);
  }
}

/** Cheaply estimates the encoded size of a reply. The estimate is never too low for a large reply. */
export function estimateReplyBytes(reply: Reply): number {
  switch (reply.kind) {
    case 'simple':
    case 'error':
    case 'latin1':
      return FRAME_BYTES + reply.text.length;
    case 'bulk':
    case 'raw':
    case 'verbatim':
      return FRAME_BYTES + reply.bytes.length;
    case 'array':
    case 'set':
    case 'push':
      return isPacked(reply) ? FRAME_BYTES + reply.bytes : sumBytes(reply.items);
    case 'map':
    case 'pairs':
    case 'keyed': {
      if (isPacked(reply)) return FRAME_BYTES + reply.bytes;
      let total = FRAME_BYTES;
      for (const [first, second] of reply.entries)
        total += FRAME_BYTES + estimateReplyBytes(first) + estimateReplyBytes(second);
      return total;
    }
    case 'either':
      return FRAME_BYTES + estimateReplyBytes(reply.resp2) + estimateReplyBytes(reply.resp3);
    default:
      return FRAME_BYTES;
  }
}

function sumBytes(items: readonly Reply[]): number {
  let total = FRAME_BYTES;
  for (const item of items) total += estimateReplyBytes(item);
  return total;
}

function writeLine(marker: number, text: string, out: ReplySink): void {
  out.byte(marker);
  out.text(LINE_END.test(text) ? toSingleLine(text) : text);
  out.crlf();
}

/** Removes leading and trailing line breaks and replaces the others with spaces, as Redis does. */
function toSingleLine(text: string): string {
  return text.replace(OUTER_LINE_ENDS, '').replace(EACH_LINE_END, ' ');
}

function writeInteger(value: number | bigint, out: ReplySink): void {
  if (typeof value === 'number') {
    out.header(INTEGER, value);
  } else {
    out.byte(INTEGER);
    out.text(String(value));
    out.crlf();
  }
}

function writeBulk(marker: number, bytes: Buffer, out: ReplySink): void {
  out.header(marker, bytes.length);
  out.raw(bytes);
  out.crlf();
}

function writeNull(isArray: boolean, dialect: Dialect, out: ReplySink): void {
  if (dialect === 3 || (dialect === 'peer' && !isArray)) out.text('_\r\n');
  else out.text(isArray ? '*-1\r\n' : '$-1\r\n');
}

/** Writes the header that precedes the bytes of a bulk string. */
export function writeBulkHeader(bytes: Buffer, out: ReplySink): void {
  out.header(BULK, bytes.length);
}

/** Writes the header that precedes the elements of an aggregate. */
function writeAggregateHeader(reply: Aggregate, dialect: Dialect, out: ReplySink): void {
  const count = elementCount(reply);
  switch (reply.kind) {
    case 'array':
      return out.header(ARRAY, count);
    case 'set':
      return out.header(dialect === 2 ? ARRAY : SET, count);
    case 'push':
      return out.header(dialect === 2 ? ARRAY : PUSH, count);
    case 'pairs':
    case 'keyed':
      if (dialect === nestingProtocol(reply.kind)) return out.header(ARRAY, count);
      if (dialect === 'peer') out.text(variantAttribute(reply.kind));
      break;
    case 'map':
  }
  if (dialect === 2) out.header(ARRAY, count * 2);
  else out.header(MAP, count);
}

/** Returns the number of items or entries in an aggregate. */
function elementCount(reply: Aggregate): number {
  if (isPacked(reply)) return 'items' in reply ? reply.packed.count : reply.packed.count / 2;
  return 'items' in reply ? reply.items.length : reply.entries.length;
}

/** Writes the header, if any, that precedes the two elements of an entry. */
function writeEntryHeader(kind: 'map' | 'pairs' | 'keyed', dialect: Dialect, out: ReplySink): void {
  if (dialect === nestingProtocol(kind)) out.header(ARRAY, 2);
}

/** Returns the protocol in which each entry is written as a nested array. */
export function nestingProtocol(kind: 'map' | 'pairs' | 'keyed'): Protocol | undefined {
  if (kind === 'map') return undefined;
  return kind === 'pairs' ? 3 : 2;
}

function writeDouble(text: string, dialect: Dialect, out: ReplySink): void {
  if (dialect === 2) out.header(BULK, text.length);
  else out.byte(DOUBLE);
  out.text(text);
  out.crlf();
}

function writeBoolean(value: boolean, dialect: Dialect, out: ReplySink): void {
  if (dialect === 2) out.header(INTEGER, value ? 1 : 0);
  else out.text(value ? '#t\r\n' : '#f\r\n');
}

/**
 * Writes the variant for the given protocol. The `peer` dialect carries both variants, as the only entry of a
 * map.
 */
function writeEither({ resp2, resp3 }: Reply & { kind: 'either' }, dialect: Dialect, out: ReplySink): void {
  if (dialect === 2) return encodeReply(resp2, dialect, out);
  if (dialect === 'peer') {
    out.text(variantAttribute('either'));
    out.header(MAP, 1);
    encodeReply(resp2, dialect, out);
  }
  encodeReply(resp3, dialect, out);
}

/** Writes a verbatim string. The format is truncated or padded with spaces to three characters. */
function writeVerbatim(format: string, bytes: Buffer, dialect: Dialect, out: ReplySink): void {
  if (dialect === 2) {
    writeBulk(BULK, bytes, out);
  } else {
    out.header(VERBATIM, bytes.length + 4);
    out.raw(Buffer.from(format.padEnd(3).slice(0, 3), 'latin1'));
    out.byte(COLON);
    out.raw(bytes);
    out.crlf();
  }
}

// Incremental encoding of large replies. Other clients can run between increments, and the part that is not
// yet encoded still shares its memory with the stored data. The output is identical to that of `encodeReply`.

/** Size of one increment. Smaller replies are encoded all at once. */
export const INCREMENT_BYTES = 32_768;
/**
 * A large string is not copied into the writer. It is passed on in chunks of this size, which a slow client
 * can read one at a time.
 */
const BULK_CHUNK_BYTES = 262_144;

/**
 * Encodes a reply, yielding after each increment. It yields either undefined or bytes that must be sent after
 * the writer's contents. Those bytes may be shared with the stored data and must not be modified.
 *
 * The reply never ends at a yield, so a caller that sends it in parts can recognize the last part.
 */
export function* encodeIncrementally(
  reply: Reply,
  dialect: Dialect,
  out: ReplyWriter,
): Generator<Buffer | undefined, void> {
  if (isPacked(reply)) {
    writeAggregateHeader(reply, dialect, out);
    yield* encodePacked(reply, dialect, out);
  } else if ('items' in reply) {
    writeAggregateHeader(reply, dialect, out);
    yield* encodeEach(reply.items, dialect, out);
  } else if ('entries' in reply) {
    writeAggregateHeader(reply, dialect, out);
    for (const entry of reply.entries) {
      if (out.length >= INCREMENT_BYTES) yield undefined;
      writeEntryHeader(reply.kind, dialect, out);
      if (isSmallEntry(entry)) for (const element of entry) encodeReply(element, dialect, out);
      else yield* encodeEach(entry, dialect, out);
    }
  } else if (reply.kind === 'either' && dialect !== 'peer') {
    yield* encodeIncrementally(dialect === 2 ? reply.resp2 : reply.resp3, dialect, out);
  } else if (reply.kind === 'bulk') {
    const { bytes } = reply;
    writeBulkHeader(bytes, out);
    for (let at = 0; at < bytes.length; at += BULK_CHUNK_BYTES)
      yield bytes.subarray(at, at + BULK_CHUNK_BYTES);
    out.crlf();
  } else {
    encodeReply(reply, dialect, out);
  }
}

function* encodeEach(
  items: readonly Reply[],
  dialect: Dialect,
  out: ReplyWriter,
): Generator<Buffer | undefined, void> {
  for (const item of items) {
    if (out.length >= INCREMENT_BYTES) yield undefined;
    if (estimateReplyBytes(item) < INCREMENT_BYTES) encodeReply(item, dialect, out);
    else yield* encodeIncrementally(item, dialect, out);
  }
}

/**
 * Writes the elements of a packed reply. Its chunks are passed on unchanged if they are valid in `dialect`.
 * Otherwise each element is decoded and encoded again.
 */
function* encodePacked(
  reply: PackedList | PackedEntries,
  dialect: Dialect,
  out: ReplyWriter,
): Generator<Buffer | undefined, void> {
  const { isDialectIndependent, chunks } = reply.packed;
  const nested = 'entries' in reply && dialect === nestingProtocol(reply.kind) ? reply.kind : undefined;
  if (nested === undefined && (dialect === 'peer' || isDialectIndependent)) {
    yield* chunks.slice(0, -1);
    return out.raw(chunks.at(-1)!);
  }
  let isFirst = true;
  for (const element of reply.elements()) {
    if (nested !== undefined && isFirst) writeEntryHeader(nested, dialect, out);
    isFirst = !isFirst;
    yield* encodeEach([element], dialect, out);
  }
}

function isSmallEntry([first, second]: readonly [Reply, Reply]): boolean {
  return estimateReplyBytes(first) + estimateReplyBytes(second) < INCREMENT_BYTES;
}
