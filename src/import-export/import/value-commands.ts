/**
 * Turns values of an RDB file into the commands that make them. Pure.
 *
 * No command is larger than a piece, so a collection of any size takes little memory. All commands of a key go to its slot, in order. Small
 * streams go by RESTORE, which alone keeps everything about their groups. Large ones go by the commands that Redis writes into its append-only
 * file, which lose when each consumer was last seen. Values of modules go by RESTORE, too, but for large filters, which go in chunks.
 */

import { sealPayload } from '../../rdb/dump-payload.js';
import { bytesOfElements, chunksOf, comesInChunks, piecesOf } from '../../rdb/filter-chunks.js';
import {
  type Field,
  LATEST_FIELD_MS,
  type ModuleElement,
  type Part,
  type StreamEntry,
  type StreamRest,
} from '../../rdb/value.js';
import { writeValue } from '../../rdb/write-value.js';
import { grouped } from '../../util/group-by.js';
import { pushAll } from '../../util/lists.js';
import { type Argv, sizeOf, type Word } from '../client/command-encoding.js';
import { idText, producerCommands, streamRestCommands } from './stream-metadata-commands.js';

const PIECE_BYTES = 262_144;
const PIECE_ELEMENTS = 512;
const STRING_PIECE_BYTES = 4 * 1024 * 1024;
/** Largest filter that goes by RESTORE. */
const FILTER_BYTES_MAX = 16 * 1024 * 1024;
/** Largest stream that goes by RESTORE. */
const STREAM_BYTES_MAX = 1024 * 1024;

interface ModulePart extends Extract<Part, { kind: 'module' }> {
  readonly elements: ModuleElement[];
}

export class ValueCommands {
  private key: Buffer = Buffer.alloc(0);
  private expireAtMs: number | undefined;
  /** Entries of a stream that may still turn out to be small; undefined once it is large. */
  private entries: StreamEntry[] | undefined;
  private entriesBytes = 0;
  /** A module's value so far. */
  private moduleValue: ModulePart | undefined;

  /** `replaces`: the keys may exist already. */
  constructor(private readonly replaces: boolean) {}

  *begin(key: Buffer, expireAtMs: number | undefined): Generator<Argv> {
    this.key = key;
    this.expireAtMs = expireAtMs;
    this.entries = [];
    this.entriesBytes = 0;
    if (this.replaces) yield ['UNLINK', key];
  }

  *add(part: Part): Generator<Argv> {
    const { key } = this;
    switch (part.kind) {
      case 'string':
        return yield* this.addString(part.bytes);
      case 'list':
        return yield* inPieces(['RPUSH', key], part.elements, (element) => [element]);
      case 'set':
        return yield* inPieces(['SADD', key], part.elements, (element) => [element]);
      case 'zset':
        return yield* inPieces(['ZADD', key], part.members, ({ member, score }) => [
          scoreText(score),
          member,
        ]);
      case 'hash':
        yield* inPieces(['HSET', key], part.fields, (field) => [field.key, field.value]);
        return yield* expireFields(key, part.fields);
      case 'stream':
        yield* this.addEntries(part.entries);
        if (part.rest !== undefined) yield* this.endStream(part.rest);
        if (part.rest?.producers !== undefined) yield* producerCommands(key, part.rest.producers);
        return;
      case 'module':
        this.moduleValue ??= { ...part, elements: [] };
        pushAll(this.moduleValue.elements, part.elements);
    }
  }

  *end(): Generator<Argv> {
    const { moduleValue } = this;
    this.moduleValue = undefined;
    if (moduleValue !== undefined) yield* this.addModuleValue(moduleValue);
    if (this.expireAtMs !== undefined) yield ['PEXPIREAT', this.key, this.expireAtMs];
  }

  private *addModuleValue(value: ModulePart): Generator<Argv> {
    const { key } = this;
    if (!comesInChunks(value) || bytesOfElements(value.elements) <= FILTER_BYTES_MAX)
      return yield ['RESTORE', key, 0, sealPayload(writeValue(value)), 'REPLACE'];
    const { command, head, contents } = chunksOf(value);
    yield [command, key, 1, head];
    for (const [behind, piece] of piecesOf(contents)) yield [command, key, behind, piece];
  }

  private *addString(bytes: Buffer): Generator<Argv> {
    if (bytes.length <= STRING_PIECE_BYTES && this.expireAtMs !== undefined) {
      yield ['SET', this.key, bytes, 'PXAT', this.expireAtMs];
      this.expireAtMs = undefined;
      return;
    }
    yield ['SET', this.key, bytes.subarray(0, STRING_PIECE_BYTES)];
    for (let at = STRING_PIECE_BYTES; at < bytes.length; at += STRING_PIECE_BYTES)
      yield ['APPEND', this.key, bytes.subarray(at, at + STRING_PIECE_BYTES)];
  }

  private *addEntries(entries: readonly StreamEntry[]): Generator<Argv> {
    for (const entry of entries) this.entriesBytes += sizeOf(entry.words);
    if (this.entries !== undefined && this.entriesBytes <= STREAM_BYTES_MAX) {
      pushAll(this.entries, entries);
      return;
    }
    const all = [...(this.entries ?? []), ...entries];
    this.entries = undefined;
    for (const { id, words } of all) yield ['XADD', this.key, idText(id), ...words];
  }

  private *endStream(rest: StreamRest): Generator<Argv> {
    const { key, entries } = this;
    if (entries === undefined) return yield* streamRestCommands(key, rest);
    const payload = sealPayload(writeValue({ kind: 'stream', entries, rest }, true));
    yield ['RESTORE', key, 0, payload, 'REPLACE'];
  }
}

function* inPieces<Element>(
  head: Argv,
  elements: readonly Element[],
  wordsOf: (element: Element) => readonly Word[],
): Generator<Argv> {
  let argv: Word[] = [...head];
  let bytes = 0;
  let count = 0;
  for (const element of elements) {
    const words = wordsOf(element);
    pushAll(argv, words);
    bytes += sizeOf(words);
    count += 1;
    if (bytes < PIECE_BYTES && count < PIECE_ELEMENTS) continue;
    yield argv;
    argv = [...head];
    bytes = 0;
    count = 0;
  }
  if (count > 0) yield argv;
}

/** One command for all fields that expire at the same time. */
function* expireFields(key: Buffer, fields: readonly Field[]): Generator<Argv> {
  const mortal = fields.filter(({ expireAtMs }) => expireAtMs !== undefined);
  for (const [timeMs, expiring] of grouped(mortal, ({ expireAtMs }) =>
    Math.min(expireAtMs!, LATEST_FIELD_MS),
  )) {
    const names = expiring.map((field) => field.key);
    yield ['HPEXPIREAT', key, timeMs, 'FIELDS', names.length, ...names];
  }
}

function scoreText(score: number): string {
  if (Number.isFinite(score)) return String(score);
  return score > 0 ? 'inf' : '-inf';
}
