/**
 * Converts the values of an RDB file into the commands that recreate them.
 *
 * Collections are written in chunks of limited size, so a collection of any size needs little memory. All
 * commands for a key go to the same shard, in order.
 *
 * Small streams are written with RESTORE, which is the only way to preserve all consumer group state. Large
 * streams use the commands that Redis writes to its append-only file, which lose each consumer's last-seen
 * time and the pending entries of deleted messages. Restoring the groups first, as a scan import does, is not
 * possible, because RDB data has them after the entries. Module values also use RESTORE, except for large
 * filters, which are loaded in chunks.
 */

import { encodeDumpPayload } from '../../rdb/dump-payload.js';
import { formatKey } from '../../rdb/file-reader.js';
import {
  splitIntoChunks,
  supportsLoadChunk,
  toFilterChunks,
  totalStringBytes,
} from '../../rdb/filter-chunks.js';
import {
  FIELD_EXPIRY_MS_MAX,
  type Field,
  type ModuleElement,
  type StreamEntry,
  type StreamMetadata,
  type ValuePart,
} from '../../rdb/value.js';
import { writeValue } from '../../rdb/write-value.js';
import { pushAll } from '../../util/lists.js';
import type { CollectionPart } from '../client/collection-chunks.js';
import { type Arg, type Argv, estimateCommandBytes } from '../client/command-encoding.js';
import {
  countPossiblyDeletedPending,
  formatStreamId,
  producerCommands,
  streamMetadataCommands,
} from './stream-metadata-commands.js';

const CHUNK_BYTES = 262_144;
const CHUNK_ELEMENTS = 512;
const STRING_CHUNK_BYTES = 4 * 1024 * 1024;
/** The largest Bloom or cuckoo filter that is written with RESTORE. */
const FILTER_BYTES_MAX = 16 * 1024 * 1024;
/** The largest stream that is written with RESTORE. */
const STREAM_BYTES_MAX = 1024 * 1024;

interface ModulePart extends Extract<ValuePart, { kind: 'module' }> {
  readonly elements: ModuleElement[];
}

/**
 * Converts one key at a time. Call `begin`, then `add` for each part of the value as the RDB parser produces
 * it, and then `end`. Each call yields the commands to send next.
 */
export class ValueCommands {
  private key: Buffer = Buffer.alloc(0);
  private expireAtMs: number | undefined;
  /**
   * The buffered entries of the current stream, while it is small enough for RESTORE. Undefined once it is
   * too large.
   */
  private entries: StreamEntry[] | undefined;
  private entriesBytes = 0;
  /** The part of the current module value that has been read so far. */
  private moduleValue: ModulePart | undefined;

  /** If `replaces` is true, keys may already exist and are deleted first. */
  constructor(
    private readonly replaces: boolean,
    private readonly reportSkipped?: (what: string) => void,
  ) {}

  *begin(key: Buffer, expireAtMs: number | undefined): Generator<Argv> {
    this.key = key;
    this.expireAtMs = expireAtMs;
    this.entries = [];
    this.entriesBytes = 0;
    if (this.replaces) yield ['UNLINK', key];
  }

  *add(part: ValuePart): Generator<Argv> {
    const { key } = this;
    switch (part.kind) {
      case 'string':
        return yield* this.addString(part.bytes);
      case 'list':
      case 'set':
      case 'zset':
      case 'hash':
        return yield* collectionCommands(key, part);
      case 'stream':
        yield* this.addEntries(part.entries);
        if (part.metadata !== undefined) yield* this.endStream(part.metadata);
        if (part.metadata?.producers !== undefined) yield* producerCommands(key, part.metadata.producers);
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
    if (!supportsLoadChunk(value) || totalStringBytes(value.elements) <= FILTER_BYTES_MAX)
      return yield ['RESTORE', key, 0, encodeDumpPayload(writeValue(value)), 'REPLACE'];
    const { command, header, contents } = toFilterChunks(value);
    yield [command, key, 1, header];
    for (const [cursor, chunk] of splitIntoChunks(contents)) yield [command, key, cursor, chunk];
  }

  private *addString(bytes: Buffer): Generator<Argv> {
    if (bytes.length <= STRING_CHUNK_BYTES && this.expireAtMs !== undefined) {
      yield ['SET', this.key, bytes, 'PXAT', this.expireAtMs];
      this.expireAtMs = undefined;
      return;
    }
    yield ['SET', this.key, bytes.subarray(0, STRING_CHUNK_BYTES)];
    for (let at = STRING_CHUNK_BYTES; at < bytes.length; at += STRING_CHUNK_BYTES)
      yield ['APPEND', this.key, bytes.subarray(at, at + STRING_CHUNK_BYTES)];
  }

  private *addEntries(entries: readonly StreamEntry[]): Generator<Argv> {
    for (const entry of entries) this.entriesBytes += estimateCommandBytes(entry.fieldsAndValues);
    if (this.entries !== undefined && this.entriesBytes <= STREAM_BYTES_MAX) {
      pushAll(this.entries, entries);
      return;
    }
    const all = [...(this.entries ?? []), ...entries];
    this.entries = undefined;
    for (const { id, fieldsAndValues } of all)
      yield ['XADD', this.key, formatStreamId(id), ...fieldsAndValues];
  }

  private *endStream(metadata: StreamMetadata): Generator<Argv> {
    const { key, entries } = this;
    if (entries === undefined) {
      const count = countPossiblyDeletedPending(metadata);
      if (count > 0)
        this.reportSkipped?.(
          `any pending entries of deleted messages in the large stream ${formatKey(key)} (at most ${count}); only --scan copies them`,
        );
      return yield* streamMetadataCommands(key, metadata);
    }
    const payload = encodeDumpPayload(writeValue({ kind: 'stream', entries, metadata }, true));
    yield ['RESTORE', key, 0, payload, 'REPLACE'];
  }
}

/** Yields the commands that add the elements of `part` to a collection. */
export function* collectionCommands(key: Buffer, part: CollectionPart): Generator<Argv> {
  switch (part.kind) {
    case 'list':
      return yield* chunkedCommands(['RPUSH', key], part.elements, (element) => [element]);
    case 'set':
      return yield* chunkedCommands(['SADD', key], part.elements, (element) => [element]);
    case 'zset':
      return yield* chunkedCommands(['ZADD', key], part.members, ({ member, score }) => [
        formatScore(score),
        member,
      ]);
    case 'hash':
      yield* chunkedCommands(['HSET', key], part.fields, (field) => [field.key, field.value]);
      return yield* expireFields(key, part.fields);
  }
}

function* chunkedCommands<Element>(
  prefix: Argv,
  elements: readonly Element[],
  toArgs: (element: Element) => readonly Arg[],
): Generator<Argv> {
  let argv: Arg[] = [...prefix];
  let bytes = 0;
  let count = 0;
  for (const element of elements) {
    const args = toArgs(element);
    pushAll(argv, args);
    bytes += estimateCommandBytes(args);
    count += 1;
    if (bytes < CHUNK_BYTES && count < CHUNK_ELEMENTS) continue;
    yield argv;
    argv = [...prefix];
    bytes = 0;
    count = 0;
  }
  if (count > 0) yield argv;
}

/** Yields one HPEXPIREAT command for each distinct field expiry time. */
function* expireFields(key: Buffer, fields: readonly Field[]): Generator<Argv> {
  const volatile = fields.filter(({ expireAtMs }) => expireAtMs !== undefined);
  for (const [timeMs, expiring] of Map.groupBy(volatile, ({ expireAtMs }) =>
    Math.min(expireAtMs!, FIELD_EXPIRY_MS_MAX),
  )) {
    const names = expiring.map((field) => field.key);
    yield ['HPEXPIREAT', key, timeMs, 'FIELDS', names.length, ...names];
  }
}

function formatScore(score: number): string {
  if (Number.isFinite(score)) return String(score);
  return score > 0 ? 'inf' : '-inf';
}
