/**
 * Stream entry IDs. An ID has the form `milliseconds-sequence`, where each part has 64 bits. It is
 * represented as one 128-bit integer, so IDs can be compared and incremented as numbers.
 */
import { CommandError } from '../core/command-spec.js';

export type StreamId = bigint;

const HALF_BITS = 64n;
export const SEQUENCE_MAX = 2n ** HALF_BITS - 1n;
export const ID_MAX = 2n ** (2n * HALF_BITS) - 1n;
export const ID_BYTES = 16;

export function createId(ms: bigint, sequence: bigint): StreamId {
  return (ms << HALF_BITS) | sequence;
}

export function idMs(id: StreamId): bigint {
  return id >> HALF_BITS;
}

export function idSequence(id: StreamId): bigint {
  return id & SEQUENCE_MAX;
}

export function formatId(id: StreamId): string {
  return `${idMs(id)}-${idSequence(id)}`;
}

/** IDs are converted through a `DataView`, whose 64-bit accessors are much faster than those of `Buffer`. */
const scratch = new Uint8Array(ID_BYTES);
const scratchView = new DataView(scratch.buffer);

export function writeId(out: Buffer, id: StreamId, at: number): void {
  if (id < 0n || id > ID_MAX) throw new RangeError(`stream ID ${id} is out of range`);
  scratchView.setBigUint64(0, idMs(id));
  // The setter keeps only the low 64 bits.
  scratchView.setBigUint64(8, id);
  out.set(scratch, at);
}

export function readId(bytes: Buffer, at: number): StreamId {
  if (at < 0 || at + ID_BYTES > bytes.length) throw new RangeError(`there is no stream ID at offset ${at}`);
  for (let i = 0; i < ID_BYTES; i++) scratch[i] = bytes[at + i]!;
  return createId(scratchView.getBigUint64(0), scratchView.getBigUint64(8));
}

const INVALID_ID = 'ERR Invalid stream ID specified as stream command argument';
const ID_TEXT_BYTES_MAX = 127;
/** Redis parses each part with `strtoull`, so a plus sign and leading zeros are allowed. */
const ID_TEXT = /^(\+?\d+)(?:-(\+?\d+|\*))?$/;

export interface PartialId {
  readonly ms: bigint;
  /**
   * Undefined if only milliseconds were given. `next` means that the sequence number is generated (`ms-*`).
   */
  readonly sequence: bigint | 'next' | undefined;
}

/** Parses an ID. Returns undefined if it is invalid. */
export function parseId(bytes: Buffer): PartialId | undefined {
  if (bytes.length > ID_TEXT_BYTES_MAX) return undefined;
  const match = ID_TEXT.exec(bytes.toString('latin1'));
  if (match === null) return undefined;
  const ms = parseUnsigned(match[1]!);
  const sequenceText = match[2];
  const sequence =
    sequenceText === undefined ? undefined : sequenceText === '*' ? 'next' : parseUnsigned(sequenceText);
  const isTooLarge = ms > SEQUENCE_MAX || (typeof sequence === 'bigint' && sequence > SEQUENCE_MAX);
  return isTooLarge ? undefined : { ms, sequence };
}

function parseUnsigned(digits: string): bigint {
  return BigInt(digits.startsWith('+') ? digits.slice(1) : digits);
}

/** Parses an explicit ID. If it has no sequence number, `missingSequence` is used. */
export function idArgument(bytes: Buffer, missingSequence = 0n): StreamId {
  const id = parseId(bytes);
  if (id === undefined || id.sequence === 'next') throw new CommandError(INVALID_ID);
  return createId(id.ms, id.sequence ?? missingSequence);
}

/** Parses the ID of a new entry, which may also have the form `ms-*`. */
export function newIdArgument(bytes: Buffer): PartialId {
  const id = parseId(bytes);
  if (id === undefined) throw new CommandError(INVALID_ID);
  return id;
}

/** An inclusive range of IDs. It is empty if `from` is greater than `to`. */
export interface IdRange {
  readonly from: StreamId;
  readonly to: StreamId;
}

export function rangeArguments(start: Buffer, end: Buffer): IdRange {
  return { from: startArgument(start), to: endArgument(end) };
}

export const ALL_IDS: IdRange = { from: 0n, to: ID_MAX };

/** Parses the start of a range: `-`, `+`, an ID, or an exclusive ID written as `(id`. */
export function startArgument(bytes: Buffer): StreamId {
  if (!isExclusive(bytes)) return boundArgument(bytes, 0n);
  const id = idArgument(bytes.subarray(1));
  if (id === ID_MAX) throw new CommandError('ERR invalid start ID for the interval');
  return id + 1n;
}

function endArgument(bytes: Buffer): StreamId {
  if (!isExclusive(bytes)) return boundArgument(bytes, SEQUENCE_MAX);
  const id = idArgument(bytes.subarray(1), SEQUENCE_MAX);
  if (id === 0n) throw new CommandError('ERR invalid end ID for the interval');
  return id - 1n;
}

const EXCLUSIVE_PREFIX = 40;

function isExclusive(bytes: Buffer): boolean {
  return bytes.length > 1 && bytes[0] === EXCLUSIVE_PREFIX;
}

export function boundArgument(bytes: Buffer, missingSequence: bigint): StreamId {
  const text = bytes.length === 1 ? bytes.toString('latin1') : '';
  if (text === '-') return 0n;
  return text === '+' ? ID_MAX : idArgument(bytes, missingSequence);
}
