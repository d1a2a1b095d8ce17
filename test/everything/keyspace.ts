/**
 * The model of one table's keys: an immutable map of plain values, on which the command handlers run directly. It
 * has no slots, pages, log or cache. The harness checks it against a real Redis (`redis-replay.ts`).
 */
import { createHash } from 'node:crypto';
import type { Reply } from '../../src/resp/reply.js';
import type { KeyRecord } from '../../src/slot/model/txn.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute } from '../commands/harness.js';
import { overTheWire } from '../conformance/pair.js';
import { type Line, toArgv } from './operations.js';

interface Summary {
  readonly digest: string;
  readonly bytes: number;
}

const summaries = new WeakMap<KeyRecord, Summary>();
const KEY_OVERHEAD_BYTES = 64;
/** Talus may count a collection at a multiple of its contents, for example because it stores two trees. */
const COLLECTION_OVERHEAD = 3;

export class Keyspace {
  constructor(
    readonly nowMs: number,
    readonly records: ReadonlyMap<string, KeyRecord> = new Map(),
  ) {}

  run(line: Line): { readonly reply: Reply; readonly after: Keyspace } {
    const slot = this.slotAt(this.nowMs);
    const reply = overTheWire(execute(slot, toArgv(line)), 2);
    return { reply, after: slot.records === this.records ? this : new Keyspace(this.nowMs, slot.records) };
  }

  with(key: string, record: KeyRecord): Keyspace {
    return new Keyspace(this.nowMs, new Map(this.records).set(key, record));
  }

  withLargerValuesOf(other: Keyspace): Keyspace {
    const larger = [...other.records].filter(([key, record]) => {
      const own = this.records.get(key);
      return own === undefined || (own !== record && summarize(own).bytes < summarize(record).bytes);
    });
    return larger.length === 0 ? this : new Keyspace(this.nowMs, new Map([...this.records, ...larger]));
  }

  advanced(ms: number): Keyspace {
    return new Keyspace(this.nowMs + ms, new Map(this.slotAt(this.nowMs + ms).contents()));
  }

  /** Returns the keys whose values or expiry times differ. */
  differences(other: Keyspace): string[] {
    if (other === this) return [];
    const keys = [...other.records.keys()].filter((key) => !this.records.has(key));
    for (const [key, record] of this.records) {
      const theirs = other.records.get(key);
      if (theirs !== record && (!theirs || summarize(theirs).digest !== summarize(record).digest))
        keys.push(key);
    }
    return keys;
  }

  /** An upper bound on the size that counts toward the table's limit. */
  get bytesMax(): number {
    let total = 0;
    for (const record of this.records.values())
      total +=
        KEY_OVERHEAD_BYTES + summarize(record).bytes * (record.kind === 'string' ? 1 : COLLECTION_OVERHEAD);
    return total;
  }

  private slotAt(nowMs: number): FakeSlot {
    const slot = new FakeSlot(nowMs);
    slot.records = this.records;
    return slot;
  }
}

function summarize(record: KeyRecord): Summary {
  if (!summaries.has(record)) {
    const text = serialize(record);
    summaries.set(record, { digest: createHash('sha1').update(text).digest('hex'), bytes: text.length });
  }
  return summaries.get(record)!;
}

function serialize(value: unknown): string {
  if (Buffer.isBuffer(value)) return `${value.length}:${value.toString('latin1')}`;
  if (typeof value !== 'object' || value === null) return `${value}`;
  if (Array.isArray(value)) return `[${value.map(serialize)}]`;
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${name}=${serialize(field)}`).sort()}}`;
}
