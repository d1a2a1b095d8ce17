/**
 * The catalog of a backup location: what it holds of each table and of each Raft group (docs/internals/backups.md).
 * These types are stored as JSON. Each group takes a bounded amount of space, however large or old it is.
 */

import type { SecuritySettings } from '../../cluster/backup-status.js';
import type { PasswordHashes } from '../../cluster/table-passwords.js';
import type { TableInfo, Topology } from '../../cluster/topology.js';
import type { Interval } from '../../slot/model/position.js';

export interface Catalog {
  cluster: Omit<Topology, 'tables'>;
  security?: SecuritySettings | undefined;
  /** The id of the cluster of each *timeline*. A cluster that was restored from this location starts a new one. */
  readonly timelines: string[];
  /** Keyed by `<timeline>.<table id>`. */
  readonly tables: Record<string, TableHistory>;
  /** The ids of the tables whose creation the backup did not follow. */
  preexisting: number[];
  /** The names of the cluster's tables that are not backed up. */
  omitted: string[];
  /** The password that protects the tables that have none, even if the default table is not backed up. */
  sharedPassword?: PasswordHashes | undefined;
  /** The time of the newest restore point, or 0. */
  timeMs: number;
  /** The size of all log packs so far, which is the offset of the next one. */
  logBytes: number;
  nextSnapshot: number;
  copying: UnfinishedSnapshot[];
}

/** A snapshot that may have been stored in part. */
export interface UnfinishedSnapshot {
  readonly number: number;
  readonly writer: string;
  readonly groupId: number;
  isAbandoned: boolean;
}

export type TableSettings = Omit<
  TableInfo,
  'slots' | 'groups' | 'starts' | 'cuts' | 'merges' | 'isDropping' | 'restoreId'
>;

export interface TableHistory {
  readonly timeline: number;
  settings: TableSettings;
  /** The results of `limitOf` at the previous and the newest restore point. */
  limits: string[];
  /** Keyed by group id. */
  groups: Record<string, GroupHistory>;
  /** True if no entry was missed since the newest restore point or, before the first, since the table's creation. */
  isContinuous: boolean;
  /** The time of the previous restore point. This version of the catalog serves the times since then. */
  floorMs: number;
  periods: Period[];
  gaps: Gap[];
  /** The table is known to have existed from this time on. */
  existedMs: number;
  /** When the table was dropped, or its timeline ended. */
  endedMs?: number;
  isDropped?: boolean;
  /** The retention period that a backup of this table last specified. */
  keepMs?: number | undefined;
  /** True while `talus restore --table` has loaded only a part of the table. */
  isRestoring?: boolean;
  /** The time of the latest salvage that the stored snapshots reflect. */
  salvagedMs?: number;
  /** Set during a full backup, which replaces the snapshots with lower numbers. */
  fullFrom?: number | undefined;
}

/** Every time in a period can be restored, from one of the catalog records with these numbers. */
export interface Period {
  fromMs: number;
  toMs: number;
  firstRecord: number;
  lastRecord: number;
}

export interface Gap {
  readonly fromMs: number;
  /** 0 until the table has a restore point again. */
  toMs: number;
  readonly reason: string;
}

export interface GroupHistory {
  readonly groupId: number;
  /** The states from which the log can be replayed, in the order of their indexes. */
  bases: Base[];
  changes: RangeChange[];
  readonly log: LogIndex;
  /** The stored log has every entry after this index, up to `lastIndex`. Absent while the log is not followed. */
  followedFrom?: number | undefined;
  /** The offset of the oldest log pack with entries that were stored while no base led to them. */
  logOffset?: number | undefined;
  lastIndex: number;
  lastTerm: number;
  /** True if `lastIndex` is the entry with which the group gave up its keys in a merge. */
  hasLeft?: boolean;
  /** The group's last entry in the table's newest restore point. Absent if it is not part of that point. */
  pointIndex?: number | undefined;
  /** The same for the previous point, or for the creation of the table. */
  floorIndex?: number | undefined;
  /** Estimates of the snapshot and of the log that a restore reads on behalf of this group, in bytes. */
  snapshotCost: number;
  logCost: number;
}

/** A group's state after the entry `index`: a snapshot, the right half of a split, or else empty. */
export interface Base {
  readonly index: number;
  interval: Interval;
  readonly snapshot?: Snapshot;
  readonly parentId?: number;
  /** The last entry that can be reached from here, if later ones were missed. */
  untilIndex?: number;
  /** The offset of the oldest log pack with an entry after `index`, if there is one. */
  logOffset?: number | undefined;
}

export type Snapshot = PackedSnapshot | { readonly meta: string; readonly rows: readonly Extent[] };

export interface PackedSnapshot {
  /** The state's meta row, as base64. */
  readonly meta: string;
  readonly number: number;
  readonly writer: string;
  readonly packs: number;
  readonly bytes: number;
}

export interface RangeChange {
  readonly kind: 'split' | 'merge';
  readonly index: number;
  /** The group that the split creates, or that the merge dissolves. */
  readonly otherId: number;
  /** The group's interval afterward. */
  readonly interval: Interval;
}

/** Locates a group's entries. Older ranges are moved to a log pack, in the same form, which makes a linked list. */
export interface LogIndex {
  /** Keyed by first index. */
  recent: Record<string, LogRange>;
  older?: { readonly last: number; readonly extent: Extent };
}

/** Consecutive log entries. Format 1 has no `summary`. */
export interface LogRange {
  readonly first: number;
  readonly last: number;
  readonly entries: readonly Extent[];
  readonly summary?: RangeSummary;
}

export interface RangeSummary {
  /** The lowest and the highest timestamp, or 0 if no entry has one. */
  minMs: number;
  maxMs: number;
  /** Whether any entry belongs to a cross-slot transaction. */
  hasTxns: boolean;
}

/** A byte range in a pack, and its CRC32C. */
export interface Extent {
  readonly pack: string;
  readonly at: number;
  readonly bytes: number;
  readonly checksum: number;
}

export function emptyCatalog(cluster: Catalog['cluster']): Catalog {
  const counters = { timeMs: 0, logBytes: 0, nextSnapshot: 1 };
  return { cluster, timelines: [], tables: {}, preexisting: [], omitted: [], copying: [], ...counters };
}

export function emptyTable(timeline: number, table: TableInfo, existedMs: number): TableHistory {
  const settings = settingsOf(table);
  return {
    timeline,
    settings,
    limits: [],
    groups: {},
    isContinuous: false,
    floorMs: 0,
    periods: [],
    gaps: [],
    existedMs,
  };
}

export function emptyGroup(groupId: number): GroupHistory {
  const log = { recent: {} };
  return { groupId, bases: [], changes: [], log, lastIndex: 0, lastTerm: 0, snapshotCost: 0, logCost: 0 };
}

export function settingsOf(table: TableInfo): TableSettings {
  const {
    slots: _1,
    groups: _2,
    starts: _3,
    cuts: _4,
    merges: _5,
    isDropping: _6,
    restoreId: _7,
    ...settings
  } = table;
  return settings;
}

export function bytesOf(extents: readonly Extent[]): number {
  return extents.reduce((sum, { bytes }) => sum + bytes, 0);
}

export function groupsOf({ groups }: TableHistory): GroupHistory[] {
  return Object.values(groups);
}

export function allBases({ tables }: Catalog): Base[] {
  return Object.values(tables).flatMap((table) => groupsOf(table).flatMap(({ bases }) => bases));
}

export function packedSnapshots(bases: Iterable<Base>): PackedSnapshot[] {
  return [...bases].flatMap(({ snapshot }) =>
    snapshot !== undefined && 'packs' in snapshot ? [snapshot] : [],
  );
}

/** Returns the size limit with its eviction policy, or an empty string if there is none. */
export function limitOf({
  settings: { sizeLimitBytes, evictionPolicy = 'noeviction' },
}: TableHistory): string {
  return sizeLimitBytes ? `${sizeLimitBytes} ${evictionPolicy}` : '';
}
