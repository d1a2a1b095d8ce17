/**
 * What a node lets its operators see and change while it runs: slow commands, latencies, settings, the other clients. The rows that ask for
 * it are in slowlog.ts, latency.ts, config.ts and client-admin.ts; node/admin/ and node/clients/ hold it.
 */
import type { TableInfo, UserInfo } from '../../cluster/topology.js';
import type { Reply } from '../../resp/reply.js';
import type { Args } from '../core/key-specs.js';

/** A command that took longer than `slowlog-log-slower-than`. */
export interface SlowCall {
  /** Grows by one with each, also over SLOWLOG RESET. */
  readonly id: number;
  /** When it was answered. */
  readonly atMs: number;
  readonly micros: number;
  /** Cut short, and without secrets. */
  readonly args: Args;
  readonly address: string;
  readonly clientName: string;
}

export interface SlowCalls {
  readonly length: number;
  /** The newest first. */
  newest(count: number): readonly SlowCall[];
  reset(): void;
}

/** The longest of its kind in one second. */
export interface LatencySpike {
  readonly atSeconds: number;
  readonly ms: number;
}

export interface SpikeSeries {
  readonly event: string;
  /** The longest spike ever, though it may be forgotten. */
  readonly maxMs: number;
  /** The oldest first; at least one. */
  readonly spikes: readonly LatencySpike[];
}

export interface LatencyMonitorView {
  /** Shorter ones are none; 0: nothing is watched. */
  readonly thresholdMs: number;
  series(): readonly SpikeSeries[];
  /** Undefined: all events. Answers how many there were. */
  reset(events: readonly string[] | undefined): number;
}

export interface CallTimes {
  /** As in COMMAND: `client|id`. */
  readonly command: string;
  readonly calls: number;
  /** How many calls took less than so many microseconds, where that is more than a line before. */
  readonly cumulativeCalls: readonly (readonly [micros: number, calls: number])[];
}

/** A connection, to those who may see it. */
export interface ClientView {
  readonly id: number;
  readonly user: string;
  readonly address: string;
  readonly localAddress: string;
  readonly type: 'normal' | 'pubsub';
  readonly ageSeconds: number;
  /** As CLIENT LIST shows it. */
  describe(): string;
  /** Closes it; the one that asks hears the answer first. */
  kill(): void;
}

/** The client that asks. */
export interface CallingClient {
  readonly id: number;
  readonly context: ClientContextView;
}

/** A connection's user, and the table that it is in. */
export interface ClientContextView {
  /** `default`, or the owner of the table that it is in. */
  readonly user: string;
  /** May see and change what concerns all clients of the node: not the owner of a single table. */
  readonly isOperator: boolean;
  /** Could somebody show a password for this name? */
  userExists(name: string): boolean;
  readonly users: UsersView;
  /** The number under which INFO lists the table as a database; undefined if the connection should not select it by a number. */
  listedDatabaseNumber(table: TableInfo): number | undefined;
  /** May it let others into the table? */
  mayGrant(table: string): boolean;
  /** Checks a password; on success the connection may use the user's table and has it selected. */
  authenticate(user: string | undefined, password: Buffer): Promise<Reply>;
  /** Moves to a table by id or name, if this connection may. */
  select(table: string): Reply | Promise<Reply>;
}

export interface ClientsView {
  /** An operator sees all of the node's, the owner of a table those of its own user. */
  visibleTo(caller: CallingClient): readonly ClientView[];
  /** Requests that come from now on wait: all, or those that may write. */
  pauseFor(ms: number, mode: 'all' | 'write'): void;
  unpause(): void;
  /** Shows the asker from now on what all clients of the node ask for, or no more. */
  monitor(caller: CallingClient, isOn: boolean): void;
}

/** A refused login or command. What is repeated within a minute is one entry. */
export interface DeniedAccess {
  readonly reason: 'auth' | 'command' | 'key' | 'channel';
  readonly context: 'toplevel' | 'multi' | 'lua';
  /** What was denied: a command's name, a key, a channel. One character a byte. */
  readonly object: string;
  readonly user: string;
  /** As CLIENT LIST shows who tried. */
  readonly client: string;
}

export interface DeniedAccesses {
  /** The newest first. */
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
  /** The default user has to show a password. */
  readonly defaultUserHasPassword: boolean;
  /**
   * `edit` goes from what there is to what shall be, undefined where there is none; it runs again when somebody else was faster. Resolves
   * when this node goes by it.
   */
  change(name: string, edit: (before: UserInfo | undefined) => UserInfo | undefined): Promise<void>;
}

/** What a hash slot has cost the node that leads it. */
export interface HashSlotCost {
  readonly micros: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
}

export interface HashSlotCosts {
  /** False: nothing is counted. */
  readonly isOn: boolean;
  get(tableId: number, hashSlot: number): HashSlotCost;
}

export interface HotKeysOptions {
  readonly isCpu: boolean;
  readonly isNet: boolean;
  /** Keys to be told. */
  readonly count: number;
  /** 0: until it is stopped. */
  readonly seconds: number;
  /** One of so many commands is looked at. */
  readonly sample: number;
  /** Hash slots, in order; undefined: all. */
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
  /** Processor time of the whole process. */
  readonly cpu: { readonly userMs: number; readonly systemMs: number };
  /** Costs of all commands with keys, of those in the chosen slots, and of the sampled ones among these. */
  readonly all: CostSum;
  readonly selected: CostSum;
  readonly sampled: CostSum;
  /** The hottest first. */
  readonly byMicros: readonly (readonly [key: Buffer, micros: number])[];
  readonly byBytes: readonly (readonly [key: Buffer, bytes: number])[];
}

export interface HotKeysView {
  readonly isOn: boolean;
  /** undefined: nobody has asked for it. */
  readonly report: HotKeysReport | undefined;
  start(options: HotKeysOptions): void;
  stop(): void;
  reset(): void;
}

export interface NodeAdmin {
  readonly slotCosts: HashSlotCosts;
  readonly hotKeys: HotKeysView;
  readonly deniedAccesses: DeniedAccesses;
  readonly sha256: (bytes: Buffer) => string;
  readonly sha1: (bytes: Buffer) => Buffer;
  readonly randomHex: (digits: number) => string;
  readonly slowCalls: SlowCalls;
  readonly spikes: LatencyMonitorView;
  readonly clients: ClientsView;
  /** Times of these commands, where a container's name stands for all its subcommands; undefined: of all that were called. */
  callTimes(commands: readonly string[] | undefined): readonly CallTimes[];
  /** Counters of INFO begin anew. Metrics go on. */
  resetStats(): void;
  /** All of them or none; throws a CommandError that says why. */
  changeSettings(changes: readonly (readonly [name: string, value: string])[]): void;
}
