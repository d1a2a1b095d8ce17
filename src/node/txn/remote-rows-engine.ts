/**
 * A read-only storage engine for cross-slot transactions. It fetches a table's rows from the leaders of the
 * slots (shards) that own them, so that commands can run on the coordinator as if all keys were local. A row
 * is one engine entry. Each key has one row, called its record, and a large value has further rows, called
 * pages.
 *
 * The rows of a locked key do not change until the transaction releases the lock. The record of an unlocked
 * key may also be read, so that the attempt can continue and reveal which other keys it needs, but the result
 * of such an attempt is discarded. The pages of an unlocked key may be deleted at any time, so they are never
 * fetched.
 */

import type { Reply } from '../../resp/reply.js';
import { keyWithoutState, parseRecordKey, toKeyName } from '../../slot/model/key-encoding.js';
import { generationOfPageKey } from '../../slot/model/page-keys.js';
import { generationOf } from '../../slot/state/pool/cached-record.js';
import { decodeRecord } from '../../slot/state/record-codec.js';
import { isPageRow } from '../../slot/state/write-set.js';
import type { Engine, EngineIterator } from '../../storage/engine/engine.js';
import { chunk } from './chunk.js';

export interface RemoteRowsDeps {
  /**
   * Returns the Raft group that owns a row. `name` is the row's engine key without the state id, a prefix
   * that only identifies a replica's data within its own node.
   */
  groupOf(name: Buffer): number;
  isLocked(groupId: number, name: string): boolean;
  /** Counts fetched bytes. Throws when the transaction exceeds its read limit. */
  onBytesFetched(bytes: number): void;
  /**
   * Reads rows from the group's leader. `txnId` is the transaction that holds the locks on their keys, or
   * undefined if the rows are records of unlocked keys.
   */
  readRows(groupId: number, txnId: string | undefined, rows: readonly Buffer[]): Promise<Reply>;
}

/** Thrown when keys must be locked before the attempt can continue. */
export class LocksRequired extends Error {
  override readonly name = 'LocksRequired';
}
/** Thrown when a slot's leader did not return the requested rows. */
export class RowsUnavailable extends Error {
  override readonly name = 'RowsUnavailable';
}

/** Maximum number of rows in one request. The slot can serve other clients between two requests. */
const ROWS_PER_REQUEST_MAX = 256;

interface MissingRow {
  readonly groupId: number;
  readonly name: Buffer;
}

export class RemoteRowsEngine implements Engine {
  /** The keys that were read without a lock. The coordinator locks them before the next attempt. */
  private readonly unlocked = new Set<string>();
  /**
   * The generations of the unlocked keys. A generation identifies one incarnation of a large value. Pages are
   * stored under their generation rather than their key, so this is how the pages of an unlocked key are
   * recognized.
   */
  private readonly unlockedGenerations = new Set<string>();
  private readonly cache = new Map<string, Buffer | undefined>();

  constructor(
    private readonly txnId: string | undefined,
    private readonly deps: RemoteRowsDeps,
  ) {}

  /** Caches a row that was returned in the reply to a lock request. */
  cacheRow(name: Buffer, row: Buffer | undefined): void {
    this.cache.set(toKeyName(name), row);
  }

  /** Drops all cached rows. Called after the transaction has released its locks. */
  clearCache(): void {
    this.cache.clear();
    this.takeUnlocked();
  }

  /** Returns the names of the keys that were read without a lock since the previous call. */
  takeUnlocked(): readonly string[] {
    const names = [...this.unlocked];
    this.unlocked.clear();
    this.unlockedGenerations.clear();
    return names;
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    const names = keys.map(keyWithoutState);
    const locked: MissingRow[] = [];
    const unlocked: MissingRow[] = [];
    keys.forEach((key, i) => {
      const name = names[i]!;
      if (this.cache.has(toKeyName(name))) return;
      const groupId = this.deps.groupOf(name);
      (this.isLocked(groupId, key, name) ? locked : unlocked).push({ groupId, name });
    });
    const unlockedRows = new Map<string, Buffer | undefined>();
    await Promise.all([
      ...this.fetchAll(locked, this.txnId, this.cache),
      ...this.fetchAll(unlocked, undefined, unlockedRows),
    ]);
    for (const record of unlockedRows.values()) if (record !== undefined) this.noteUnlockedRecord(record);
    return names.map((name) => this.cache.get(toKeyName(name)) ?? unlockedRows.get(toKeyName(name)));
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    return (await this.getMany([key]))[0];
  }

  write(): Promise<void> {
    throw new Error('the engine of a cross-slot transaction is read-only');
  }

  iterate(): EngineIterator {
    throw new Error('the engine of a cross-slot transaction does not support iteration');
  }

  async close(): Promise<void> {}

  /**
   * Returns whether the row belongs to a locked key. A page is fetched after its key's record, so it belongs
   * to a locked key unless the record of an unlocked key referred to its generation.
   */
  private isLocked(groupId: number, key: Buffer, name: Buffer): boolean {
    if (isPageRow(name)) {
      if (this.unlockedGenerations.has(generationOfPageKey(key).name)) throw new LocksRequired();
      return true;
    }
    const keyName = toKeyName(parseRecordKey(key).key);
    if (this.deps.isLocked(groupId, keyName)) return true;
    this.unlocked.add(keyName);
    return false;
  }

  /** Sends one read to each slot, or several if many of the slot's rows are missing. */
  private fetchAll(
    missing: readonly MissingRow[],
    txnId: string | undefined,
    into: Map<string, Buffer | undefined>,
  ): readonly Promise<void>[] {
    return [...Map.groupBy(missing, ({ groupId }) => groupId)].flatMap(([groupId, rows]) => {
      const names = rows.map(({ name }) => name);
      return chunk(names, ROWS_PER_REQUEST_MAX).map((slice) => this.fetch(groupId, txnId, slice, into));
    });
  }

  private async fetch(
    groupId: number,
    txnId: string | undefined,
    names: readonly Buffer[],
    into: Map<string, Buffer | undefined>,
  ): Promise<void> {
    const reply = await this.deps.readRows(groupId, txnId, names);
    if (reply.kind !== 'array') throw new RowsUnavailable();
    let fetchedBytes = 0;
    names.forEach((name, i) => {
      const row = reply.items[i];
      const bytes = row?.kind === 'bulk' ? row.bytes : undefined;
      fetchedBytes += bytes?.length ?? 0;
      into.set(toKeyName(name), bytes);
    });
    this.deps.onBytesFetched(fetchedBytes);
  }

  private noteUnlockedRecord(record: Buffer): void {
    const generation = generationOf(decodeRecord(record));
    if (generation !== undefined) this.unlockedGenerations.add(generation.name);
  }
}
