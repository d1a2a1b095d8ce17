/**
 * The binlog interface. The binlog is a node's write-ahead log: a single append-only log on disk that stores
 * the Raft logs of all of the node's replicas, so that they share writes and syncs (group commit).
 *
 * The log is a sequence of *segment* files, in which each record is stored as one checksummed *frame*. Space
 * is reclaimed by *purge*, which deletes the oldest segments. Records that are still needed are first *copied
 * forward*, that is, appended to the log again.
 *
 * `openBinlog` (`storage/binlog/recovery.ts`) replays the segment files, and returns a `Binlog` together with
 * the recovered state of each replica.
 */

import type { DiskState } from '../disk-space.js';
import type { FrameLocation, LogExtent } from './regions.js';
import type { SyncMark } from './sync-mark.js';

/** Identifies a replica on this node. IDs are never reused. */
export type ReplicaId = number;

/**
 * A log entry as the binlog stores it. It has the same shape as Raft's `Entry`, but the binlog does not
 * depend on the Raft code.
 */
export interface BinlogEntry {
  readonly index: number;
  readonly term: number;
  readonly kind: 'empty' | 'command' | 'configuration';
  readonly data: Buffer;
}

/**
 * One record of a batch, belonging to one replica. After a crash, some prefix of the batch is durable,
 * possibly all of it.
 */
export type BinlogRecord =
  /**
   * Raft log entries. If the first index is at or below the replica's last index, they replace that suffix.
   */
  | { readonly kind: 'entries'; readonly replicaId: ReplicaId; readonly entries: readonly BinlogEntry[] }
  | {
      readonly kind: 'hardState';
      readonly replicaId: ReplicaId;
      readonly term: number;
      readonly votedFor: number;
      readonly commit: number;
    }
  /**
   * The descriptor record (stored as `'birth'`), which creates the replica. It must be synced before the
   * replica sends any message. `descriptor` names the replica's Raft group and initial voters, and is opaque
   * to the binlog.
   */
  | { readonly kind: 'birth'; readonly replicaId: ReplicaId; readonly descriptor: Buffer }
  /**
   * Records that a snapshot was installed: the log now starts after `index`, and earlier entries are
   * discarded. `metadata` is opaque to the binlog.
   */
  | {
      readonly kind: 'snapshot';
      readonly replicaId: ReplicaId;
      readonly index: number;
      readonly term: number;
      readonly metadata: Buffer;
    }
  /**
   * The terms in which this replica was the leader and whose entries may still be truncated. With
   * asynchronous replication, a leader acknowledges writes before a quorum has them. The terms let it count
   * those that a later leader overwrote (`slot/async/lost-writes.ts`).
   */
  | { readonly kind: 'led'; readonly replicaId: ReplicaId; readonly terms: readonly number[] }
  /**
   * The replica is permanently deleted. Its other frames may be purged, but this record never is. `tombstone`
   * is opaque to the binlog.
   */
  | { readonly kind: 'tombstone'; readonly replicaId: ReplicaId; readonly tombstone: Buffer };

export interface RecoveredReplica {
  readonly replicaId: ReplicaId;
  readonly descriptor: Buffer;
  readonly tombstone: Buffer | undefined;
  readonly snapshot: { readonly index: number; readonly term: number; readonly metadata: Buffer } | undefined;
  readonly hardState: { readonly term: number; readonly votedFor: number; readonly commit: number };
  /** The terms in the latest `led` record. */
  readonly ledTerms: readonly number[];
  /** Index of the entry just before the first retained entry. */
  readonly compactedIndex: number;
  readonly compactedTerm: number;
  readonly terms: readonly { readonly from: number; readonly term: number }[];
  readonly lastIndex: number;
  /**
   * All retained entries, grouped into consecutive runs. Each run has its last index and the size of its
   * frames.
   */
  readonly runs: readonly { readonly last: number; readonly bytes: number }[];
  /** All entries after the replica's applied index, contiguous up to `lastIndex`. */
  readonly entries: readonly BinlogEntry[];
  /**
   * Describes the corruption if any of this replica's frames, other than a torn tail, are corrupt or missing.
   * The replica must then be rebuilt from its peers.
   */
  readonly corruptionReason: string | undefined;
}

/** Write counters since the binlog was opened, for metrics. */
export interface BinlogStats {
  /** Number of batches written. Each batch takes one write and at most one sync. */
  batches: number;
  records: number;
  entries: number;
  bytes: number;
}

/** A node's shared write-ahead log. Implemented by `SegmentedBinlog` (`storage/binlog/writer.ts`). */
export interface Binlog {
  /**
   * Appends records and resolves when they are durable. Only one write and sync is in flight at a time, and
   * records appended in the meantime form the next batch. If the disk is full, the promise stays pending
   * until there is space. A rejection is fatal, and the caller must stop the process.
   *
   * `lazy` records, such as an updated commit index, do not trigger a sync of their own. They are written
   * with the next batch that does.
   */
  append(records: readonly BinlogRecord[], options?: { readonly lazy?: boolean }): Promise<void>;
  /**
   * Appends records in the same order as `append`, but does not sync them. The caller is responsible for
   * requesting a sync later.
   */
  appendUnsynced(records: readonly BinlogRecord[]): UnsyncedAppend;
  /** Resolves when everything appended so far is durable. */
  sync(): Promise<void>;
  /**
   * Reads retained entries starting at `from`, up to about `bytesMax`. Returns at least one entry if there is
   * any.
   */
  read(replicaId: ReplicaId, from: number, bytesMax: number): Promise<readonly BinlogEntry[]>;
  /** Locates a replica's entries, including the released ones that are not purged yet. The result is not a copy. */
  extentOf(replicaId: ReplicaId): LogExtent | undefined;
  /** Reads a range of a segment without checking it (`storage/binlog/log-scan.ts`). */
  readFrames(location: FrameLocation): Promise<Buffer>;
  readonly oldestSegment: number;
  /**
   * Allows the entries up to and including `index` to be purged. They must be durable in the storage engine,
   * and no follower may need them anymore.
   */
  release(replicaId: ReplicaId, index: number): void;
  /**
   * Deletes old segments. Replicas whose unreleased entries pin a segment that is due for deletion are
   * reported to `onPinned`, which should checkpoint them and call `release`. Hard states, descriptors,
   * snapshot records, tombstones and unreleased entries are copied forward and synced before a segment is
   * deleted.
   */
  purge(): Promise<void>;
  /** Closes the active segment and starts a new one, so that everything written so far can be purged. */
  rotate(): Promise<void>;
  readonly sizeBytes: number;
  readonly stats: Readonly<BinlogStats>;
  /**
   * The state of the disk at the last free space sample. Samples are taken as the log grows, and by
   * `sampleDiskState`.
   */
  readonly diskState: DiskState;
  /**
   * The delay after which `sampleDiskState` should be called again. That call also retries a batch that is
   * blocked on a full disk.
   */
  readonly sampleAfterMs: number;
  sampleDiskState(): Promise<DiskState>;
  readonly lastReplicaId: ReplicaId;
  /**
   * Rejects current and future appends that are blocked on a full disk with `DiskFull`. Called during
   * shutdown.
   */
  stopWaiting(): void;
  close(): Promise<void>;
}

/**
 * The two completion stages of an unsynced append. Until it is durable, a crash may keep any prefix of it,
 * possibly empty, and then loses all later appends.
 */
export interface UnsyncedAppend {
  /**
   * Resolves when the records are in the file. They then survive a process crash, but not a power failure.
   */
  readonly written: Promise<void>;
  /**
   * Resolves when a later sync has covered the records. That sync may come from the next `append`, from
   * `sync`, or from the binlog itself.
   */
  readonly durable: Promise<void>;
}

export interface BinlogOptions {
  /** A new segment is started when the current one reaches this size. */
  readonly segmentBytes: number;
  /** `purge` deletes segments while the log is larger than this. */
  readonly binlogBytesMax: number;
  /** While this returns true, `purge` also deletes unpinned segments of a log that is below its size limit. */
  readonly purgesEarly?: () => boolean;
  /**
   * The low watermark for free disk space. Below half of it, the remaining space is reserved
   * (`storage/disk-space.ts`).
   */
  readonly freeBytesMin: number;
  /** Called by `purge` for a replica whose unreleased entries keep the oldest segment from being deleted. */
  readonly onPinned: (replicaId: ReplicaId) => void;
  /** Called once for each segment that turns out to be corrupt while the log is open. `purge` then deletes it. */
  readonly onCorrupt?: (error: Error) => void;
  /**
   * Called by `purge` for a replica whose unreleased entries up to `index` cannot all be read. The corrupt segment
   * stays until they are released.
   */
  readonly onUnreadable?: (replicaId: ReplicaId, index: number) => void;
  /** Without it, corruption at the very end of the log is taken for a torn write. */
  readonly syncMark?: SyncMark | undefined;
  /**
   * A log up to this size is scanned in full when it is opened. A larger log is mostly recovered from its
   * segment indexes (`segment-index.ts`). Defaults to 128 MiB.
   */
  readonly fullScanBytesMax?: number;
  /**
   * Yields to the event loop during recovery. If it is omitted, recovery does not yield between the chunks of
   * a segment.
   */
  readonly yieldToEventLoop?: () => Promise<void>;
}
