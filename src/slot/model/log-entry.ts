/**
 * What a command entry of the log holds: everything that apply may depend on, decided once by the leader.
 *
 *   u8 version (1) | varint rules | u64 timeMs | u32 seedHigh | u32 seedLow | varint groups |
 *   per group: u8 kind (0 lone, 1 atomic) | varint commands | per command: varint argc | argc x (varint length, bytes)
 *
 * A group is what one client's request does (request-body.ts); a step of a unit, a split or a merge is written as a command, too (request-body-codec.ts).
 * An entry without groups is a clock entry: it only moves slot time.
 * `rules` is the cluster's feature level when the entry was made, so that replicas of different releases apply it alike.
 */
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { decodeArgv, decodeList, encodeArgv } from './list-codec.js';
import type { RequestBody } from './request-body.js';
import { bodyFromCommands, bodyToCommands } from './request-body-codec.js';

export const ENTRY_VERSION = 1;

export interface CommandEntry {
  readonly featureLevel: number;
  /** Slot time, whole milliseconds since the epoch. */
  readonly timeMs: number;
  readonly seedHigh: number;
  readonly seedLow: number;
  readonly bodies: readonly RequestBody[];
}

export function encodeEntry(entry: CommandEntry): Buffer {
  const out = new ByteWriter(ENTRY_HEADER_BYTES_MAX + maxEncodedBytesOfAll(entry.bodies));
  out.u8(ENTRY_VERSION).varint(entry.featureLevel).u64(entry.timeMs).u32(entry.seedHigh).u32(entry.seedLow);
  out.varint(entry.bodies.length);
  for (const body of entry.bodies) {
    const commands = bodyToCommands(body);
    out.u8(body.kind === 'atomic' ? 1 : 0).varint(commands.length);
    for (const argv of commands) encodeArgv(out, argv);
  }
  return out.finish();
}

/** The arguments alias `bytes`. Throws FormatError on anything that encodeEntry does not write. */
export function decodeEntry(bytes: Buffer): CommandEntry {
  const input = new ByteReader(bytes);
  const version = input.u8();
  if (version !== ENTRY_VERSION)
    throw new FormatError(`unsupported log entry version ${version}; expected ${ENTRY_VERSION}`);
  const featureLevel = input.varint();
  const timeMs = input.u64();
  const seedHigh = input.u32();
  const seedLow = input.u32();
  const bodies = decodeList(input, decodeRequestBody);
  input.end();
  return { featureLevel, timeMs, seedHigh, seedLow, bodies };
}

/** Reads an entry's stamp without decoding its commands. */
export function decodeEntryTimestamp(bytes: Buffer): number {
  const input = new ByteReader(bytes);
  input.u8();
  input.varint();
  return input.u64();
}

/** Most bytes that an entry takes besides its groups. */
export const ENTRY_HEADER_BYTES_MAX = 33;

/** An upper bound for the bytes that a group adds to an entry. */
export function maxEncodedBytes(body: RequestBody): number {
  let bytes = 8;
  for (const argv of bodyToCommands(body)) {
    bytes += 4;
    for (const argument of argv) bytes += argument.length + 5;
  }
  return bytes;
}

/** The number of arguments in the group as it is written. It bounds how many expired keys an entry removes (slot/apply/entry-execution.ts). */
export function argumentCountOf(body: RequestBody): number {
  let count = 0;
  for (const argv of bodyToCommands(body)) count += argv.length;
  return count;
}

function maxEncodedBytesOfAll(bodies: readonly RequestBody[]): number {
  let bytes = 0;
  for (const body of bodies) bytes += maxEncodedBytes(body);
  return bytes;
}

function decodeRequestBody(input: ByteReader): RequestBody {
  const kind = input.u8();
  if (kind > 1) throw new FormatError(`unknown request body kind ${kind}`);
  return bodyFromCommands(kind === 1 ? 'atomic' : 'lone', decodeList(input, decodeArgv));
}
