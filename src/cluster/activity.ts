/**
 * Activity statistics that a node sends to the placement manager (PM) with each report: the work done since
 * the previous report, and the state of the process. PM keeps one hour of them in memory for the dashboard
 * and `talus top`, and uses them to find overloaded slots. These types mirror protobuf messages.
 */

export interface Activity {
  /** Length of the reporting interval, that is, the time since the previous report. */
  readonly spanMs: number;
  /** One entry for each command that was called during the interval. */
  readonly commands: readonly CommandActivity[];
  readonly errors: readonly ErrorActivity[];
  /** The slots that this node leads and that served commands during the interval. */
  readonly slots: readonly SlotActivity[];
  readonly slowCommands: readonly SlowCommand[];
  readonly process: ProcessState | null;
  /** Absent unless hot key tracking is enabled on the node (`HOTKEYS START`). */
  readonly hotKeys?: HotKeysState | null;
}

export interface CommandActivity {
  readonly name: string;
  readonly calls: number;
  /** Number of calls that failed, including rejected calls. */
  readonly failed: number;
  /**
   * A sparse latency histogram, stored as pairs of bucket index (see `util/latency-histogram.ts`) and call
   * count. Blocking calls are not counted.
   */
  readonly latencies: readonly number[];
}

export interface ErrorActivity {
  /** The error code, which is the first word of the error reply. */
  readonly code: string;
  readonly count: number;
}

export interface SlotActivity {
  readonly groupId: number;
  readonly commands: number;
  /** How many of the commands locked or read keys for a cross-slot transaction. */
  readonly crossSlotCommands?: number;
  /**
   * Candidate split keys, reported for a slot that keeps its node busy. Absent in reports from older
   * versions.
   */
  readonly cuts?: readonly PossibleCut[];
}

/**
 * A candidate split key, and how it would divide the load. The counts come from a sample of the commands,
 * transactions and scripts that the slot ran recently.
 */
export interface PossibleCut {
  /** The first hash slot that would move to the new slot. */
  readonly at: number;
  /**
   * If the table is partitioned by key range instead of by hash, the first key that would move to the new
   * slot. Empty otherwise.
   */
  readonly atKey: Uint8Array;
  /**
   * Number of sampled requests that used only keys before the split key (`left`), or only keys at or after it
   * (`right`).
   */
  readonly left: number;
  readonly right: number;
  /**
   * Number of sampled requests that used keys on both sides, and would therefore span two slots after the
   * split.
   */
  readonly across: number;
}

export interface SlowCommand {
  readonly atMs: number;
  readonly micros: number;
  /** The command name and arguments as raw bytes, truncated and with secrets redacted. */
  readonly words: readonly Uint8Array[];
  readonly address: string;
  readonly clientName: string;
}

export interface ProcessState {
  /** CPU time that the process used during the interval, summed over all cores. */
  readonly cpuMs: number;
  /**
   * Time that the event loop was busy during the interval. The node is saturated when this equals the length
   * of the interval.
   */
  readonly loopBusyMs: number;
  /**
   * Idle CPU time of the node's machine during the interval, summed over all cores.
   */
  readonly machineIdleMs?: number;
  readonly memoryBytes: number;
  readonly clients: number;
  /** Free space on the disk that holds the data directory, or 0 if unknown. */
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
  /** True if free space is below `free-bytes-min`, so that writes are rejected or soon will be. */
  readonly diskLow: boolean;
  /** The reason why the node is not ready for clients. Empty if the node is ready. */
  readonly waitsFor: string;
  /** Absent while the node is starting. */
  readonly storage?: StorageActivity | null;
  /** `placement.proto` describes the fields of these two. */
  readonly jobs?: readonly JobActivity[];
  readonly accounts?: readonly AccountActivity[];
}

export interface JobActivity {
  readonly kind: string;
  readonly count: number;
  readonly subject: string;
  readonly done: number;
  readonly total: number;
  readonly debt: number;
}

export interface AccountActivity {
  readonly name: string;
  readonly parent: string;
  readonly usedBytes: number;
  readonly limitBytes: number;
  readonly rejections: number;
}

/** The state of a node's storage and its backpressure. */
export interface StorageActivity {
  readonly binlogBytes: number;
  readonly tableBytes: number;
  readonly level0Files: number;
  readonly compactionDebtBytes: number;
  readonly valueLogBytes: number;
  /** The garbage in the value log, and the size of the files that were collected since the node started. */
  readonly garbageBytes: number;
  readonly collectedBytes: number;
  readonly writePressurePerMille: number;
  /** The time that leaders held back writes during the interval, summed over all slots. */
  readonly writeDelayMs: number;
  /** The number of times during the interval that a replica stopped applying entries. */
  readonly writeStalls: number;
  /** The keys that were read during the interval, and how many of them were not in the buffer pool. */
  readonly keysRead: number;
  readonly keysFaulted: number;
}

export interface HotKeysState {
  readonly isRunning: boolean;
  /** Sorted with the hottest key first. */
  readonly keys: readonly HotKey[];
}

export interface HotKey {
  readonly key: Uint8Array;
  /** This key's share of the time spent on all commands that have keys, in thousandths. */
  readonly perMille: number;
}
