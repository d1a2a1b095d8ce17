/**
 * The rows that a transaction has fetched from a slot on another node. The next transaction of this node inherits them if
 * the slot confirms that nothing but the first one's part has changed it since (docs/internals/transactions.md). A queue's
 * scripts would otherwise fetch the same trees level by level in every batch.
 */
import { toKeyName } from '../../slot/model/key-encoding.js';
import type { KeyRecord } from '../../slot/model/txn.js';
import { createGeneration } from '../../slot/model/value-body.js';
import { type CompactRecord, generationOf } from '../../slot/state/pool/cached-record.js';
import { PageMap } from '../../slot/state/pool/page-map.js';
import { applyWriteSet, type WriteSetTarget } from '../../slot/state/write-set.js';
import type { TreePage } from '../../slot/tree/page.js';
import type { Changes } from '../../slot/txn/part.js';
import { pageBytes, recordBytes } from './batch-memory.js';

/** A larger cache is dropped, and so starts over with the rows that are in use. */
const SLOT_BYTES_MAX = 512 * 1024;
const SLOTS_MAX = 32;
/** Stands for a generation that only the slot can number. */
const UNKNOWN = createGeneration(0, 0, 0);

export class RowCache {
  readonly records = new Map<string, { record: CompactRecord | undefined; lacksValue: boolean }>();
  readonly pages = new PageMap<TreePage>();
  /** An upper bound on its memory. */
  bytes = 0;

  /** Applies a committed part. Drops the keys with effects or a new generation, whose rows only the slot knows. */
  apply({ writeSet, effects, timeMs }: Changes): void {
    const { records, pages } = this;
    const set = (key: Buffer, record?: KeyRecord): void => {
      const name = toKeyName(key);
      if (!records.has(name) || generationOf(record) === undefined) this.bytes += recordBytes(name, record);
      if (generationOf(record) === UNKNOWN) records.delete(name);
      else records.set(name, { record, lacksValue: false });
    };
    const writePage: WriteSetTarget['writePage'] = (id, content) => {
      const old = pages.get(id);
      this.bytes += pageBytes(content) - (old === undefined ? 0 : pageBytes(old));
      if (content === undefined || id.generation === UNKNOWN) pages.delete(id);
      else pages.set(id, content);
    };
    applyWriteSet(
      { put: set, writeDeletion: set, writePage, newGeneration: () => UNKNOWN },
      writeSet,
      timeMs,
    );
    for (const { key } of effects) {
      const generation = generationOf(records.get(toKeyName(key))?.record);
      if (generation !== undefined) pages.deleteGeneration(generation);
      records.delete(toKeyName(key));
    }
  }
}

/** The caches that wait for the next transaction, by group. */
export class RetainedRows {
  private readonly slots = new Map<number, { grantId: string; cache: RowCache; isOld: boolean }>();

  /** `changes` are those that the holder of the grant has committed in the slot, if any. */
  retain(groupId: number, grantId: string, cache: RowCache, changes?: Changes): void {
    const fits = cache.bytes + (changes?.writeSet.length ?? 0) <= SLOT_BYTES_MAX;
    if (!fits || changes?.clears || this.slots.size >= SLOTS_MAX) return;
    if (changes !== undefined) cache.apply(changes);
    this.slots.set(groupId, { grantId, cache, isOld: false });
  }

  /** `previousGrantId` is what the slot has reported with a new grant. */
  take(groupId: number, previousGrantId: string | undefined): RowCache | undefined {
    const retained = this.slots.get(groupId);
    this.slots.delete(groupId);
    return retained?.grantId === previousGrantId ? retained?.cache : undefined;
  }

  /** Drops the caches that have not been used since the last call. */
  sweep(): void {
    for (const [groupId, retained] of this.slots) {
      if (retained.isOld) this.slots.delete(groupId);
      retained.isOld = true;
    }
  }
}
