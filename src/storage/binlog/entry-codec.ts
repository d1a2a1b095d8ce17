/**
 * The binary encoding of a run of consecutive Raft log entries. The binlog and the peer protocol use the same
 * encoding.
 *
 * - A run is `varint first index | varint count (at least 1) | entries`.
 * - An entry is `varint term | u8 kind | varint length | data`.
 *
 * Indexes are consecutive, so only the first one is stored. Framing, checksums and replica IDs are added by
 * `storage/binlog/record.ts`.
 */
import { ByteReader, ByteWriter, FormatError, varintBytes } from '../../util/bytes.js';
import type { BinlogEntry } from './binlog.js';

/** Consecutive entries of one term. */
export interface TermRun {
  readonly first: number;
  readonly last: number;
  readonly term: number;
}

const KIND_CODES = { empty: 0, command: 1, configuration: 2 } as const;
const KINDS: readonly BinlogEntry['kind'][] = ['empty', 'command', 'configuration'];
/**
 * Typical size of an entry's term, kind and length. Used only to estimate buffer sizes and enforce limits.
 */
const ENTRY_OVERHEAD_BYTES = 8;

/** Encodes a run of entries, which must be non-empty and have consecutive indexes. */
export function encodeEntries(entries: readonly BinlogEntry[]): Buffer {
  const out = new ByteWriter(32 + estimateEntriesBytes(entries));
  writeEntries(out, entries);
  return out.finish();
}

export function writeEntries(out: ByteWriter, entries: readonly BinlogEntry[]): void {
  const first = entries[0];
  if (first === undefined) throw new FormatError('cannot encode an empty run of entries');
  out.varint(first.index).varint(entries.length);
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!;
    if (entry.index !== first.index + i) {
      throw new FormatError(
        `entries are not consecutive: expected index ${first.index + i}, got ${entry.index}`,
      );
    }
    out.varint(entry.term).u8(KIND_CODES[entry.kind]).bytes(entry.data);
  }
}

/** Returns the exact size of a non-empty run. */
export function encodedEntriesBytes(entries: readonly BinlogEntry[]): number {
  let bytes = varintBytes(entries[0]!.index) + varintBytes(entries.length);
  for (const { term, data } of entries)
    bytes += varintBytes(term) + 1 + varintBytes(data.length) + data.length;
  return bytes;
}

/**
 * Decodes a run of entries. Their data aliases `payload`, so the caller must not modify it, and it stays in
 * memory for as long as the entries do.
 */
export function decodeEntries(payload: Uint8Array): BinlogEntry[] {
  const entries: BinlogEntry[] = [];
  forEachEntry(payload, (index, term, kind, input, lengthBytes) => {
    entries.push({ index, term, kind, data: input.raw(lengthBytes) });
  });
  return entries;
}

/** The functions that the peer protocol uses (`rpc/codec/raft-codec.ts`). */
export const ENTRIES_CODEC = { encodedEntriesBytes, writeEntries, decodeEntries };

/**
 * Returns the indexes and terms of an encoded run, skipping over the entries' data. This is all that the
 * binlog index needs.
 */
export function decodeTermRuns(payload: Uint8Array): TermRun[] {
  const runs: TermRun[] = [];
  forEachEntry(payload, (index, term, _kind, input, lengthBytes) => {
    if (lengthBytes > input.remaining) throw new FormatError(`entry ${index} is truncated`);
    input.position += lengthBytes;
    extendRuns(runs, index, term);
  });
  return runs;
}

export function computeTermRuns(entries: readonly BinlogEntry[]): TermRun[] {
  const runs: TermRun[] = [];
  for (const entry of entries) extendRuns(runs, entry.index, entry.term);
  return runs;
}

/** Estimates the size of the entries on disk. Suitable for limits, but not for computing offsets. */
export function estimateEntriesBytes(entries: readonly BinlogEntry[]): number {
  let sum = 0;
  for (const entry of entries) sum += entry.data.length + ENTRY_OVERHEAD_BYTES;
  return sum;
}

type EntryVisitor = (
  index: number,
  term: number,
  kind: BinlogEntry['kind'],
  input: ByteReader,
  lengthBytes: number,
) => void;

/**
 * Calls `visit` for each encoded entry, with the reader positioned at the entry's data. `visit` must consume
 * the data.
 */
function forEachEntry(payload: Uint8Array, visit: EntryVisitor): void {
  const input = new ByteReader(payload);
  const first = input.varint();
  const count = input.varint();
  if (first < 1 || count < 1 || !Number.isSafeInteger(first + count)) {
    throw new FormatError(`invalid run of entries: first index ${first}, count ${count}`);
  }
  for (let i = 0; i < count; i++) {
    const term = input.varint();
    const code = input.u8();
    const kind = KINDS[code];
    if (kind === undefined) throw new FormatError(`unknown entry kind ${code}`);
    visit(first + i, term, kind, input, input.varint());
  }
  input.end();
}

function extendRuns(runs: TermRun[], index: number, term: number): void {
  const run = runs[runs.length - 1];
  if (run !== undefined && run.term === term) runs[runs.length - 1] = { first: run.first, last: index, term };
  else runs.push({ first: index, last: index, term });
}
