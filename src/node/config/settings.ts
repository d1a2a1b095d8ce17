/**
 * The internal settings of a node: all its limits, timeouts and intervals. `node/config/config.ts` derives
 * them from the user's configuration, and the simulator supplies its own.
 */
import type { ConnectionLimits } from '../../resp/connection.js';
import type { CheckpointSettings } from '../../slot/checkpoint/checkpointer.js';
import type { SlotSettings } from '../../slot/slot.js';
import type { SnapshotSettings } from '../../slot/snapshot/sender.js';
import type { BinlogOptions } from '../../storage/binlog/binlog.js';
import type { ValueLogSettings } from '../../storage/values/options.js';

export interface NodeSettings {
  readonly nodeHeartbeat: NodeHeartbeatSettings;
  readonly router: RouterSettings;
  readonly slot: SlotSettings;
  readonly checkpoint: CheckpointSettings;
  readonly valueLog: ValueLogSettings;
  readonly snapshot: SnapshotSettings;
  readonly verify: VerifySettings;
  readonly binlog: Omit<BinlogOptions, 'onPinned' | 'purgesEarly' | 'yieldToEventLoop'>;
  readonly connection: ConnectionLimits;
  /** Number of databases that clients can SELECT by number. */
  readonly databases: number;
  /** Interval at which every slot's timers are checked. */
  readonly tickMs: number;
  /** Interval between status reports to the placement manager. */
  readonly reportIntervalMs: number;
  /** How long a node that is shutting down keeps serving clients that are still connected. */
  readonly drainTimeoutMs: number;
}

export interface NodeHeartbeatSettings {
  /** Interval between heartbeats to each peer. */
  readonly heartbeatMs: number;
  /** A connected peer that sends nothing for this long is considered down. */
  readonly peerSilenceMs: number;
}

/** Settings of the replica consistency check (`node/consistency/checker.ts`). */
export interface VerifySettings {
  /** Rate limit for background passes. 0 disables them. */
  readonly bytesPerSecond: number;
  /** Interval between background passes (complete checks) of a slot that receives writes. */
  readonly intervalMs: number;
  /**
   * Size of the range of data that one step of a pass hashes. A pass checks an entire slot in many such
   * steps.
   */
  readonly stepBytes: number;
  /** The size of a step on a node without clients, where a log entry per small step would limit the rate. */
  readonly idleStepBytes?: number;
}

export interface RouterSettings {
  /**
   * Timeout for a request to its slot's leader. It is extended while that node keeps replying to other
   * requests.
   */
  readonly requestTimeoutMs: number;
  /** A request whose slot has no leader for this long is rejected with CLUSTERDOWN. */
  readonly noLeaderTimeoutMs: number;
}
