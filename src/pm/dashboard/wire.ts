/**
 * The JSON between the board's page and PM. The page (board/ at the root) is built from the same types. Text that users wrote
 * (keys, commands) comes with one character for each byte.
 */

export interface SessionView {
  /** The board asks for the cluster token before it shows anything. */
  readonly needsLogin: boolean;
  readonly isLoggedIn: boolean;
  /** Goes with each request that is not a GET, in the header `x-talus-board`. */
  readonly token: string;
  /** Why no login is possible; empty: it is. */
  readonly trouble: string;
}

/** Sent instead of a view when this PM doesn't lead and can't get the view from the leading one. */
export interface NotLeaderView {
  /** Address of the leading PM's board; empty: no PM is known to lead, or it can't be asked. */
  readonly leadingBoard: string;
  readonly leader: string;
}

export interface Overview {
  /** Wall clock. */
  readonly atMs: number;
  readonly clusterId: string;
  /** Worst first; empty: all is well. */
  readonly risks: readonly { readonly kind: string; readonly text: string }[];
  readonly now: ClusterLoad;
  readonly nodes: readonly NodeRow[];
  readonly tables: readonly TableRow[];
  readonly operations: readonly OperationRow[];
  readonly chart: Chart;
}

export interface ClusterLoad {
  readonly callsPerSecond: number;
  readonly failedPerSecond: number;
  /** Microseconds; 0: no calls. */
  readonly p50: number;
  readonly p99: number;
  readonly clients: number;
  /** The most called ones. */
  readonly commands: readonly { readonly name: string; readonly perSecond: number }[];
}

export interface NodeRow {
  readonly nodeId: number;
  readonly name: string;
  readonly address: string;
  readonly zone: string;
  readonly machine: string;
  /** `disconnected`: the node is running, but has no session with PM. */
  readonly state: 'up' | 'down' | 'draining' | 'disconnected';
  /** Empty until the node has reported. */
  readonly version: string;
  /** Wall clock; 0: the node has no certificate, or has not reported. */
  readonly certificateEndsMs: number;
  /** Slots that the node leads, and slots of which it has a copy. */
  readonly leads: number;
  readonly copies: number;
  /** Absent when the node has not reported lately. */
  readonly now?: NodeLoad;
}

export interface NodeLoad {
  readonly callsPerSecond: number;
  /** Thousandths of the time for which its event loop was at work. */
  readonly busy: number;
  /** Thousandths of one core. */
  readonly cpu: number;
  readonly memoryBytes: number;
  readonly clients: number;
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
  /** Why clients should not use the node now; empty: they may. */
  readonly waitsFor: string;
}

export interface TableRow {
  readonly name: string;
  readonly slots: number;
  readonly replicas: number;
  readonly replicasWanted: number;
  readonly mode: 'quorum' | 'async';
  readonly passwords: 0 | 1 | 2;
  readonly keys: number;
  /** Slots without a leader, and slots in which a new member is still getting its copy. */
  readonly leaderless: number;
  readonly changing: number;
}

export interface OperationRow {
  readonly id: number;
  readonly kind: string;
  readonly state: string;
  readonly text: string;
  readonly copies: number;
  readonly copiesLeft: number;
  readonly startedAtMs: number;
  readonly endedAtMs: number;
}

/** Series with one number for each completed step, from step `first` on. */
export interface Chart {
  readonly stepMs: number;
  readonly first: number;
  /** Wall clock at the end of the last step. */
  readonly endMs: number;
  readonly callsPerSecond: readonly number[];
  readonly failedPerSecond: readonly number[];
  readonly p50: readonly number[];
  readonly p99: readonly number[];
  /** Thousandths of the time at work, by node. */
  readonly busy: Readonly<Record<number, readonly number[]>>;
}

export interface SlotsView {
  readonly table: string;
  readonly slots: readonly SlotRow[];
  readonly hotKeys: readonly { readonly nodeId: number; readonly key: string; readonly perMille: number }[];
}

export interface SlotRow {
  /** The leader's node id; 0: there is none. */
  readonly leader: number;
  readonly copies: readonly ReplicaRow[];
  readonly keys: number;
  readonly bytes: number;
  /** Why the slot isn't split though it is overloaded, with a remedy. */
  readonly full?: string;
}

export interface ReplicaRow {
  readonly nodeId: number;
  /** `coming` and `leaving`: its members are being changed. `missing`: its node is down. */
  readonly state: 'here' | 'coming' | 'leaving' | 'missing' | 'damaged' | 'unreachable' | 'lagging';
  /** Entries behind the leader. */
  readonly lag: number;
}

/** Commands run, by slot and time. */
export interface HeatView {
  readonly table: string;
  readonly slotsPerRow: number;
  readonly stepMs: number;
  readonly endMs: number;
  /** A list for each row, the oldest step first. */
  readonly rows: readonly (readonly number[])[];
}

export interface CommandsView {
  readonly minutes: number;
  readonly commands: readonly CommandRow[];
  readonly errors: readonly { readonly code: string; readonly count: number }[];
  readonly slow: readonly SlowRow[];
}

export interface CommandRow {
  readonly name: string;
  readonly calls: number;
  readonly failed: number;
  readonly perSecondNow: number;
  /** Microseconds; 0 for commands that only wait. */
  readonly p50: number;
  readonly p99: number;
}

export interface SlowRow {
  readonly nodeId: number;
  readonly atMs: number;
  readonly micros: number;
  readonly words: readonly string[];
  readonly address: string;
  readonly clientName: string;
}

/** The body of every refusal. */
export interface ErrorResponse {
  readonly error: string;
}

/** The table that a request reads, and the credentials for it. */
export interface DataAccess {
  /** A table's name, or a database's number. */
  readonly table: string;
  /** A user of ACL SETUSER; empty: the table's owner. */
  readonly user: string;
  /** Empty: none is asked for. */
  readonly password: string;
}

export interface KeysRequest extends DataAccess {
  readonly pattern: string;
  /** Empty: all. */
  readonly type: string;
  /** `0` first, then what the last answer gave. */
  readonly cursor: string;
}

export interface KeysPage {
  readonly keys: readonly { readonly key: string; readonly type: string; readonly ttlMs: number }[];
  /** `0`: that was the last page. */
  readonly cursor: string;
}

export interface ValueRequest extends DataAccess {
  readonly key: string;
  /** `0` first, then what the last answer gave. */
  readonly cursor: string;
}

export interface ValuePage {
  readonly type: string;
  /** -1: it never expires. */
  readonly ttlMs: number;
  /** Bytes of a string, filter or sketch; elements of everything else. */
  readonly size: number;
  /** Rows of one, two or more cells: what they are depends on the type. */
  readonly rows: readonly (readonly string[])[];
  /** Empty: that was all. */
  readonly cursor: string;
}
