/**
 * All limits and periods of a node, by name. config.ts makes them from the configuration; the simulator has its own.
 */
import type { ConnectionLimits } from '../../resp/connection.js';
import type { CheckpointSettings } from '../../slot/checkpoint/checkpointer.js';
import type { SlotSettings } from '../../slot/slot.js';
import type { SnapshotSettings } from '../../slot/snapshot/sender.js';
import type { BinlogOptions } from '../../storage/binlog/binlog.js';

export interface NodeSettings {
  readonly nodeHeartbeat: NodeHeartbeatSettings;
  readonly router: RouterSettings;
  readonly slot: SlotSettings;
  readonly checkpoint: CheckpointSettings;
  readonly snapshot: SnapshotSettings;
  readonly verify: VerifySettings;
  readonly binlog: Omit<BinlogOptions, 'onPinned' | 'yieldToEventLoop'>;
  readonly connection: ConnectionLimits;
  /** Number of databases that SELECT may open by number. */
  readonly databases: number;
  /** Interval at which every slot's timers are checked. */
  readonly tickMs: number;
  readonly reportIntervalMs: number;
  /** How long a stopping node keeps serving clients that have not left. */
  readonly drainTimeoutMs: number;
}

export interface NodeHeartbeatSettings {
  /** Interval of heartbeats to a peer. */
  readonly heartbeatMs: number;
  /** A connected peer that sends nothing for this long is considered failed. */
  readonly peerSilenceMs: number;
}

/** The replica consistency check (node/consistency/). */
export interface VerifySettings {
  /** The pace of background passes; 0 disables them. */
  readonly bytesPerSecond: number;
  /** The time between two background passes over a slot that is written to. */
  readonly intervalMs: number;
  /** The size of the range that one log entry asks for. */
  readonly stepBytes: number;
}

export interface RouterSettings {
  /** Time-out of a request to its slot's leader; longer while that node answers other requests. */
  readonly requestTimeoutMs: number;
  /** A request whose slot has no leader for this long is refused: CLUSTERDOWN. */
  readonly noLeaderTimeoutMs: number;
  /** Lowers the limit on one peer's forwarded requests that wait for their turn, on a node with little memory. */
  readonly peerRequestBytesMax?: number;
}
