/**
 * The interfaces through which admin commands (SLOWLOG, LATENCY, CONFIG, CLIENT, ACL, HOTKEYS) inspect and
 * control a running node. They are implemented in node/admin/, node/stats/ and node/clients/, so that
 * commands/ does not depend on the node.
 */
import type { TableInfo, UserInfo } from '../../cluster/topology.js';
import type { Reply } from '../../resp/reply.js';
import type { Args } from '../core/key-specs.js';

/** A command that took longer than `slowlog-log-slower-than`. */
export interface SlowCall {
  /** Increases by one for each entry, and is not reset by SLOWLOG RESET. */
  readonly id: number;
  /** Wall-clock time at which the command completed. */
  readonly atMs: number;
  readonly micros: number;
  /** The arguments, truncated and with secrets redacted. */
  readonly args: Args;
  readonly address: string;
  readonly clientName: string;
}

export interface SlowCalls {
  readonly length: number;
  /** Returns up to `count` entries, newest first. */
  newest(count: number): readonly SlowCall[];
  reset(): void;
}

/** The longest call of an event class within one second. */
export interface LatencySpike {
  readonly atSeconds: number;
  readonly ms: number;
}

export interface SpikeSeries {
  readonly event: string;
  /** The longest spike ever recorded, even if it is no longer in `spikes`. */
  readonly maxMs: number;
  /** The spikes, oldest first. Never empty. */
  readonly spikes: readonly LatencySpike[];
}

export interface LatencyMonitorView {
  /** Calls shorter than this are not recorded; 0 disables the monitor. */
  readonly thresholdMs: number;
  series(): readonly SpikeSeries[];
  /**
   * Clears the given events, or all events if `events` is undefined. Returns the number of events that were
   * cleared.
   */
  reset(events: readonly string[] | undefined): number;
}

export interface CallTimes {
  /** The name as COMMAND reports it, such as `client|id`. */
  readonly command: string;
  readonly calls: number;
  /**
   * A cumulative histogram of the number of calls that took less than `micros`. Boundaries that add no calls
   * are omitted.
   */
  readonly cumulativeCalls: readonly (readonly [micros: number, calls: number])[];
}

/** A connection, as CLIENT LIST and CLIENT KILL see it. */
export interface ClientView {
  readonly id: number;
  readonly user: string;
  readonly address: string;
  readonly localAddress: string;
  readonly type: 'normal' | 'pubsub';
  readonly ageSeconds: number;
  /** Returns the connection's line in CLIENT LIST. */
  describe(): string;
  /** Closes the connection. If it is the caller's own, the reply is sent first. */
  kill(): void;
}

/** The client that sent the current command. */
export interface CallingClient {
  readonly id: number;
  readonly context: ClientContextView;
}

/** A connection's authenticated user and selected table. */
export interface ClientContextView {
  /** The name of the ACL user, the name of the selected table for its owner, or `default`. */
  readonly user: string;
  /**
   * Whether the user may run commands that affect all clients of the node. False for the owner of a single
   * table.
   */
  readonly isOperator: boolean;
  /** Returns whether a client could authenticate under this name. */
  userExists(name: string): boolean;
  readonly users: UsersView;
  /**
   * Returns the database number under which INFO lists the table, or undefined if the connection should not
   * select it by number.
   */
  listedDatabaseNumber(table: TableInfo): number | undefined;
  /** Returns whether this connection may grant other users access to the table. */
  mayGrant(table: string): boolean;
  /** Checks a password. On success, the connection may use the user's table and has it selected. */
  authenticate(user: string | undefined, password: Buffer): Promise<Reply>;
  /** Selects a table by id or name, if this connection may use it. */
  select(table: string): Reply | Promise<Reply>;
}

export interface ClientsView {
  /**
   * Returns the connections that the caller may see. An operator sees all connections of the node, and a
   * table's owner sees only those of the same user.
   */
  visibleTo(caller: CallingClient): readonly ClientView[];
  /** Pauses new requests for `ms` milliseconds: either all of them, or only those that may write. */
  pauseFor(ms: number, mode: 'all' | 'write'): void;
  unpause(): void;
  /** Turns MONITOR mode on or off for the caller. */
  monitor(caller: CallingClient, isOn: boolean): void;
}

/** A failed login or denied command. Repetitions within a minute are counted in one entry. */
export interface DeniedAccess {
  readonly reason: 'auth' | 'command' | 'key' | 'channel';
  readonly context: 'toplevel' | 'multi' | 'lua';
  /** The command name, key or channel that was denied, as a latin1 string. */
  readonly object: string;
  readonly user: string;
  /** The client's line in CLIENT LIST. */
  readonly client: string;
}

export interface DeniedAccesses {
  /** Returns up to `count` entries, newest first. */
  newest(count: number): readonly (DeniedAccess & {
    readonly id: number;
    readonly count: number;
    readonly firstAtMs: number;
    readonly lastAtMs: number;
  })[];
  add(denied: DeniedAccess): void;
  reset(): void;
}

export interface UsersView {
  readonly all: ReadonlyMap<string, UserInfo>;
  /** Whether the default user requires a password. */
  readonly defaultUserHasPassword: boolean;
  /**
   * Creates, updates or deletes a user. `edit` maps the current value to the new one, where undefined means
   * that the user does not exist. It is called again if a concurrent change wins. Resolves once the change is
   * in effect on this node.
   */
  change(name: string, edit: (before: UserInfo | undefined) => UserInfo | undefined): Promise<void>;
}

/** The resources that a hash slot has used on the node that leads it. */
export interface HashSlotCost {
  readonly micros: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
}

export interface HashSlotCosts {
  /** Whether costs are being counted. */
  readonly isOn: boolean;
  get(tableId: number, hashSlot: number): HashSlotCost;
}

export interface HotKeysOptions {
  readonly isCpu: boolean;
  readonly isNet: boolean;
  /** Number of keys to report. */
  readonly count: number;
  /** Duration of the measurement; 0 means until it is stopped. */
  readonly seconds: number;
  /** One in this many commands is measured. */
  readonly sample: number;
  /** The hash slots to measure, in ascending order; undefined means all. */
  readonly slots: readonly number[] | undefined;
}

interface CostSum {
  readonly micros: number;
  readonly bytes: number;
}

export interface HotKeysReport {
  readonly options: HotKeysOptions;
  readonly isOn: boolean;
  readonly startedAtMs: number;
  readonly durationMs: number;
  /** CPU time of the entire process. */
  readonly cpu: { readonly userMs: number; readonly systemMs: number };
  /**
   * Costs of all commands with keys, of those in the selected hash slots, and of the sampled subset of the
   * latter.
   */
  readonly all: CostSum;
  readonly selected: CostSum;
  readonly sampled: CostSum;
  /** The hottest keys, in descending order. */
  readonly byMicros: readonly (readonly [key: Buffer, micros: number])[];
  readonly byBytes: readonly (readonly [key: Buffer, bytes: number])[];
}

export interface HotKeysView {
  readonly isOn: boolean;
  /** Undefined if no measurement has been started since startup or the last reset. */
  readonly report: HotKeysReport | undefined;
  start(options: HotKeysOptions): void;
  stop(): void;
  reset(): void;
}

export interface SavesView {
  /** The Unix time of the last successful save. */
  readonly lastSaveSeconds: number;
  readonly isBackgroundSaveRunning: boolean;
  /** Checkpoints the node's replicas. Resolves to false if that fails. */
  save(): Promise<boolean>;
  /** Like `save`, but also guarantees that `lastSaveSeconds` changes if it succeeds. Never rejects. */
  saveInBackground(): Promise<void>;
  startPeriodicSaves(): void;
  stopPeriodicSaves(): void;
}

export interface NodeAdmin {
  readonly saves: SavesView;
  readonly slotCosts: HashSlotCosts;
  readonly hotKeys: HotKeysView;
  readonly deniedAccesses: DeniedAccesses;
  readonly sha256: (bytes: Buffer) => string;
  readonly sha1: (bytes: Buffer) => Buffer;
  readonly randomHex: (digits: number) => string;
  readonly slowCalls: SlowCalls;
  readonly spikes: LatencyMonitorView;
  readonly clients: ClientsView;
  /**
   * Returns the latencies of the given commands, or of all commands that were called if `commands` is
   * undefined. A container's name includes all its subcommands.
   */
  callTimes(commands: readonly string[] | undefined): readonly CallTimes[];
  /** Resets the INFO counters. Prometheus metrics are not affected. */
  resetStats(): void;
  /** Applies all changes or none. Throws a `CommandError` if a change is invalid. */
  changeSettings(changes: readonly (readonly [name: string, value: string])[]): void;
}
