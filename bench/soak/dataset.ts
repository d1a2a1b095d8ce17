/** Reads and writes the keys of one table, and checks every value that is read against the ledger. */
import type { Redis } from 'ioredis';
import { Ledger } from './ledger.js';
import type { Tally } from './tally.js';

export const DATA_TABLES = ['default', 'cache', 'products'] as const;
export type DataTable = (typeof DATA_TABLES)[number];

/** Defines the values of a table as text, and the commands that store them. */
export interface Schema {
  readonly table: DataTable;
  readonly mayEvict: boolean;
  name(key: number): string;
  value(key: number, version: number): string;
  read(client: Redis, key: number): Promise<string | null>;
  write(client: Redis, key: number, value: string): Promise<unknown>;
}

/** One version in this many is a deletion. */
const DELETE_EVERY = 16;
const BULK_CONCURRENCY = 64;

export class Dataset {
  readonly ledger: Ledger;
  reads = 0;
  private readonly busy = new Set<number>();

  constructor(
    readonly schema: Schema,
    keys: number,
  ) {
    this.ledger = new Ledger(keys);
  }

  /** Calls `work` with the first key from `key` on that no other client is using. */
  async withKey(key: number, work: (key: number) => Promise<unknown>): Promise<void> {
    if (this.busy.size === this.ledger.keys) throw new Error('all keys are waiting for replies');
    let free = key;
    while (this.busy.has(free)) free = (free + 1) % this.ledger.keys;
    this.busy.add(free);
    try {
      await work(free);
    } catch (cause) {
      throw new Error(`${this.schema.name(free)}: ${cause}`, { cause });
    } finally {
      this.busy.delete(free);
    }
  }

  async forEachKey(work: (key: number) => Promise<unknown>): Promise<void> {
    let next = 0;
    const loop = async (): Promise<void> => {
      while (next < this.ledger.keys) await work(next++);
    };
    await Promise.all(Array.from({ length: BULK_CONCURRENCY }, loop));
  }

  async read(client: Redis, key: number, wrong: Tally): Promise<string | null> {
    const found = await this.schema.read(client, key);
    this.reads++;
    if (found === null && this.schema.mayEvict) return null;
    const versions = this.ledger.possibleVersions(key);
    if (!versions.some((version) => this.valueAt(key, version) === found))
      wrong.add(
        `${this.schema.name(key)} should have version ${versions.join(' or ')}, but is ${found?.slice(0, 60) ?? 'missing'}`,
      );
    return found;
  }

  /** Writes or deletes the key, and returns its new value. */
  async write(client: Redis, key: number): Promise<string | null> {
    let value: string | null = null;
    await this.ledger.write(key, (version) => {
      value = this.valueAt(key, version);
      return value === null ? client.del(this.schema.name(key)) : this.schema.write(client, key, value);
    });
    return value;
  }

  private valueAt(key: number, version: number): string | null {
    return version === 0 || (key + version) % DELETE_EVERY === 0 ? null : this.schema.value(key, version);
  }
}
