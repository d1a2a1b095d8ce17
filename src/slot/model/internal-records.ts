/**
 * Internal records: small named values that a slot (a shard) stores next to its keys and that clients cannot
 * see. They hold replicated bookkeeping, such as locks and the slot's key range, and are identical on every
 * replica.
 *
 * All internal records are kept in memory, so reading one never waits. Code that adds records must therefore
 * limit their number. Changes reach the storage engine with the next checkpoint, under the *state id*: the
 * key prefix of the replica's current data. The records are included in snapshots, and survive FLUSHALL.
 */
import type { Engine } from '../../storage/engine/engine.js';
import { readAllRows } from '../../storage/engine/rows.js';
import { copyIfSmallSlice } from '../../util/bytes.js';
import { internalRange, parseInternalKey } from './key-encoding.js';

/** The Unix time in milliseconds, as text, at which `talus salvage` or a skipped write last made the state depart from its log. */
export const SALVAGE_RECORD = 'salvaged';

/** New values by name. An undefined value means that the record was deleted. */
export type InternalChanges = ReadonlyMap<string, Buffer | undefined>;

export class InternalRecords {
  /** Total value size per name prefix. Computed on first use and maintained from then on. */
  private readonly bytesByPrefix = new Map<string, number>();

  constructor(private readonly rows = new Map<string, Buffer>()) {}

  get all(): InternalChanges {
    return this.rows;
  }

  get(name: string): Buffer | undefined {
    return this.rows.get(name);
  }

  /**
   * Yields matching names in insertion order, which may differ between replicas. Sort them if a result
   * depends on the order.
   */
  *namesWithPrefix(prefix: string): Iterable<string> {
    for (const name of this.rows.keys()) if (name.startsWith(prefix)) yield name;
  }

  bytesWithPrefix(prefix: string): number {
    let bytes = this.bytesByPrefix.get(prefix);
    if (bytes !== undefined) return bytes;
    bytes = 0;
    for (const name of this.namesWithPrefix(prefix)) bytes += this.rows.get(name)!.length;
    this.bytesByPrefix.set(prefix, bytes);
    return bytes;
  }

  /** Changes only the copy in memory. See `SlotState.publishInternal`. */
  apply(changes: Iterable<readonly [string, Buffer | undefined]>): void {
    for (const [name, value] of changes) {
      const deltaBytes = (value?.length ?? 0) - (this.rows.get(name)?.length ?? 0);
      for (const [prefix, bytes] of this.bytesByPrefix)
        if (name.startsWith(prefix)) this.bytesByPrefix.set(prefix, bytes + deltaBytes);
      if (value === undefined) this.rows.delete(name);
      else this.rows.set(name, value);
    }
  }
}

export async function loadInternalRecords(engine: Engine, stateId: number): Promise<InternalRecords> {
  const rows = await readAllRows(engine, internalRange(stateId));
  return new InternalRecords(
    new Map(rows.map(([key, value]) => [parseInternalKey(key), copyIfSmallSlice(value)])),
  );
}
