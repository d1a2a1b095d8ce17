/** What a node tells a backup about the Raft logs on its disk (`proto/talus/placement/v1/logs.proto`). */
import type { TableInfo } from './topology.js';

export interface LogListing {
  readonly clusterId: string;
  readonly epoch: number;
  readonly copies: readonly LogCopy[];
  /** The dropped tables of which the node still has logs. */
  readonly droppedTables: readonly TableInfo[];
}

/** The log of one replica, which may have been destroyed. */
export interface LogCopy {
  readonly replicaId: number;
  readonly groupId: number;
  readonly tableId: number;
  readonly firstIndex: number;
  /** The entries up to this index are known to be committed. */
  readonly committedIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly isLeader: boolean;
  /** True if the replica has been destroyed. */
  readonly isRetired: boolean;
  /** When it was destroyed, if that was because its table was dropped. Otherwise 0. */
  readonly droppedMs: number;
  /** When a salvage last changed the slot's data, which its log does not show. Only a leader sets it. */
  readonly salvagedMs: number;
  /**
   * If this is not 0, the replica has confirmed that `lastIndex` was the end of the group's log at this slot time,
   * which came after the request was sent. Transactions with other tables that held locks then have released them
   * by `committedIndex`.
   */
  readonly confirmedMs: number;
}

export interface LogRead {
  readonly replicaId: number;
  readonly afterIndex: number;
  /** The term that the reader has for the entry `afterIndex`. */
  readonly afterTerm: number;
  readonly lastIndex: number;
}

export interface LogChunk {
  readonly replicaId: number;
  /** A part of a frame of entries (`backup/catalog/entry-frames.ts`). The parts of a frame are consecutive. */
  readonly entries?: Buffer;
  /** The remaining entries cannot be read from this copy. */
  readonly isGone?: boolean;
  /** The entry `afterIndex` has another term. Only an unsafe recovery can cause that. */
  readonly hasDiverged?: boolean;
}

export interface SnapshotRead {
  readonly groupId: number;
  /** Chosen by the reader, and never used for two snapshots. */
  readonly transferId: string;
  /** 0 starts a transfer. Otherwise an interrupted one resumes after this many bytes of rows. */
  readonly offset: number;
}

/** The first part has the state's meta row and its key range, and the others have rows in the snapshot encoding. */
export interface SnapshotPart {
  readonly meta?: Buffer;
  readonly interval?: Buffer;
  readonly rows?: Buffer;
}
