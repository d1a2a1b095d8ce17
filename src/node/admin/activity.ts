/**
 * Collects this node's activity (command counts and latencies, slow commands, hot keys and resource usage)
 * for its reports to the placement manager (PM), which displays it and uses it to split busy slots
 * (`cluster/activity.ts`). A slot is a shard that one Raft group replicates.
 *
 * Each report contains the deltas since the previous one, so PM does not have to remember earlier values, and
 * a PM that was unreachable receives everything that it missed in one report.
 *
 * The size of a report is limited. It includes only the commands and slots that were used, at a few hundred
 * bytes per command, and only the newest slow commands.
 */

import type {
  Activity,
  HotKeysState,
  PossibleCut,
  ProcessState,
  SlotActivity,
  SlowCommand,
} from '../../cluster/activity.js';
import type { HotKeysView, SlowCalls } from '../../commands/server/node-admin.js';
import type { Env } from '../../runtime/env.js';
import type { Node } from '../node.js';
import type { CommandCosts, RunCount } from '../stats/command-costs.js';
import { CommandDeltaReader } from '../stats/command-deltas.js';
import type { CommandStats } from '../stats/command-stats.js';
import { summarizeJobs } from '../stats/job-stats.js';
import type { ProcessStats } from '../stats/process-stats.js';
import { StorageActivityReader, type StorageSource } from '../stats/storage-stats.js';
import type { DiskStats } from './disk-stats.js';

export interface ActivityDeps {
  readonly view: {
    readonly commandStats: CommandStats;
    readonly costs: Pick<CommandCosts, 'runCounts' | 'setSampling'>;
    readonly slowCalls: SlowCalls;
    readonly hotKeys: HotKeysView;
  };
  readonly stats: Pick<ProcessStats, 'cpu' | 'loop' | 'memoryBytes' | 'connections' | 'machineIdleMs'>;
  readonly env?: Pick<Env, 'jobs' | 'memory'>;
  readonly disk: () => DiskStats;
  readonly monotonicMs: () => number;
  /** Returns the node, or undefined while it is loading its data. */
  node(): Pick<Node, 'replicas' | 'readiness'> | undefined;
  /** If this is absent or returns undefined, reports have no storage statistics. */
  storage?(): StorageSource | undefined;
}

/** Minimum time span of an activity report. Reports come in bursts when leadership moves. */
const SPAN_MS_MIN = 500;
const SLOW_COMMANDS_MAX = 16;
const SLOW_ARGS_MAX = 8;
/** Hot keys are sent less often, because finding them sorts thousands of keys. */
const HOT_KEYS_INTERVAL_MS = 5000;
const HOT_KEYS_MAX = 16;
/**
 * A node is busy if its event loop utilization is at least this fraction. Below it, PM does not split slots
 * by load, regardless of `split-busy`.
 */
const BUSY_UTILIZATION = 0.01;
/**
 * On a busy node, candidate split keys are reported for slots that run at least this fraction of the
 * commands.
 */
const HOT_SLOT_SHARE = 0.25;

export class ActivityReader {
  private readonly commandDeltas: CommandDeltaReader;
  private readonly storageActivity = new StorageActivityReader();
  private readonly reportedRuns = new Map<number, RunCount>();
  private reportedAtMs: number;
  private reportedCpuMs: number;
  private reportedBusyMs: number;
  private reportedIdleMs: number;
  private reportedHotKeysAtMs = Number.NEGATIVE_INFINITY;
  private nextSlowId = 0;

  constructor(private readonly deps: ActivityDeps) {
    this.commandDeltas = new CommandDeltaReader(deps.view.commandStats);
    this.reportedAtMs = deps.monotonicMs();
    this.reportedCpuMs = totalCpuMs(deps.stats);
    this.reportedBusyMs = deps.stats.loop().busyMs;
    this.reportedIdleMs = deps.stats.machineIdleMs();
  }

  /**
   * Returns the activity since the previous call, and marks it as reported. Returns undefined until
   * `SPAN_MS_MIN` has passed.
   */
  take(): Activity | undefined {
    const nowMs = this.deps.monotonicMs();
    const spanMs = nowMs - this.reportedAtMs;
    if (spanMs < SPAN_MS_MIN) return undefined;
    this.reportedAtMs = nowMs;
    const hotKeys = this.hotKeys(nowMs);
    const process = this.process();
    const isBusy = process.loopBusyMs >= spanMs * BUSY_UTILIZATION;
    this.deps.view.costs.setSampling(isBusy);
    return {
      spanMs: Math.round(spanMs),
      ...this.commandDeltas.take(),
      slots: this.slots(isBusy, spanMs),
      slowCommands: this.slowCommands(),
      process,
      ...(hotKeys && { hotKeys }),
    };
  }

  /**
   * Returns the number of commands run since the last report for each slot that this node leads. A new
   * leader's count includes the commands that it applied as a follower during that time. On a busy node, the
   * hottest slots also get `cuts`, their candidate split keys.
   */
  private slots(isBusy: boolean, spanMs: number): readonly SlotActivity[] {
    const { runCounts } = this.deps.view.costs;
    const replicas = this.deps.node()?.replicas;
    const activities: SlotActivity[] = [];
    for (const [groupId, { runs, crossSlotRuns }] of runCounts) {
      const slot = replicas?.get(groupId);
      if (slot === undefined && replicas !== undefined) {
        runCounts.delete(groupId);
        this.reportedRuns.delete(groupId);
        continue;
      }
      const reported = this.reportedRuns.getOrInsertComputed(groupId, () => ({ runs: 0, crossSlotRuns: 0 }));
      const [commands, crossSlotCommands] = [runs - reported.runs, crossSlotRuns - reported.crossSlotRuns];
      [reported.runs, reported.crossSlotRuns] = [runs, crossSlotRuns];
      if (commands > 0 && slot?.isLeader) activities.push({ groupId, commands, crossSlotCommands });
    }
    if (!isBusy) return activities;
    const totalCommands = activities.reduce((sum, { commands }) => sum + commands, 0);
    return activities.map((activity) =>
      activity.commands < totalCommands * HOT_SLOT_SHARE
        ? activity
        : { ...activity, cuts: this.splitCandidates(activity, spanMs) },
    );
  }

  private splitCandidates({ groupId, commands }: SlotActivity, spanMs: number): readonly PossibleCut[] {
    const { sampler } = this.deps.view.costs.runCounts.get(groupId)!;
    const state = this.deps.node()?.replicas.get(groupId)?.state;
    if (sampler === undefined || state === undefined) return [];
    sampler.adjustRate((commands * 1000) / spanMs);
    return sampler.splitCandidates(state.ownership.currentInterval ?? state.order.tableInterval);
  }

  private slowCommands(): readonly SlowCommand[] {
    const calls = this.deps.view.slowCalls
      .newest(SLOW_COMMANDS_MAX)
      .filter(({ id }) => id >= this.nextSlowId);
    this.nextSlowId = calls.length === 0 ? this.nextSlowId : calls[0]!.id + 1;
    return calls.map(({ atMs, micros, args, address, clientName }) => ({
      ...{ atMs: Math.round(atMs), micros, address, clientName },
      words: args.length <= SLOW_ARGS_MAX ? args : [...args.slice(0, SLOW_ARGS_MAX), Buffer.from('...')],
    }));
  }

  private process(): ProcessState {
    const { env, stats, disk } = this.deps;
    const [cpuMs, loopBusyMs, idleMs] = [totalCpuMs(stats), stats.loop().busyMs, stats.machineIdleMs()];
    const node = this.deps.node();
    const storage = this.deps.storage?.();
    const state = {
      cpuMs: Math.round(cpuMs - this.reportedCpuMs),
      loopBusyMs: Math.round(loopBusyMs - this.reportedBusyMs),
      machineIdleMs: Math.round(idleMs - this.reportedIdleMs),
      memoryBytes: stats.memoryBytes(),
      clients: stats.connections(),
      ...disk(),
      diskLow: node?.replicas.diskLow ?? false,
      waitsFor: node?.readiness.reasons().join('; ') ?? '',
      ...(storage && { storage: this.storageActivity.take(storage) }),
      ...(env && {
        jobs: [...summarizeJobs(env.jobs).values()],
        accounts: env.memory
          .list()
          .filter(({ parent, usedBytes, rejections }) => parent === '' || usedBytes + rejections > 0),
      }),
    };
    this.reportedCpuMs = cpuMs;
    this.reportedBusyMs = loopBusyMs;
    this.reportedIdleMs = idleMs;
    return state;
  }

  private hotKeys(nowMs: number): HotKeysState | undefined {
    if (nowMs - this.reportedHotKeysAtMs < HOT_KEYS_INTERVAL_MS) return undefined;
    const { report } = this.deps.view.hotKeys;
    if (report === undefined) return undefined;
    this.reportedHotKeysAtMs = nowMs;
    const { byMicros, byBytes, all } = report;
    const [keys, totalWeight] = report.options.isCpu ? [byMicros, all.micros] : [byBytes, all.bytes];
    return {
      isRunning: report.isOn,
      keys: keys.slice(0, HOT_KEYS_MAX).map(([key, weight]) => ({
        key,
        perMille: totalWeight === 0 ? 0 : Math.min(1000, Math.round((weight * 1000) / totalWeight)),
      })),
    };
  }
}

function totalCpuMs({ cpu }: Pick<ProcessStats, 'cpu'>): number {
  const { user, system } = cpu();
  return (user + system) / 1000;
}
