/**
 * Reads a large value in chunks for export, so that it is never entirely in memory. The read is atomic: WATCH
 * detects a concurrent modification, and the value is then read again.
 *
 * RDB stores a value's length before its elements, and the length is known only at the end. The encoded
 * elements therefore go to the *spool*, a temporary file, and the caller writes the returned header followed
 * by the spool's contents.
 */

import { writeLength } from '../../rdb/strings.js';
import type { Value } from '../../rdb/value.js';
import { writeCollectionHeader, writeElements } from '../../rdb/write-value.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import { ByteWriter } from '../../util/bytes.js';
import { sumOf } from '../../util/lists.js';
import { AdaptiveBatch } from '../client/adaptive-batch.js';
import {
  type CollectionPart,
  countElements,
  FIRST_CURSOR,
  readCollectionChunk,
  type Send,
  withFieldExpiries,
} from '../client/collection-chunks.js';
import type { Argv } from '../client/command-encoding.js';
import {
  CommandRejected,
  type CommandRunner,
  isTransientError,
  sendWithRetries,
} from '../client/command-runner.js';
import {
  parseExpiryReply,
  replyBytes,
  replyItems,
  replyNumber,
  replyText,
} from '../client/reply-accessors.js';
import { isReplyTooLarge } from './reply-limit.js';
import type { Spool } from './spool.js';

/** The largest number of elements in a chunk. The smaller limits are for large elements that follow small ones. */
const CHUNK_ELEMENT_LIMITS = [1000, 32, 1];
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

export class LargeValueReader {
  private chunkElementsMax = 0;

  constructor(
    private readonly runner: CommandRunner,
    private readonly env: Pick<Env, 'after'>,
    private readonly spool: Spool,
  ) {}

  /**
   * Returns undefined if the caller must read the value in a single command instead: its type cannot be read
   * in chunks, it changes too often, or it no longer exists.
   */
  async read(key: Buffer): Promise<LargeValue | undefined> {
    for (let at = 0; ; at++) {
      this.chunkElementsMax = CHUNK_ELEMENT_LIMITS[at]!;
      try {
        return await this.readAtomically(key);
      } catch (error) {
        if (!isReplyTooLarge(error) || at === CHUNK_ELEMENT_LIMITS.length - 1) throw error;
      }
    }
  }

  private async readAtomically(key: Buffer): Promise<LargeValue | undefined> {
    for (let attemptsLeft = ATTEMPTS; attemptsLeft > 0; attemptsLeft--) {
      await this.send(['WATCH', key]);
      const { connections } = this.runner;
      const expireAtMs = parseExpiryReply(await this.send(['PEXPIRETIME', key]));
      const head = await this.readOnce(key).catch(ignoreWrongType);
      const execReply = await this.execOnce(key);
      if (execReply?.kind !== 'array' || this.runner.connections !== connections) continue;
      const exists = replyNumber(replyItems(execReply)[0]) === 1;
      return exists && head !== undefined ? { head, expireAtMs } : undefined;
    }
    return undefined;
  }

  /** Returns undefined after a transient failure. That ends the WATCH too, so a retry would prove nothing. */
  private async execOnce(key: Buffer): Promise<Reply | undefined> {
    const replies = await this.runner.sendAll([['MULTI'], ['EXISTS', key], ['EXEC']]).catch(() => []);
    const [failure] = replies.flatMap((reply) => (reply.kind === 'error' ? [reply.text] : []));
    if (failure !== undefined && !isTransientError(failure)) throw new CommandRejected(failure);
    return failure === undefined ? replies[2] : undefined;
  }

  private async readOnce(key: Buffer): Promise<Buffer | undefined> {
    this.spool.clear();
    const type = replyText(await this.send(['TYPE', key]));
    switch (type) {
      case 'string':
        return this.readString(key);
      case 'list':
      case 'set':
      case 'zset':
        return (await this.readChunks(key, type)).head;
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

  /** Spools a collection. Returns its header, and whether any hash field has an expiry. */
  private async readChunks(
    key: Buffer,
    kind: CollectionPart['kind'],
    times?: { firstExpiryMs: number },
  ): Promise<{ head: Buffer; expires: boolean }> {
    const send: Send = (argv) => this.send(argv);
    const batch = new AdaptiveBatch({ first: 1, min: 1, max: this.chunkElementsMax, bytes: CHUNK_BYTES });
    let count = 0;
    let expires = false;
    for (let cursor: Buffer | undefined = FIRST_CURSOR; cursor !== undefined;) {
      const { part, next } = await readCollectionChunk(send, { kind, key, cursor, count: batch.size });
      let value: Value = { ...part, count: countElements(part) };
      if (part.kind === 'hash') {
        const fields = await withFieldExpiries(send, key, part.fields);
        expires ||= fields.some(({ expireAtMs }) => expireAtMs !== undefined);
        value = { kind: 'hash', count: fields.length, fields, ...times };
      }
      const chunks = [...writeElements(value)];
      for (const bytes of chunks) await this.spool.write(bytes);
      batch.record(
        countElements(part),
        sumOf(chunks, ({ length }) => length),
      );
      count += countElements(part);
      cursor = next;
    }
    const out = new ByteWriter();
    writeCollectionHeader(out, { kind, count, ...times });
    return { head: out.finish(), expires };
  }

  /**
   * Hashes with field expiries have a different RDB encoding. If the first pass finds a field with an expiry,
   * the hash is read again in that encoding.
   */
  private async readHash(key: Buffer): Promise<Buffer> {
    const { head, expires } = await this.readChunks(key, 'hash');
    if (!expires) return head;
    this.spool.clear();
    return (await this.readChunks(key, 'hash', { firstExpiryMs: FIELD_EXPIRY_BASE_MS })).head;
  }

  private async send(argv: Argv): Promise<Reply> {
    const [reply] = await sendWithRetries(this.runner, this.env, [argv]);
    return reply!;
  }
}

/** The key was replaced, which WATCH detects. */
function ignoreWrongType(error: unknown): undefined {
  if (error instanceof CommandRejected && error.message.startsWith('WRONGTYPE')) return undefined;
  throw error;
}
