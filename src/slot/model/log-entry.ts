/**
 * Encoding of the Raft log entries that carry commands. An entry contains every input that applying it may
 * depend on, including the timestamp and the random seed. The leader chooses these once, so that all replicas
 * compute the same result.
 *
 *   entry = u8 version (1 or 2) | varint featureLevel | u64 timeMs | u32 seedHigh | u32 seedLow |
 *           varint count | count x body | in version 2: receipts
 *   body  = u8 kind (0 pipelined, 1 atomic) | varint commands |
 *           per command: varint argc | argc x (varint length, bytes)
 *
 * Each body is the payload of one request (`slot/model/request-body.ts`). Internal commands are encoded like
 * client commands (`slot/model/request-body-codec.ts`). An entry without bodies is a *clock entry*, which
 * only advances slot time.
 *
 * Version 2 is used only for an entry that has receipts for forwarded writes (`slot/model/receipts.ts`). They do
 * not affect the replicated state.
 *
 * `featureLevel` is the cluster's feature level when the entry was proposed. It lets replicas of different
 * releases apply the entry identically.
 */

import { PARTS_LEVEL } from '../../cluster/features.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { changesInterval, type DigestStep } from './internal-commands.js';
import { decodeArgv, decodeList, encodeArgv } from './list-codec.js';
import { decodeReceipts, encodeReceipts, maxReceiptBytes, type Receipt } from './receipts.js';
import type { RequestBody } from './request-body.js';
import { bodyFromCommands, bodyToCommands, isEncodedVerbatim } from './request-body-codec.js';

export const ENTRY_VERSION = 1;
const ENTRY_VERSION_WITH_RECEIPTS = 2;

/**
 * No other client's commands are added to an entry once it has this many arguments, which take about two milliseconds to apply. Its
 * clients can then send their next commands while later entries are being applied.
 */
export const ENTRY_ARGUMENTS_TARGET = 512;

export interface CommandEntry {
  readonly featureLevel: number;
  /**
   * The entry's timestamp in whole milliseconds since the Unix epoch. It comes from *slot time*, the leader's
   * clock for this Raft group, which decides when keys expire.
   */
  readonly timeMs: number;
  readonly seedHigh: number;
  readonly seedLow: number;
  readonly bodies: readonly RequestBody[];
  readonly receipts?: readonly Receipt[] | undefined;
}

export function encodeEntry(entry: CommandEntry): Buffer {
  const { receipts } = entry;
  const out = new ByteWriter(maxEntryBytes(entry));
  out.u8(receipts === undefined ? ENTRY_VERSION : ENTRY_VERSION_WITH_RECEIPTS);
  out.varint(entry.featureLevel).u64(entry.timeMs).u32(entry.seedHigh).u32(entry.seedLow);
  out.varint(entry.bodies.length);
  for (const body of entry.bodies) {
    const commands = bodyToCommands(body);
    out.u8(body.kind === 'atomic' ? 1 : 0).varint(commands.length);
    for (const argv of commands) encodeArgv(out, argv);
  }
  if (receipts !== undefined) encodeReceipts(out, receipts);
  return out.finish();
}

/**
 * Decodes an entry. The returned arguments alias `bytes`. Throws `FormatError` on any input that
 * `encodeEntry` cannot produce.
 */
export function decodeEntry(bytes: Buffer): CommandEntry {
  const input = new ByteReader(bytes);
  const version = input.u8();
  if (version !== ENTRY_VERSION && version !== ENTRY_VERSION_WITH_RECEIPTS)
    throw new FormatError(`unsupported log entry version ${version}; expected 1 or 2`);
  const featureLevel = input.varint();
  const timeMs = input.u64();
  const seedHigh = input.u32();
  const seedLow = input.u32();
  const bodies = decodeList(input, decodeRequestBody);
  const receipts = version === ENTRY_VERSION ? undefined : decodeReceipts(input, bodies.length);
  input.end();
  return receipts === undefined
    ? { featureLevel, timeMs, seedHigh, seedLow, bodies }
    : { featureLevel, timeMs, seedHigh, seedLow, bodies, receipts };
}

/** Returns true if encoding and decoding the entry would yield an equal one, so that its proposer need not decode it. */
export function isDecodedVerbatim({ bodies }: CommandEntry): boolean {
  return bodies.every(isEncodedVerbatim);
}

/** Reads an entry's timestamp without decoding its commands. */
export function decodeEntryTimestamp(bytes: Buffer): number {
  const input = new ByteReader(bytes);
  input.u8();
  input.varint();
  return input.u64();
}

/** Maximum size of an entry, excluding its request bodies and receipts. */
export const ENTRY_HEADER_BYTES_MAX = 33;

/** Returns an upper bound on the bytes that a request body adds to an entry. */
export function maxEncodedBytes(body: RequestBody): number {
  let bytes = 8;
  for (const argv of bodyToCommands(body)) {
    bytes += 4;
    for (const argument of argv) bytes += argument.length + 5;
  }
  return bytes;
}

/**
 * Returns the number of arguments in the encoded body. This number limits how many expired keys an entry
 * removes (`slot/apply/entry-execution.ts`).
 */
export function argumentCountOf(body: RequestBody): number {
  let count = 0;
  for (const argv of bodyToCommands(body)) count += argv.length;
  return count;
}

function maxEntryBytes({ bodies, receipts }: CommandEntry): number {
  let bytes = ENTRY_HEADER_BYTES_MAX;
  for (const body of bodies) bytes += maxEncodedBytes(body);
  if (receipts !== undefined) for (const { replies } of receipts) bytes += maxReceiptBytes(replies);
  return bytes;
}

function decodeRequestBody(input: ByteReader): RequestBody {
  const kind = input.u8();
  if (kind > 1) throw new FormatError(`unknown request body kind ${kind}`);
  return bodyFromCommands(kind === 1 ? 'atomic' : 'pipelined', decodeList(input, decodeArgv));
}

/**
 * Returns true if the entry removes no expired keys. The key counts of a split or merge must stay correct, and a part
 * must find the state that its transaction has read. The entry with a slot's range may precede a part, and the leader
 * may have applied a resolution early.
 */
export function keepsExpiredKeys({ bodies: [first], featureLevel }: CommandEntry): boolean {
  if (first?.kind !== 'step') return false;
  const { kind } = first.command;
  return (
    kind === 'part' ||
    kind === 'resolve' ||
    (kind === 'initialRange' && featureLevel >= PARTS_LEVEL) ||
    changesInterval(first.command)
  );
}

/** Returns what to hash, if this is an entry of the consistency check. */
export function digestStepOf({ bodies, featureLevel }: CommandEntry): DigestStep | undefined {
  const first = bodies[0];
  return first?.kind === 'step' && first.command.kind === 'digest'
    ? { ...first.command, featureLevel }
    : undefined;
}
