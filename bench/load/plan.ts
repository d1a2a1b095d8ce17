/** The input and output of the load generator process. */
export interface Target {
  readonly host: string;
  readonly port: number;
  /** If set, this target only receives keys whose hash is in one of these inclusive ranges. */
  readonly hashes?: readonly (readonly [first: number, last: number])[];
}

export interface LoadPlan {
  readonly protocol: 'resp' | 'etcd';
  /** Connections are assigned to the targets round-robin. */
  readonly targets: readonly Target[];
  /** A mix from commands.ts, or `fill`, which writes every key once and then stops. */
  readonly mix: string;
  /** Sends `WAIT 1` with each command. The command then completes when WAIT returns. */
  readonly wait: boolean;
  readonly connections: number;
  /** The number of commands per batch. The next batch is sent when all replies have arrived. */
  readonly pipeline: number;
  readonly valueBytes: number;
  readonly keys: number;
  /** The length of the warm-up, which is not measured. */
  readonly warmSeconds: number;
  readonly seconds: number;
  /**
   * If set, the load is open-loop: this many commands per second are sent in total, regardless of replies,
   * and latency is measured from the time a command was due. Otherwise the load is closed-loop.
   */
  readonly rate?: number;
  /** Commands that are sent first on each connection. They must succeed. */
  readonly setupCommands?: readonly (readonly string[])[];
}

export interface LatencyMs {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

export interface LoadResult {
  readonly perSecond: number;
  readonly operations: number;
  readonly seconds: number;
  /** Error replies, plus WAITs that no replica acknowledged. */
  readonly errors: number;
  readonly firstError?: string;
  readonly latencyMs: LatencyMs;
  /** The generator's CPU usage in cores. A value near 1 means that the generator was the bottleneck. */
  readonly generatorCpu: number;
}
