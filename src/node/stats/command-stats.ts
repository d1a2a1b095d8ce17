/**
 * Counters of the commands that clients sent to this node, for INFO and LATENCY: calls, time until the reply, and errors.
 *
 * The time is from the request to its reply, also when another node replied: what a client waits for, without the network to it. For a blocking
 * call it is 0. Bounds: a command's counters take about a kilobyte; error codes are counted up to `CODES_MAX`.
 */
import type { Args, CommandRow } from '../../commands/core/command-spec.js';
import { isLocal } from '../../commands/core/command-table.js';
import { mayWait } from '../../commands/core/may-block.js';
import type { CallTimes } from '../../commands/server/node-admin.js';
import type { Answer, Ending } from '../../resp/handler.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import { LATENCY_PLACES, latencyAt, percentileOf, placeOf } from '../../util/latency-histogram.js';
import type { Caller } from './slow-log.js';

/** Error codes that are counted one by one. Further ones are counted together: users' scripts can make up any. */
const CODES_MAX = 128;
const OTHER_CODES = 'OTHER';

export interface CommandTotals {
  /** Whether the command can block; cached because each call reads it. */
  readonly mayWait: boolean;
  readonly calls: number;
  readonly micros: number;
  /** Calls that were refused before they ran. */
  readonly rejected: number;
  readonly failed: number;
  /** Numbers of calls by duration, in the buckets of util/latency-histogram.ts. */
  readonly latencies: Uint32Array;
}

interface Figures extends CommandTotals {
  calls: number;
  /** Calls without a reply yet. */
  running: number;
  micros: number;
  rejected: number;
  failed: number;
}

/** Observes calls: their start while `hearsBegin` is set, and their end if they took `slowMicros` or longer. */
export interface CallWatcher {
  began(row: CommandRow, argv: Args, caller: Caller): void;
  /** Called for an EXEC, after `began` was called for each of its commands. */
  beganTogether(caller: Caller): void;
  ended(row: CommandRow, micros: number, argv: Args, caller: Caller): void;
}

const NO_WATCHER: CallWatcher = { began: () => {}, beganTogether: () => {}, ended: () => {} };

const NO_ARGS: Args = [];
const NO_CALLER: Caller = { connection: { remoteAddress: '' }, name: '', current: { databaseId: 0 } };

type Section = readonly (readonly [string, string])[];

export class CommandStats {
  private readonly rows = new Map<CommandRow, Figures>();
  private readonly errors = new Map<string, number>();
  errorCount = 0;
  /** Filters for the watcher, checked here so that most calls never reach it. */
  hearsBegin = true;
  slowMicros = 0;
  /** Number of resets. */
  resets = 0;

  constructor(
    private readonly env: Pick<Env, 'latelyMs' | 'monotonicMs'>,
    private readonly watcher = NO_WATCHER,
  ) {}

  /** Resets the counters. Running calls are counted when they end. */
  reset(): void {
    for (const figures of this.rows.values()) {
      Object.assign(figures, { calls: 0, micros: 0, rejected: 0, failed: 0 });
      figures.latencies.fill(0);
    }
    this.errors.clear();
    this.errorCount = 0;
    this.resets++;
  }

  /** Totals of each command that was called. The objects are live: they go on counting. */
  get totals(): ReadonlyMap<CommandRow, CommandTotals> {
    return this.rows;
  }

  get errorTotals(): ReadonlyMap<string, number> {
    return this.errors;
  }

  /** Counts a command that is refused before it runs; `row`: its entry in the command table, if it has one. */
  rejected(row: CommandRow | undefined, reply: Reply): void {
    if (row !== undefined) this.figuresOf(row).rejected++;
    this.countError(reply);
  }

  /** Counts a call. Its reply must go through the returned function. */
  called(
    row: CommandRow,
    answer: Answer,
    argv = NO_ARGS,
    caller = NO_CALLER,
    startedAtMs = this.env.monotonicMs(),
  ): Answer {
    const figures = this.figuresOf(row);
    figures.running++;
    if (this.hearsBegin) this.watcher.began(row, argv, caller);
    return (ending) => {
      const tookMs = figures.mayWait && mayWait(row, argv) ? 0 : this.env.monotonicMs() - startedAtMs;
      const micros = Math.max(0, Math.round(tookMs * 1000));
      figures.running--;
      this.count(figures, micros, ending);
      if (micros >= this.slowMicros) this.watcher.ended(row, micros, argv, caller);
      answer(ending);
    };
  }

  /** Counts a read that was answered synchronously. It reuses the time that the read has just taken, since reading the clock is costly. */
  answered(row: CommandRow, reply: Reply, argv: Args, caller: Caller, startedAtMs: number): void {
    if (this.hearsBegin) this.watcher.began(row, argv, caller);
    const micros = Math.max(0, Math.round((this.env.latelyMs() - startedAtMs) * 1000));
    this.count(this.figuresOf(row), micros, reply);
    if (micros >= this.slowMicros) this.watcher.ended(row, micros, argv, caller);
  }

  /** Counts the commands of a transaction. Its reply must go through the returned function. Each command gets an equal part of the time. */
  calledTogether(
    calls: readonly { readonly row: CommandRow; readonly argv: Args }[],
    caller: Caller,
  ): (reply: Reply) => Reply {
    const startedAtMs = this.env.monotonicMs();
    if (this.hearsBegin) {
      for (const { row, argv } of calls) this.watcher.began(row, argv, caller);
      this.watcher.beganTogether(caller);
    }
    return (reply) => {
      if (reply.kind !== 'array') return reply;
      const micros = Math.round(((this.env.monotonicMs() - startedAtMs) * 1000) / calls.length);
      calls.forEach(({ row }, at) => {
        this.count(this.figuresOf(row), micros, reply.items[at]);
      });
      return reply;
    };
  }

  /** Counts a script's call. Its error is counted only if the script returns it to the client. */
  calledByScript(row: CommandRow): (reply: Reply) => void {
    const startedAtMs = this.env.monotonicMs();
    return (reply) => {
      const micros = Math.round((this.env.monotonicMs() - startedAtMs) * 1000);
      this.add(this.figuresOf(row), micros, reply);
    };
  }

  private count(figures: Figures, micros: number, ending: Ending | undefined): void {
    this.add(figures, micros, ending);
    if (ending?.kind === 'error') this.countError(ending);
  }

  private add(figures: Figures, micros: number, ending: Ending | undefined): void {
    figures.calls++;
    figures.micros += micros;
    figures.latencies[placeOf(micros)]!++;
    if (ending?.kind === 'error') figures.failed++;
  }

  /** Number of clients that wait for acknowledgements (WAIT). */
  get waiting(): number {
    let waiting = 0;
    for (const [row, { running }] of this.rows)
      if (isLocal(row) && row.flags.includes('blocking')) waiting += running;
    return waiting;
  }

  commandSection(): Section {
    return this.sorted().map(([name, { calls, micros, rejected, failed }]) => {
      const each = calls === 0 ? 0 : micros / calls;
      const times = `calls=${calls},usec=${micros},usec_per_call=${each.toFixed(2)}`;
      return [`cmdstat_${name}`, `${times},rejected_calls=${rejected},failed_calls=${failed}`];
    });
  }

  latencySection(percentiles: readonly number[]): Section {
    return this.sorted()
      .filter(([, { calls }]) => calls > 0)
      .map(([name, figures]) => {
        const parts = percentiles.map(
          (part) => `p${part}=${percentileOf(figures.latencies, figures.calls, part).toFixed(3)}`,
        );
        return [`latency_percentiles_usec_${name}`, parts.join(',')];
      });
  }

  /** Latencies of these commands, or of all if `commands` is undefined. A name such as `config` stands for all its subcommands. */
  callTimes(commands: readonly string[] | undefined): readonly CallTimes[] {
    const isWanted = (name: string): boolean =>
      commands === undefined ||
      commands.some((command) => name === command || name.startsWith(`${command}|`));
    return this.sorted()
      .filter(([name, { calls }]) => calls > 0 && isWanted(name))
      .map(([command, { calls, latencies }]) => ({ command, calls, below: cumulative(latencies) }));
  }

  errorSection(): Section {
    return [...this.errors].sort(byName).map(([code, count]) => [`errorstat_${code}`, `count=${count}`]);
  }

  private figuresOf(row: CommandRow): Figures {
    let figures = this.rows.get(row);
    if (figures === undefined) {
      const latencies = new Uint32Array(LATENCY_PLACES);
      const isWaiting = row.flags.includes('blocking');
      figures = { mayWait: isWaiting, calls: 0, running: 0, micros: 0, rejected: 0, failed: 0, latencies };
      this.rows.set(row, figures);
    }
    return figures;
  }

  private countError(reply: Reply): void {
    if (reply.kind !== 'error') return;
    this.errorCount++;
    const [code = ''] = reply.text.split(' ', 1);
    const counted = this.errors.has(code) || this.errors.size < CODES_MAX ? code : OTHER_CODES;
    this.errors.set(counted, (this.errors.get(counted) ?? 0) + 1);
  }

  private sorted(): [string, Figures][] {
    return [...this.rows]
      .filter(([, { calls, rejected }]) => calls + rejected > 0)
      .map(([row, figures]): [string, Figures] => [row.name, figures])
      .sort(byName);
  }
}

function byName([one]: readonly [string, unknown], [other]: readonly [string, unknown]): number {
  return one < other ? -1 : 1;
}

/** Cumulative call counts at powers of two, leaving out those that add no calls. */
function cumulative(latencies: Uint32Array): [micros: number, calls: number][] {
  const below: [number, number][] = [];
  let calls = 0;
  latencies.forEach((count, place) => {
    if (count === 0) return;
    calls += count;
    const micros = 2 ** Math.ceil(Math.log2(latencyAt(place) + 1));
    if (below.at(-1)?.[0] === micros) below.pop();
    below.push([micros, calls]);
  });
  return below;
}
