/**
 * Reads one large value piece by piece, so that it is never in memory whole, and all of it as it was at one moment: if it was changed meanwhile,
 * it is read again.
 */

import { writeLength } from '../../rdb/strings.js';
import { type Field, LATEST_FIELD_MS, type Value } from '../../rdb/value.js';
import { writeElements, writeHead } from '../../rdb/write-value.js';
import { parseDouble } from '../../resp/number.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import { ByteWriter } from '../../util/bytes.js';
import type { Argv } from '../client/command-encoding.js';
import { type Asker, ask } from '../client/command-runner.js';
import { bytesOf, itemsOf, numberOf, scannedOf, stringsOf } from '../client/reply-accessors.js';
import type { Spool } from './spool.js';

const PIECE_ELEMENTS = 1000;
const PIECE_BYTES = 1024 * 1024;
const ATTEMPTS = 5;
const STRING_TYPE = 0;
/** Fields' times count from 1 ms before this. */
const FIRST_TIME = 1;

export interface LargeValue {
  /** The bytes before the elements; the elements are in the spool. */
  readonly head: Buffer;
  readonly expireAtMs: number | undefined;
}

/** A part of a value, and where the next one begins; undefined after the last. */
interface Piece {
  readonly value: Value;
  readonly next: string | undefined;
}

type ReadPiece = (at: string) => Promise<Piece>;

export class LargeValues {
  constructor(
    private readonly asker: Asker,
    private readonly env: Pick<Env, 'after'>,
    private readonly spool: Spool,
  ) {}

  /** Undefined when the value has to be read whole: its kind has no pieces, it changes too often, or it is gone. */
  async read(key: Buffer, type: string): Promise<LargeValue | undefined> {
    for (let left = ATTEMPTS; left > 0; left--) {
      await this.ask(['WATCH', key]);
      const { connections } = this.asker;
      const expireAtMs = expiryOf(await this.ask(['PEXPIRETIME', key]));
      const head = await this.readOnce(key, type);
      const [, , untouched] = await ask(this.asker, this.env, [['MULTI'], ['EXISTS', key], ['EXEC']]);
      if (this.asker.connections !== connections) continue;
      const isThere = numberOf(itemsOf(untouched)[0]) === 1;
      if (head === undefined || (untouched!.kind === 'array' && !isThere)) return undefined;
      if (isThere) return { head, expireAtMs };
    }
    return undefined;
  }

  private async readOnce(key: Buffer, type: string): Promise<Buffer | undefined> {
    this.spool.clear();
    switch (type) {
      case 'string':
        return this.readString(key);
      case 'list':
        return this.readPieces('list', (at) => this.listPiece(key, Number(at)));
      case 'set':
        return this.readPieces('set', (at) => this.scanPiece('SSCAN', key, at, setOf));
      case 'zset':
        return this.readPieces('zset', (at) => this.scanPiece('ZSCAN', key, at, sortedOf));
      case 'hash':
        return this.readHash(key);
      default:
        return undefined;
    }
  }

  private async readString(key: Buffer): Promise<Buffer> {
    let length = 0;
    for (;;) {
      const bytes = bytesOf(await this.ask(['GETRANGE', key, length, length + PIECE_BYTES - 1]))!;
      await this.spool.write(bytes);
      length += bytes.length;
      if (bytes.length < PIECE_BYTES) break;
    }
    const out = new ByteWriter().u8(STRING_TYPE);
    writeLength(out, length);
    return out.finish();
  }

  private async readPieces(
    kind: 'hash' | 'list' | 'set' | 'zset',
    readPiece: ReadPiece,
    times?: { firstDeathMs: number },
  ): Promise<Buffer> {
    let count = 0;
    for (let at: string | undefined = '0'; at !== undefined; ) {
      const { value, next } = await readPiece(at);
      for (const bytes of writeElements(value)) await this.spool.write(bytes);
      if ('count' in value) count += value.count;
      at = next;
    }
    const out = new ByteWriter();
    writeHead(out, { kind, count, ...times });
    return out.finish();
  }

  /** Hashes whose fields expire have a layout of their own. If a field that expires turns up, the hash is read once more in that layout. */
  private async readHash(key: Buffer): Promise<Buffer> {
    let expires = false;
    const read = (times?: { firstDeathMs: number }): Promise<Buffer> =>
      this.readPieces(
        'hash',
        async (at) => {
          const { value, next } = await this.scanPiece('HSCAN', key, at, hashOf);
          const fields = await this.withTimes(key, [...(value as Value & { kind: 'hash' }).fields]);
          expires ||= fields.some(({ expireAtMs }) => expireAtMs !== undefined);
          return { value: { kind: 'hash', count: fields.length, fields, ...times }, next };
        },
        times,
      );
    const head = await read();
    if (!expires) return head;
    this.spool.clear();
    return read({ firstDeathMs: FIRST_TIME });
  }

  private async withTimes(key: Buffer, fields: readonly Field[]): Promise<readonly Field[]> {
    if (fields.length === 0) return fields;
    const names = fields.map((field) => field.key);
    const times = itemsOf(await this.ask(['HPEXPIRETIME', key, 'FIELDS', names.length, ...names]));
    return fields.map((field, at) => {
      const expireAtMs = expiryOf(times[at]);
      return expireAtMs === undefined
        ? field
        : { ...field, expireAtMs: Math.min(expireAtMs, LATEST_FIELD_MS) };
    });
  }

  private async listPiece(key: Buffer, from: number): Promise<Piece> {
    const elements = stringsOf(await this.ask(['LRANGE', key, from, from + PIECE_ELEMENTS - 1]));
    const next = elements.length < PIECE_ELEMENTS ? undefined : String(from + PIECE_ELEMENTS);
    return { value: { kind: 'list', count: elements.length, elements }, next };
  }

  private async scanPiece(
    command: string,
    key: Buffer,
    cursor: string,
    makeValue: (words: readonly Buffer[]) => Value,
  ): Promise<Piece> {
    const { next, found } = scannedOf(await this.ask([command, key, cursor, 'COUNT', PIECE_ELEMENTS]));
    return { value: makeValue(found), next };
  }

  private async ask(argv: Argv): Promise<Reply> {
    const [reply] = await ask(this.asker, this.env, [argv]);
    return reply!;
  }
}

function setOf(elements: readonly Buffer[]): Value {
  return { kind: 'set', count: elements.length, elements };
}

function hashOf(words: readonly Buffer[]): Value {
  const fields = inPairs(words, (key, value) => ({ key, value }));
  return { kind: 'hash', count: fields.length, fields };
}

function sortedOf(words: readonly Buffer[]): Value {
  const members = inPairs(words, (member, score) => ({
    member,
    score: parseDouble(score.toString('latin1'))!,
  }));
  return { kind: 'zset', count: members.length, members };
}

function inPairs<Pair>(words: readonly Buffer[], make: (one: Buffer, other: Buffer) => Pair): Pair[] {
  return Array.from({ length: words.length / 2 }, (_, at) => make(words[2 * at]!, words[2 * at + 1]!));
}

export function expiryOf(reply: Reply | undefined): number | undefined {
  const timeMs = numberOf(reply) ?? 0;
  return timeMs > 0 ? timeMs : undefined;
}
