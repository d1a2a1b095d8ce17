/**
 * On-disk encoding of the two main kinds of storage engine values. A *record* holds one Redis key's type,
 * expiry and value. The *meta row* describes a *state* (one replica's data) as of its last checkpoint.
 *
 *   record  u8 version (1) | u8 type | u8 has expiry | [u64 expireAtMs] | value
 *   type    1 string, 2 hash, 3 set, 4 sorted set, 5 list, 6 long string, 7 stream, 8 and up: module types
 *   meta    u8 version (1) | varint appliedIndex | varint appliedTerm | u64 timeMs | varint keys | configuration
 *
 * The value is a string's bytes, or the encoded body of a collection or long string
 * (`slot/state/values/body-codec.ts`). For types with a header, the header's varint length and bytes come
 * first. `util/data-types.ts` assigns the type codes.
 */

import type { Configuration } from '../../raft/message.js';
import {
  allocateShortLived,
  ByteReader,
  ByteWriter,
  FormatError,
  sliceOf,
  toLatin1From,
  writeLatin1,
} from '../../util/bytes.js';
import { KINDS_BY_CODE } from '../../util/data-types.js';
import { decodeList } from '../model/list-codec.js';
import type { KeyRecord } from '../model/txn.js';
import { isCollection, type LongString } from '../model/value-body.js';
import { type CompactRecord, minDefined, TEXT_BYTES_MAX, toCompactRecord } from './pool/cached-record.js';
import {
  decodeAfterHead,
  decodeBody,
  decodeFieldExpiry,
  decodeLongString,
  encodeBody,
  encodeBytes,
  encodeLongString,
  FIELD_EXPIRY_BYTES_MAX,
  isExpiringForm,
  isInlineForm,
} from './values/body-codec.js';

const VERSION = 1;
const STRING = KINDS_BY_CODE.indexOf('string');
/** This type exists only on disk. Everywhere else a long string has the kind `string`. */
const LONG_STRING = 6;

/** The metadata that a checkpoint writes for a state, in the same atomic batch as the records. */
export interface StateMeta {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** Timestamp of the last applied entry, as assigned by the leader. */
  readonly timeMs: number;
  readonly keys: number;
  readonly configuration: Configuration;
}

const STRING_HEAD = Buffer.from([VERSION, STRING, 0]);
const EXPIRING_STRING_HEAD = Buffer.concat([Buffer.from([VERSION, STRING, 1]), Buffer.alloc(8)]);

/** Returns the bytes that precede the value in a string's record. They are valid until the next call. */
export function borrowStringHead(expireAtMs: number | undefined): Buffer {
  if (expireAtMs === undefined) return STRING_HEAD;
  EXPIRING_STRING_HEAD.writeUInt32BE(Math.floor(expireAtMs / 4294967296), 3);
  EXPIRING_STRING_HEAD.writeUInt32BE(expireAtMs % 4294967296, 7);
  return EXPIRING_STRING_HEAD;
}

export function encodeRecord(record: CompactRecord): Buffer {
  if (typeof record === 'string') return encodeText(record, undefined);
  if (record.kind === 'text') return encodeText(record.text, record.expireAtMs);
  if (record.kind === 'string' && Buffer.isBuffer(record.value))
    return encodeText(record.value, record.expireAtMs);
  const hasExpiry = record.expireAtMs !== undefined;
  const out = new ByteWriter();
  out
    .u8(VERSION)
    .u8(record.kind === 'string' ? LONG_STRING : KINDS_BY_CODE.indexOf(record.kind))
    .u8(hasExpiry ? 1 : 0);
  if (record.expireAtMs !== undefined) out.u64(record.expireAtMs);
  if (record.kind === 'string') encodeLongString(out, record.value as LongString);
  else {
    if ('head' in record) out.latin1(record.head);
    if ('bytes' in record) encodeBytes(out, record.bytes);
    else encodeBody(out, record.kind, record.body);
  }
  return out.finish();
}

function encodeText(text: string | Buffer, expireAtMs: number | undefined): Buffer {
  const head = borrowStringHead(expireAtMs);
  const headerBytes = head.length;
  const out = allocateShortLived(headerBytes + text.length);
  for (let at = 0; at < headerBytes; at++) out[at] = head[at]!;
  if (typeof text === 'string') writeLatin1(text, out, headerBytes);
  else out.set(text, headerBytes);
  return out;
}

/** Decodes a record into the form in which it is cached, which keeps no reference to `bytes`. */
export function decodeCompactRecord(bytes: Buffer): CompactRecord {
  const isString = bytes[0] === VERSION && bytes[1] === STRING;
  const isShort = bytes.length - valueOffset(bytes) <= TEXT_BYTES_MAX;
  if (isString && isShort && bytes[2] === 0) return toLatin1From(bytes, 3);
  // Only a string above `TEXT_BYTES_MAX` would keep a slice of its input.
  return toCompactRecord(decodeRecord(isString && !isShort ? Buffer.from(bytes) : bytes));
}

export function decodeRecord(bytes: Buffer): KeyRecord {
  if (bytes[0] === VERSION && bytes[1] === STRING && bytes[2] === 0)
    return { kind: 'string', value: sliceOf(bytes, STRING_HEAD.length), expireAtMs: undefined };
  const input = new ByteReader(bytes);
  expectVersion(input);
  const type = input.u8();
  const kind = kindOfType(type);
  const expireAtMs = input.u8() === 1 ? input.u64() : undefined;
  if (type === LONG_STRING) return { kind: 'string', value: decodeLongString(input), expireAtMs };
  if (kind === 'string') return { kind, value: input.raw(input.remaining), expireAtMs };
  if (isCollection(kind)) {
    const body = decodeBody(input, kind);
    input.end();
    return { kind, body, expireAtMs };
  }
  const head = input.latin1();
  const content = decodeAfterHead(input, kind);
  input.end();
  return { kind, head, ...content, expireAtMs } as KeyRecord;
}

/** Returns the offset of the value in an encoded record. It follows the version, the type and the optional expiry. */
function valueOffset(bytes: Buffer): number {
  return bytes[2] === 1 ? 11 : 3;
}

/** Returns the length of the part of an encoded record that `decodeRecordHead` needs. */
export function recordHeadBytes(bytes: Buffer): number {
  const headerBytes = valueOffset(bytes);
  const hasFieldExpiry = KINDS_BY_CODE[bytes[1]!] === 'hash' && isExpiringForm(bytes[headerBytes]);
  if (hasFieldExpiry) return headerBytes + FIELD_EXPIRY_BYTES_MAX;
  return KINDS_BY_CODE[bytes[1]!] === 'hash' ? headerBytes + 1 : headerBytes;
}

/**
 * Returns true if the bytes are a string record without its value, which decodes as an empty string. Replacing
 * such a record requires nothing else, because it has no pages.
 */
export function isStringHead(bytes: Buffer): boolean {
  return KINDS_BY_CODE[bytes[1]!] === 'string' && bytes.length === recordHeadBytes(bytes);
}

/** Returns the head of a string record, and any other record as it is. */
export function withoutStringValue(bytes: Buffer): Buffer {
  return bytes[1] === STRING ? bytes.subarray(0, valueOffset(bytes)) : bytes;
}

/** Returns true if the head of an encoded record shows that the key has no pages. */
export function headRulesOutPages(bytes: Buffer): boolean {
  const type = KINDS_BY_CODE[bytes[1]!];
  return type === 'string' || (type === 'hash' && isInlineForm(bytes[valueOffset(bytes)]));
}

/** Decodes a record's type and the time at which its key expires (see `expiryOf`), from its first bytes. */
export function decodeRecordHead(bytes: Buffer): {
  readonly kind: KeyRecord['kind'];
  readonly expireAtMs: number | undefined;
} {
  const input = new ByteReader(bytes);
  expectVersion(input);
  const kind = kindOfType(input.u8());
  const keyMs = input.u8() === 1 ? input.u64() : undefined;
  const fieldsMs =
    kind === 'hash' && isExpiringForm(input.u8()) ? decodeFieldExpiry(input).lastMs : undefined;
  return { kind, expireAtMs: minDefined(keyMs, fieldsMs) };
}

/** Decodes the key's own expiry time, without regard to its fields, from the first bytes of its record. */
export function decodeKeyExpiry(bytes: Buffer): number | undefined {
  return bytes[2] === 1 ? new ByteReader(bytes, 3).u64() : undefined;
}

function kindOfType(type: number): KeyRecord['kind'] {
  const kind = type === LONG_STRING ? 'string' : KINDS_BY_CODE[type];
  if (kind === undefined) throw new FormatError(`unknown record type ${type}`);
  return kind;
}

export function encodeMeta(meta: StateMeta): Buffer {
  const out = new ByteWriter();
  out.u8(VERSION).varint(meta.appliedIndex).varint(meta.appliedTerm).u64(meta.timeMs).varint(meta.keys);
  encodeConfiguration(out, meta.configuration);
  return out.finish();
}

export function decodeMeta(bytes: Buffer): StateMeta {
  const input = new ByteReader(bytes);
  expectVersion(input);
  const appliedIndex = input.varint();
  const appliedTerm = input.varint();
  const timeMs = input.u64();
  const keys = input.varint();
  const configuration = decodeConfiguration(input);
  input.end();
  return { appliedIndex, appliedTerm, timeMs, keys, configuration };
}

export function encodeConfiguration(out: ByteWriter, configuration: Configuration): void {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = configuration;
  for (const members of [voters, votersOutgoing, learners, learnersNext]) {
    out.varint(members.length);
    for (const member of members) out.varint(member);
  }
  out.u8(autoLeave ? 1 : 0);
}

export function decodeConfiguration(input: ByteReader): Configuration {
  const members = (): number[] => decodeList(input, () => input.varint());
  const voters = members();
  const votersOutgoing = members();
  const learners = members();
  const learnersNext = members();
  return { voters, votersOutgoing, learners, learnersNext, autoLeave: input.u8() === 1 };
}

function expectVersion(input: ByteReader): void {
  const version = input.u8();
  if (version !== VERSION)
    throw new FormatError(`unsupported record version ${version}; expected ${VERSION}`);
}
