/**
 * The calls between a node's event loop (the *host*) and its *storage thread* (docs/internals/engine.md). Keys travel as
 * Latin-1 strings, because copying a small Buffer would copy the whole pool that it is a part of.
 */
import type { Log } from '../../runtime/env.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import type { EngineRange, EngineStats, ReadOptions, ReclaimScope, WriteOptions } from '../engine/engine.js';
import type { DatabaseOptions } from '../engine/level-engine.js';
import type { PackedStep } from '../engine/packed-reads.js';
import type { TableUpdate } from '../lookup/table-lookup.js';
import type { ErrorCopy } from './error-copies.js';

/** The contents of a `PackedBatch`. */
type Packed = readonly Uint8Array[];

export type SentRange = Omit<EngineRange, 'from' | 'to'> & { readonly from: string; readonly to: string };

export interface ThreadCalls {
  /** Takes the memory of a `PrefetchRing`, and that of `addSharedRows`. */
  open(memory: { readonly ring: SharedArrayBuffer; readonly rows: SharedArrayBuffer }): Promise<EngineStats>;
  /** Says that keys have been queued in that ring. */
  prefetch(): void;
  /** See `PackingEngine.getPacked`. */
  getMany(call: {
    readonly keys: readonly string[];
    readonly options: ReadOptions | undefined;
  }): Promise<Packed>;
  readStep(call: { readonly range: SentRange; readonly count: number }): Promise<PackedStep>;
  approximateSize(range: SentRange): Promise<number>;
  /** Adds packed rows to the batch of the next `write`. */
  addRows(slab: Uint8Array): void;
  /** The same for a range of the shared memory, which may be reused once a later call has returned. */
  addSharedRows(range: { readonly from: number; readonly to: number }): void;
  discardRows(): void;
  write(options: WriteOptions): Promise<EngineStats>;
  reclaimSpace(scope: ReclaimScope): Promise<{ readonly hasMore: boolean; readonly stats: EngineStats }>;
  stats(): EngineStats;
  stopWaiting(): void;
  close(): Promise<void>;
}

export interface HostCalls {
  openDatabase(options: DatabaseOptions): Promise<void>;
  updateTables(update: TableUpdate): Promise<void>;
  closeDatabase(): Promise<void>;
  removeFile(path: string): Promise<void>;
  onUnreadableRow(call: { readonly key: string; readonly error: ErrorCopy }): void;
  onRepaired(): void;
  log(call: {
    readonly level: keyof Log;
    readonly message: string;
    readonly fields: object | undefined;
  }): void;
}

export function encodeRange({ from, to, keysOnly, headsOnly, isBackwards }: EngineRange): SentRange {
  const range = { from: toLatin1(from), to: toLatin1(to), isBackwards };
  return Object.assign(range, keysOnly && { keysOnly }, headsOnly && { headsOnly });
}

export function decodeRange(range: SentRange): EngineRange {
  return { ...range, from: fromLatin1(range.from), to: fromLatin1(range.to) };
}
