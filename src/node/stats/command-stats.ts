/**
 * Per-command statistics for INFO and LATENCY: the number of calls that clients sent to this node, their
 * latency, and their errors.
 *
 * Latency is measured from the request to its reply, even if another node served the request. It is therefore
 * what the client observes, minus the network between the client and this node. A blocking call is recorded
 * with a latency of 0.
 *
 * Memory is limited: each command's counters take about a kilobyte, and at most `ERROR_CODES_MAX` error codes
 * are counted.
 */
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { isLocal } from '../../commands/core/command-table.js';
import { mayBlock } from '../../commands/core/may-block.js';
import type { CallTimes } from '../../commands/server/node-admin.js';
import type { Completion, ReplyCallback } from '../../resp/handler.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import {
  bucketUpperBound,
  LATENCY_BUCKETS,
  latencyBucket,
  latencyPercentile,
} from '../../util/latency-histogram.js';
import type { Caller } from './slow-log.js';
import { UNCERTAIN_REASONS, uncertainReason } from './uncertain-replies.js';

/**
 * Maximum number of error codes that are counted individually. Further codes share one counter, because
 * scripts can return arbitrary codes.
 */
const ERROR_CODES_MAX = 128;
const OTHER_CODES = 'OTHER';

export interface CommandTotals {
  /** Whether the command can block; cached because each call reads it. */
  readonly mayBlock: boolean;
  readonly calls: number;
  readonly micros: number;
  /** Number of calls that were rejected before they ran. */
  readonly rejected: number;
  readonly failed: number;
  /** Call counts by duration, in the buckets of util/latency-histogram.ts. */
  readonly latencies: Uint32Array;
}

interface CommandCounters extends CommandTotals {
  calls: number;
  /** Number of calls that have no reply yet. */
  running: number;
  micros: number;
  rejected: number;
  failed: number;
}

/**
 * Observes calls. It is notified of their start while `notifiesCallStart` is set, and of their end if they
 * took at least `slowMicros`.
 */
export interface CallWatcher {
  onCallStart(spec: CommandSpec, argv: Args, caller: Caller): void;
  /** Called for an EXEC, after `onCallStart` has been called for each of its commands. */
  onExecStart(caller: Caller): void;
  onCallEnd(spec: CommandSpec, micros: number, argv: Args, caller: Caller): void;
}

const NO_WATCHER: CallWatcher = { onCallStart: () => {}, onExecStart: () => {}, onCallEnd: () => {} };

const NO_ARGS: Args = [];
const NO_CALLER: Caller = { connection: { remoteAddress: '' }, name: '', context: { databaseId: 0 } };

type Section = readonly (readonly [string, string])[];

export class CommandStats {
  private readonly countersByCommand = new Map<CommandSpec, CommandCounters>();
  private readonly errors = new Map<string, number>();
  errorCount = 0;
  /** The number of UNCERTAIN replies by reason. It is not reset. */
  readonly uncertainWrites = new Map(UNCERTAIN_REASONS.map((reason) => [reason, 0]));
  /** Filters for the watcher, checked here so that most calls never reach it. */
  notifiesCallStart = true;
  slowMicros = 0;
  /** Number of times that the counters have been reset. */
  resets = 0;

  constructor(
    private readonly env: Pick<Env, 'cachedMonotonicMs' | 'monotonicMs'>,
    private readonly watcher = NO_WATCHER,
  ) {}

  /** Resets the counters. Running calls are counted when they end. */
  reset(): void {
    for (const counters of this.countersByCommand.values()) {
      Object.assign(counters, { calls: 0, micros: 0, rejected: 0, failed: 0 });
      counters.latencies.fill(0);
    }
    this.errors.clear();
    this.errorCount = 0;
    this.resets++;
  }

  /** The totals of each command that has been called. The objects are live and keep changing. */
  get totals(): ReadonlyMap<CommandSpec, CommandTotals> {
    return this.countersByCommand;
  }

  get errorTotals(): ReadonlyMap<string, number> {
    return this.errors;
  }

  /** Counts a command that was rejected before it ran. `spec` is undefined for an unknown command. */
  recordRejection(spec: CommandSpec | undefined, reply: Reply): void {
    if (spec !== undefined) this.countersFor(spec).rejected++;
    this.countError(reply);
  }

  /** Starts timing a call. The reply must be passed to the returned function. */
  startCall(
    spec: CommandSpec,
    respond: ReplyCallback,
    argv = NO_ARGS,
    caller = NO_CALLER,
    startedAtMs = this.env.monotonicMs(),
  ): ReplyCallback {
    const counters = this.countersFor(spec);
    counters.running++;
    if (this.notifiesCallStart) this.watcher.onCallStart(spec, argv, caller);
    return (completion) => {
      const tookMs = counters.mayBlock && mayBlock(spec, argv) ? 0 : this.env.monotonicMs() - startedAtMs;
      const micros = Math.max(0, Math.round(tookMs * 1000));
      counters.running--;
      this.recordCall(counters, micros, completion);
      if (micros >= this.slowMicros) this.watcher.onCallEnd(spec, micros, argv, caller);
      respond(completion);
    };
  }

  /**
   * Counts a read that was served synchronously. Reuses the clock reading from that read, because reading the
   * clock is expensive.
   */
  recordSyncCall(spec: CommandSpec, reply: Reply, argv: Args, caller: Caller, startedAtMs: number): void {
    if (this.notifiesCallStart) this.watcher.onCallStart(spec, argv, caller);
    const micros = Math.max(0, Math.round((this.env.cachedMonotonicMs() - startedAtMs) * 1000));
    this.recordCall(this.countersFor(spec), micros, reply);
    if (micros >= this.slowMicros) this.watcher.onCallEnd(spec, micros, argv, caller);
  }

  /**
   * Starts timing a transaction. The reply must be passed to the returned function, which attributes an equal
   * share of the time to each command.
   */
  startTransaction(
    calls: readonly { readonly spec: CommandSpec; readonly argv: Args }[],
    caller: Caller,
  ): (reply: Reply) => Reply {
    const startedAtMs = this.env.monotonicMs();
    if (this.notifiesCallStart) {
      for (const { spec, argv } of calls) this.watcher.onCallStart(spec, argv, caller);
      this.watcher.onExecStart(caller);
    }
    return (reply) => {
      if (reply.kind !== 'array') return reply;
      const micros = Math.round(((this.env.monotonicMs() - startedAtMs) * 1000) / calls.length);
      calls.forEach(({ spec }, at) => {
        this.recordCall(this.countersFor(spec), micros, reply.items[at]);
      });
      return reply;
    };
  }

  /**
   * Starts timing a command that a script calls. Its error is counted only if the script returns it to the
   * client.
   */
  startScriptCall(spec: CommandSpec): (reply: Reply) => () => void {
    const startedAtMs = this.env.monotonicMs();
    return (reply) => {
      const micros = Math.round((this.env.monotonicMs() - startedAtMs) * 1000);
      const failure = reply.kind === 'error' ? reply : undefined;
      return () => this.addToCounters(this.countersFor(spec), micros, failure);
    };
  }

  private recordCall(counters: CommandCounters, micros: number, completion: Completion | undefined): void {
    this.addToCounters(counters, micros, completion);
    if (completion?.kind === 'error') this.countError(completion);
  }

  private addToCounters(counters: CommandCounters, micros: number, completion: Completion | undefined): void {
    counters.calls++;
    counters.micros += micros;
    counters.latencies[latencyBucket(micros)]!++;
    if (completion?.kind === 'error') counters.failed++;
  }

  /** Number of clients that are blocked waiting for replica acknowledgements (WAIT). */
  get waitCommandCount(): number {
    let waitCommandCount = 0;
    for (const [spec, { running }] of this.countersByCommand)
      if (isLocal(spec) && spec.flags.includes('blocking')) waitCommandCount += running;
    return waitCommandCount;
  }

  commandSection(): Section {
    return this.sorted().map(([name, { calls, micros, rejected, failed }]) => {
      const microsPerCall = calls === 0 ? 0 : micros / calls;
      const times = `calls=${calls},usec=${micros},usec_per_call=${microsPerCall.toFixed(2)}`;
      return [`cmdstat_${name}`, `${times},rejected_calls=${rejected},failed_calls=${failed}`];
    });
  }

  latencySection(percentiles: readonly number[]): Section {
    return this.sorted()
      .filter(([, { calls }]) => calls > 0)
      .map(([name, counters]) => {
        const fields = percentiles.map(
          (percentile) =>
            `p${percentile}=${latencyPercentile(counters.latencies, counters.calls, percentile).toFixed(3)}`,
        );
        return [`latency_percentiles_usec_${name}`, fields.join(',')];
      });
  }

  /**
   * Returns the latencies of the given commands, or of all commands if `commands` is undefined. A name such
   * as `config` includes all its subcommands.
   */
  callTimes(commands: readonly string[] | undefined): readonly CallTimes[] {
    const isWanted = (name: string): boolean =>
      commands === undefined ||
      commands.some((command) => name === command || name.startsWith(`${command}|`));
    return this.sorted()
      .filter(([name, { calls }]) => calls > 0 && isWanted(name))
      .map(([command, { calls, latencies }]) => ({ command, calls, cumulativeCalls: cumulative(latencies) }));
  }

  errorSection(): Section {
    return [...this.errors].sort(byName).map(([code, count]) => [`errorstat_${code}`, `count=${count}`]);
  }

  private countersFor(spec: CommandSpec): CommandCounters {
    let counters = this.countersByCommand.get(spec);
    if (counters === undefined) {
      const latencies = new Uint32Array(LATENCY_BUCKETS);
      const isBlocking = spec.flags.includes('blocking');
      counters = { mayBlock: isBlocking, calls: 0, running: 0, micros: 0, rejected: 0, failed: 0, latencies };
      this.countersByCommand.set(spec, counters);
    }
    return counters;
  }

  private countError(reply: Reply): void {
    if (reply.kind !== 'error') return;
    this.errorCount++;
    if (reply.why === 'uncertain') {
      const reason = uncertainReason(reply);
      this.uncertainWrites.set(reason, this.uncertainWrites.get(reason)! + 1);
    }
    const [code = ''] = reply.text.split(' ', 1);
    const countedCode = this.errors.has(code) || this.errors.size < ERROR_CODES_MAX ? code : OTHER_CODES;
    this.errors.set(countedCode, (this.errors.get(countedCode) ?? 0) + 1);
  }

  private sorted(): [string, CommandCounters][] {
    return [...this.countersByCommand]
      .filter(([, { calls, rejected }]) => calls + rejected > 0)
      .map(([spec, counters]): [string, CommandCounters] => [spec.name, counters])
      .sort(byName);
  }
}

function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : 1;
}

/** Returns cumulative call counts at powers of two, omitting the boundaries that add no calls. */
function cumulative(latencies: Uint32Array): [micros: number, calls: number][] {
  const below: [number, number][] = [];
  let calls = 0;
  latencies.forEach((count, bucket) => {
    if (count === 0) return;
    calls += count;
    const micros = 2 ** Math.ceil(Math.log2(bucketUpperBound(bucket) + 1));
    if (below.at(-1)?.[0] === micros) below.pop();
    below.push([micros, calls]);
  });
  return below;
}
