/**
 * Small named rows of a slot's state that no client sees: what the slot itself must remember, alike on every replica.
 *
 * All of them are in memory, so reading one never waits; code that adds rows must bound their number. They are a part of
 * checkpoints and snapshots like records, and outlive FLUSHALL.
 */
import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { readAllRows } from '../../storage/engine/rows.js';
import { internalKey, internalRange, parseInternalKey } from './key-encoding.js';

/** New values by name; undefined: the row was removed. */
export type InternalChanges = ReadonlyMap<string, Buffer | undefined>;

export class InternalRecords {
  private dirty = new Map<string, Buffer | undefined>();
  /** Bytes of names and values that the next freeze will take. */
  dirtyBytes = 0;
  /** Size of the values whose names begin with the prefix: added up when first asked for, and kept from then on. */
  private readonly bytesByPrefix = new Map<string, number>();

  constructor(private readonly rows = new Map<string, Buffer>()) {}

  get hasUnwritten(): boolean {
    return this.dirty.size > 0;
  }

  get dirtyNames(): Iterable<string> {
    return this.dirty.keys();
  }

  get(name: string): Buffer | undefined {
    return this.rows.get(name);
  }

  /** Yields names in insertion order, which may differ between replicas: sort them if a result depends on the order. */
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

  publish(changes: InternalChanges): void {
    for (const [name, value] of changes) {
      const deltaBytes = (value?.length ?? 0) - (this.rows.get(name)?.length ?? 0);
      for (const [prefix, bytes] of this.bytesByPrefix)
        if (name.startsWith(prefix)) this.bytesByPrefix.set(prefix, bytes + deltaBytes);
      if (value === undefined) this.rows.delete(name);
      else this.rows.set(name, value);
      this.dirty.set(name, value);
      this.dirtyBytes += name.length + (value?.length ?? 0);
    }
  }

  /** Marks all rows dirty: the state has a new id, under which the engine holds nothing yet. */
  markAllDirty(): void {
    this.dirty = new Map();
    this.dirtyBytes = 0;
    this.publish(new Map(this.rows));
  }

  freeze(): InternalChanges {
    const { dirty } = this;
    this.dirty = new Map();
    this.dirtyBytes = 0;
    return dirty;
  }
}

export async function loadInternalRecords(engine: Engine, stateId: number): Promise<InternalRecords> {
  const rows = await readAllRows(engine, internalRange(stateId));
  return new InternalRecords(new Map(rows.map(([key, value]) => [parseInternalKey(key), value])));
}

export function* internalWrites(stateId: number, changes: InternalChanges): Iterable<EngineWrite> {
  for (const [name, value] of changes) {
    const key = internalKey(stateId, name);
    yield value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value };
  }
}
