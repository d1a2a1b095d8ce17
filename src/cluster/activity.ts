/**
 * What a node reports to PM of its work: what it did since its last report, and the state of its process. Plain data. PM keeps an hour of it in
 * memory, for the board and `talus top`, and uses it to find overloaded slots.
 */

export interface Activity {
  /** Time since the last report. */
  readonly spanMs: number;
  /** Commands that were called. */
  readonly commands: readonly CommandActivity[];
  readonly errors: readonly ErrorActivity[];
  /** The slots that the node leads and that had work. */
  readonly slots: readonly SlotActivity[];
  readonly slowCommands: readonly SlowCommand[];
  readonly process: ProcessState | null;
  /** Missing unless the node tracks hot keys (HOTKEYS START). */
  readonly hotKeys?: HotKeysState | null;
}

export interface CommandActivity {
  readonly name: string;
  readonly calls: number;
  /** Failed calls, refused ones included. */
  readonly failed: number;
  /** A sparse histogram: pairs of a bucket of util/latency-histogram.ts and its number of calls. Blocking calls are not counted. */
  readonly latencies: readonly number[];
}

export interface ErrorActivity {
  /** The reply's first word. */
  readonly code: string;
  readonly count: number;
}

export interface SlotActivity {
  readonly groupId: number;
  readonly commands: number;
  /** Where a slot that keeps its node busy could be split. Missing in reports of earlier versions. */
  readonly cuts?: readonly PossibleCut[];
}

/** What a split at one place would do, by a sample of the commands, transactions and scripts that the slot ran lately. */
export interface PossibleCut {
  /** The first hash slot that would move to the new slot. */
  readonly at: number;
  /** The first key that would move, in a table by range; else empty. */
  readonly atKey: Uint8Array;
  /** How many samples used only keys before the split point (`left`), and only keys from it on (`right`). */
  readonly left: number;
  readonly right: number;
  /** How many used keys on both sides: they would span two slots. */
  readonly across: number;
}

export interface SlowCommand {
  readonly atMs: number;
  readonly micros: number;
  /** The command's name and arguments as raw bytes, truncated and without secrets. */
  readonly words: readonly Uint8Array[];
  readonly address: string;
  readonly clientName: string;
}

export interface ProcessState {
  /** Processor time that the process used in the span, on all cores together. */
  readonly cpuMs: number;
  /** How long the event loop was busy in the span. The node is saturated when that is the whole span. */
  readonly loopBusyMs: number;
  /** Idle processor time of the node's machine in the span, on all cores together. 0 also where the node is of an earlier version. */
  readonly machineIdleMs?: number;
  readonly memoryBytes: number;
  readonly clients: number;
  /** Free bytes of the disk that holds the data; 0: not known. */
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
  /** Below `free-bytes-min`: writes are refused, or soon will be. */
  readonly diskLow: boolean;
  /** Why clients should not use the node now; empty: they may. */
  readonly waitsFor: string;
}

export interface HotKeysState {
  readonly isRunning: boolean;
  /** The hottest first. */
  readonly keys: readonly HotKey[];
}

export interface HotKey {
  readonly key: Uint8Array;
  /** Share of the time that all commands with keys took, in thousandths. */
  readonly perMille: number;
}
