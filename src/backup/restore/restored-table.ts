/** A table as of a restore point. Replaying a backup produces it, and a running cluster can load it. */
import type { TableInfo } from '../../cluster/topology.js';
import type { Interval } from '../../slot/model/position.js';
import type { StateMeta } from '../../slot/state/record-codec.js';
import type { Engine } from '../../storage/engine/engine.js';

/**
 * A fully checkpointed state. All of its rows are under `stateId`, including internal records such as functions,
 * scripts and the index record. It has no locks, no transaction records, and no pending split or merge.
 */
export interface RestoredSlot {
  readonly groupId: number;
  readonly interval: Interval;
  readonly engine: Engine;
  readonly stateId: number;
  readonly meta: StateMeta;
  /** Set if an earlier restore was still loading the slot. */
  readonly restoreId?: number;
}

export interface RestoredTable {
  /** The settings, `starts` and `groups` as of the restore point. */
  readonly table: TableInfo;
  readonly timeMs: number;
  /** Yields the slots in key order. Each is valid until the next one is requested. */
  slots(): AsyncIterable<RestoredSlot>;
}
