/**
 * Types of the dashboard's JSON API. They are shared by PM and the web app (`board/` in the repository root).
 * Views also pass between PMs, which may run different releases, so property names must stay stable. User
 * data such as keys and command arguments is encoded as Latin-1, one character per byte.
 */
import type { ProcessState } from '../../cluster/activity.js';
import type { BackupGap } from '../../cluster/backup-status.js';

export interface SessionView {
  /** True if the user must log in with the cluster token before the dashboard shows anything. */
  readonly needsLogin: boolean;
  readonly isLoggedIn: boolean;
  /** The CSRF token. Every request other than a GET must send it in the `x-talus-board` header. */
  readonly token: string;
  /** The reason why logging in is impossible, or empty if it is possible. */
  readonly trouble: string;
}

/** Returned instead of a view if this PM is not the leader and cannot fetch the view from the leader. */
export interface NotLeaderView {
  /** URL of the PM leader's dashboard. Empty if no leader is known or the leader is unreachable. */
  readonly leadingBoard: string;
  readonly leader: string;
}

export interface Overview {
  /** Wall-clock time at which the view was computed. */
  readonly atMs: number;
  readonly clusterId: string;
  /** Health warnings, most severe first. Empty if the cluster is healthy. */
  readonly risks: readonly { readonly kind: string; readonly text: string }[];
  readonly backup?: BackupView;
  readonly now: ClusterLoad;
  readonly nodes: readonly NodeRow[];
  readonly tables: readonly TableRow[];
  readonly operations: readonly OperationRow[];
  readonly chart: Chart;
}

export interface BackupView {
  /** The newest restore point, or 0 if none is known. */
  readonly throughMs: number;
  readonly ageMs: number;
  /** 0 after a single backup. */
  readonly intervalMs: number;
  readonly gaps: readonly BackupGap[];
}

export interface ClusterLoad {
  readonly callsPerSecond: number;
  readonly failedPerSecond: number;
  /** Latency percentiles in microseconds, or 0 if there were no calls. */
  readonly p50: number;
  readonly p99: number;
  readonly clients: number;
  /** The most frequently called commands. */
  readonly commands: readonly { readonly name: string; readonly perSecond: number }[];
}

export interface NodeRow {
  readonly nodeId: number;
  readonly name: string;
  readonly address: string;
  readonly zone: string;
  readonly machine: string;
  /** `disconnected` means that the node is running but has no session with PM. */
  readonly state: 'up' | 'down' | 'draining' | 'disconnected';
  /** Empty until the node has reported. */
  readonly version: string;
  /**
   * Wall-clock expiry time of the node's certificate, or 0 if the node has no certificate or has not
   * reported.
   */
  readonly certificateEndsMs: number;
  /** `leads` is the number of slots that the node leads. `copies` is the number of replicas on the node. */
  readonly leads: number;
  readonly copies: number;
  /** The node's current load. Absent if the node has not reported recently. */
  readonly now?: NodeLoad;
}

export interface NodeLoad extends Pick<ProcessState, 'jobs' | 'accounts'> {
  readonly callsPerSecond: number;
  /** Event loop utilization, in thousandths. */
  readonly busy: number;
  /** CPU usage, in thousandths of one core. */
  readonly cpu: number;
  readonly memoryBytes: number;
  readonly clients: number;
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
  /** The reason why the node is not ready for clients, or empty if it is ready. */
  readonly waitsFor: string;
  /** Absent if the node is starting. */
  readonly storage?: NodeStorage;
}

export interface NodeStorage {
  readonly binlogBytes: number;
  readonly tableBytes: number;
  readonly level0Files: number;
  readonly compactionDebtBytes: number;
  readonly valueLogBytes: number;
  readonly garbageBytes: number;
  readonly collectedBytes: number;
  /** Write pressure, in thousandths. */
  readonly writePressure: number;
  /** Milliseconds per second for which leaders held back writes, summed over all slots. */
  readonly writeDelay: number;
  readonly writeStallsPerSecond: number;
  /** The buffer pool's hit rate in thousandths. Absent if no key was read. */
  readonly hitRate?: number;
}

export interface TableRow {
  readonly name: string;
  readonly slots: number;
  readonly replicas: number;
  readonly replicasWanted: number;
  readonly mode: 'quorum' | 'async';
  readonly passwords: 0 | 1 | 2;
  readonly keys: number;
  /**
   * `leaderless` counts the slots without a leader. `changing` counts the slots in which a new replica is
   * still catching up.
   */
  readonly leaderless: number;
  readonly changing: number;
  /** 0 if the table has no limit. */
  readonly sizeLimitBytes?: number;
  readonly evictionPolicy?: string;
}

export interface OperationRow {
  readonly id: number;
  readonly kind: string;
  readonly state: string;
  readonly text: string;
  /**
   * `copies` is the total number of replicas that the operation moves, and `copiesLeft` the number that
   * remain.
   */
  readonly copies: number;
  readonly copiesLeft: number;
  readonly startedAtMs: number;
  readonly endedAtMs: number;
}

/** Time series with one value per completed step, starting at step `first`. */
export interface Chart {
  readonly stepMs: number;
  readonly first: number;
  /** Wall-clock time at the end of the last step. */
  readonly endMs: number;
  readonly callsPerSecond: readonly number[];
  readonly failedPerSecond: readonly number[];
  readonly p50: readonly number[];
  readonly p99: readonly number[];
  /** Event loop utilization in thousandths, by node ID. */
  readonly busy: Readonly<Record<number, readonly number[]>>;
}

export interface SlotsView {
  readonly table: string;
  readonly slots: readonly SlotRow[];
  readonly hotKeys: readonly { readonly nodeId: number; readonly key: string; readonly perMille: number }[];
}

export interface SlotRow {
  /** The leader's node ID, or 0 if the slot has no leader. */
  readonly leader: number;
  /** The slot's replicas. */
  readonly copies: readonly ReplicaRow[];
  readonly keys: number;
  readonly bytes: number;
  /** Set if the slot is overloaded but is not being split. Gives the reason and a remedy. */
  readonly full?: string;
}

export interface ReplicaRow {
  readonly nodeId: number;
  /**
   * `here` is a healthy replica. `coming` and `leaving` replicas are being added or removed by a membership
   * change. `missing` means that the node is down, and `damaged` that the replica is corrupt.
   */
  readonly state: 'here' | 'coming' | 'leaving' | 'missing' | 'damaged' | 'unreachable' | 'lagging';
  /** Number of log entries by which the replica trails the leader. */
  readonly lag: number;
}

/** The heat map: the number of commands executed, by slot and time step. */
export interface HeatView {
  readonly table: string;
  readonly slotsPerRow: number;
  readonly stepMs: number;
  readonly endMs: number;
  /** The command counts of each row, oldest step first. */
  readonly rows: readonly (readonly number[])[];
}

export interface CommandsView {
  readonly minutes: number;
  readonly commands: readonly CommandStatsRow[];
  readonly errors: readonly { readonly code: string; readonly count: number }[];
  readonly slow: readonly SlowRow[];
}

export interface CommandStatsRow {
  readonly name: string;
  readonly calls: number;
  readonly failed: number;
  readonly perSecondNow: number;
  /** Latency percentiles in microseconds, or 0 for commands that only block. */
  readonly p50: number;
  readonly p99: number;
}

export interface SlowRow {
  readonly nodeId: number;
  readonly atMs: number;
  readonly micros: number;
  /** The command's name and arguments. */
  readonly words: readonly string[];
  readonly address: string;
  readonly clientName: string;
}

/** The body of every error response. */
export interface ErrorResponse {
  readonly error: string;
}

/** The table that a request reads, and the credentials for reading it. */
export interface DataAccess {
  /** A table name or a database number. */
  readonly table: string;
  /** An ACL user name, or empty for the table's owner. */
  readonly user: string;
  /** Empty if the table has no password. */
  readonly password: string;
}

export interface KeysRequest extends DataAccess {
  readonly pattern: string;
  /** The key type to filter by, or empty for all types. */
  readonly type: string;
  /** `0` for the first page, then the cursor of the previous response. */
  readonly cursor: string;
}

export interface KeysPage {
  readonly keys: readonly { readonly key: string; readonly type: string; readonly ttlMs: number }[];
  /** The cursor for the next page, or `0` if this is the last page. */
  readonly cursor: string;
}

export interface SearchPage extends KeysPage {
  /** The number of matches on all pages. */
  readonly total: number;
}

export interface IndexSummary {
  readonly name: string;
  readonly keyType: string;
  readonly prefixes: readonly string[];
  readonly fields: readonly { readonly name: string; readonly type: string }[];
  readonly documents: number;
  /** Less than 1 during a backfill. */
  readonly indexedFraction: number;
}

export interface IndexesPage {
  readonly indexes: readonly IndexSummary[];
}

export interface SearchRequest extends DataAccess {
  readonly index: string;
  readonly query: string;
  /** `0` for the first page, then the cursor of the previous response. */
  readonly cursor: string;
}

export interface ValueRequest extends DataAccess {
  readonly key: string;
  /** `0` for the first page, then the cursor of the previous response. */
  readonly cursor: string;
}

export interface ValuePage {
  readonly type: string;
  /** Remaining time to live, or -1 if the key does not expire. */
  readonly ttlMs: number;
  /** Size in bytes for a string or a probabilistic type. Number of elements for all other types. */
  readonly size: number;
  /** Rows of one or more cells. Their meaning depends on the type. */
  readonly rows: readonly (readonly string[])[];
  /** The cursor for the next page, or empty if this is the last page. */
  readonly cursor: string;
}
