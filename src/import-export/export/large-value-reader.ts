/**
 * Reads a large value in chunks for export, so that it is never entirely in memory. The read is atomic: WATCH
 * detects a concurrent modification, and the value is then read again.
 *
 * RDB stores a value's length before its elements, and the length is known only at the end. The encoded
 * elements therefore go to the *spool*, a temporary file, and the caller writes the returned header followed
 * by the spool's contents.
 */

import { writeLength } from '../../rdb/strings.js';
import { FIELD_EXPIRY_MS_MAX, type Field, type Value } from '../../rdb/value.js';
import { writeCollectionHeader, writeElements } from '../../rdb/write-value.js';
import { parseDouble } from '../../resp/number.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import { ByteWriter } from '../../util/bytes.js';
import type { Argv } from '../client/command-encoding.js';
import { type CommandRunner, sendWithRetries } from '../client/command-runner.js';
import {
  parseScanReply,
  replyBytes,
  replyItems,
  replyNumber,
  replyStrings,
} from '../client/reply-accessors.js';
import type { Spool } from './spool.js';

const CHUNK_ELEMENTS = 1000;
const CHUNK_BYTES = 1024 * 1024;
const ATTEMPTS = 5;
const STRING_TYPE = 0;
/**
 * The minimum expiry written in a hash's header. RDB stores each field's expiry relative to 1 ms before this
 * time.
 */
const FIELD_EXPIRY_BASE_MS = 1;

export interface LargeValue {
  /** The RDB encoding that precedes the elements. The elements themselves are in the spool. */
  readonly head: Buffer;
  readonly expireAtMs: number | undefined;
}

/** One chunk of a value, and the cursor of the next chunk. `next` is undefined for the last chunk. */
interface Chunk {
  readonly value: Value;
  readonly next: string | undefined;
}

type ReadChunk = (at: string) => Promise<Chunk>;

export class LargeValueReader {
  constructor(
    private readonly runner: CommandRunner,
    private readonly env: Pick<Env, 'after'>,
    private readonly spool: Spool,
  ) {}

  /**
   * Returns undefined if the caller must read the value in a single command instead: its type cannot be read
   * in chunks, it changes too often, or it no longer exists.
   */
  async read(key: Buffer, type: string): Promise<LargeValue | undefined> {
    for (let attemptsLeft = ATTEMPTS; attemptsLeft > 0; attemptsLeft--) {
      await this.send(['WATCH', key]);
      const { connections } = this.runner;
      const expireAtMs = parseExpiryReply(await this.send(['PEXPIRETIME', key]));
      const head = await this.readOnce(key, type);
      const [, , execReply] = await sendWithRetries(this.runner, this.env, [
        ['MULTI'],
        ['EXISTS', key],
        ['EXEC'],
      ]);
      if (this.runner.connections !== connections) continue;
      const exists = replyNumber(replyItems(execReply)[0]) === 1;
      if (head === undefined || (execReply!.kind === 'array' && !exists)) return undefined;
      if (exists) return { head, expireAtMs };
    }
    return undefined;
  }

  private async readOnce(key: Buffer, type: string): Promise<Buffer | undefined> {
    this.spool.clear();
    switch (type) {
      case 'string':
        return this.readString(key);
      case 'list':
        return this.readChunks('list', (at) => this.readListChunk(key, Number(at)));
      case 'set':
        return this.readChunks('set', (at) => this.scanChunk('SSCAN', key, at, toSetValue));
      case 'zset':
        return this.readChunks('zset', (at) => this.scanChunk('ZSCAN', key, at, toSortedSetValue));
      case 'hash':
        return this.readHash(key);
      default:
        return undefined;
    }
  }

  private async readString(key: Buffer): Promise<Buffer> {
    let length = 0;
    for (;;) {
      const bytes = replyBytes(await this.send(['GETRANGE', key, length, length + CHUNK_BYTES - 1]))!;
      await this.spool.write(bytes);
      length += bytes.length;
      if (bytes.length < CHUNK_BYTES) break;
    }
    const out = new ByteWriter().u8(STRING_TYPE);
    writeLength(out, length);
    return out.finish();
  }

  private async readChunks(
    kind: 'hash' | 'list' | 'set' | 'zset',
    readChunk: ReadChunk,
    times?: { firstExpiryMs: number },
  ): Promise<Buffer> {
    let count = 0;
    for (let at: string | undefined = '0'; at !== undefined; ) {
      const { value, next } = await readChunk(at);
      for (const bytes of writeElements(value)) await this.spool.write(bytes);
      if ('count' in value) count += value.count;
      at = next;
    }
    const out = new ByteWriter();
    writeCollectionHeader(out, { kind, count, ...times });
    return out.finish();
  }

  /**
   * Hashes with field expiries have a different RDB encoding. If the first pass finds a field with an expiry,
   * the hash is read again in that encoding.
   */
  private async readHash(key: Buffer): Promise<Buffer> {
    let expires = false;
    const read = (times?: { firstExpiryMs: number }): Promise<Buffer> =>
      this.readChunks(
        'hash',
        async (at) => {
          const { value, next } = await this.scanChunk('HSCAN', key, at, toHashValue);
          const fields = await this.withFieldExpiries(key, [...(value as Value & { kind: 'hash' }).fields]);
          expires ||= fields.some(({ expireAtMs }) => expireAtMs !== undefined);
          return { value: { kind: 'hash', count: fields.length, fields, ...times }, next };
        },
        times,
      );
    const head = await read();
    if (!expires) return head;
    this.spool.clear();
    return read({ firstExpiryMs: FIELD_EXPIRY_BASE_MS });
  }

  private async withFieldExpiries(key: Buffer, fields: readonly Field[]): Promise<readonly Field[]> {
    if (fields.length === 0) return fields;
    const names = fields.map((field) => field.key);
    const times = replyItems(await this.send(['HPEXPIRETIME', key, 'FIELDS', names.length, ...names]));
    return fields.map((field, at) => {
      const expireAtMs = parseExpiryReply(times[at]);
      return expireAtMs === undefined
        ? field
        : { ...field, expireAtMs: Math.min(expireAtMs, FIELD_EXPIRY_MS_MAX) };
    });
  }

  private async readListChunk(key: Buffer, from: number): Promise<Chunk> {
    const elements = replyStrings(await this.send(['LRANGE', key, from, from + CHUNK_ELEMENTS - 1]));
    const next = elements.length < CHUNK_ELEMENTS ? undefined : String(from + CHUNK_ELEMENTS);
    return { value: { kind: 'list', count: elements.length, elements }, next };
  }

  private async scanChunk(
    command: string,
    key: Buffer,
    cursor: string,
    toValue: (items: readonly Buffer[]) => Value,
  ): Promise<Chunk> {
    const { next, elements } = parseScanReply(
      await this.send([command, key, cursor, 'COUNT', CHUNK_ELEMENTS]),
    );
    return { value: toValue(elements), next };
  }

  private async send(argv: Argv): Promise<Reply> {
    const [reply] = await sendWithRetries(this.runner, this.env, [argv]);
    return reply!;
  }
}

function toSetValue(elements: readonly Buffer[]): Value {
  return { kind: 'set', count: elements.length, elements };
}

function toHashValue(items: readonly Buffer[]): Value {
  const fields = mapPairs(items, (key, value) => ({ key, value }));
  return { kind: 'hash', count: fields.length, fields };
}

function toSortedSetValue(items: readonly Buffer[]): Value {
  const members = mapPairs(items, (member, score) => ({
    member,
    score: parseDouble(score.toString('latin1'))!,
  }));
  return { kind: 'zset', count: members.length, members };
}

function mapPairs<Pair>(items: readonly Buffer[], toPair: (first: Buffer, second: Buffer) => Pair): Pair[] {
  return Array.from({ length: items.length / 2 }, (_, at) => toPair(items[2 * at]!, items[2 * at + 1]!));
}

export function parseExpiryReply(reply: Reply | undefined): number | undefined {
  const timeMs = replyNumber(reply) ?? 0;
  return timeMs > 0 ? timeMs : undefined;
}
