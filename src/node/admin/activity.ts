/**
 * This node's activity, sent to PM with its reports (cluster/activity.ts): differences since the last report, so that PM has nothing to remember, and
 * a PM that could not be reached gets all that it missed in one piece.
 *
 * Bounds: only commands and slots that were used are included, a command in some hundred bytes. Only the newest slow commands are sent.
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
import type { Node } from '../node.js';
import type { CommandCosts } from '../stats/command-costs.js';
import { CommandNews } from '../stats/command-deltas.js';
import type { CommandStats } from '../stats/command-stats.js';
import type { ProcessFigures } from '../stats/process-stats.js';
import type { DiskFigures } from './disk-stats.js';

export interface ActivityParts {
  readonly view: {
    readonly commandStats: CommandStats;
    readonly costs: Pick<CommandCosts, 'runCounts' | 'sample'>;
    readonly slowCalls: SlowCalls;
    readonly hotKeys: HotKeysView;
  };
  readonly figures: Pick<ProcessFigures, 'cpu' | 'loop' | 'memoryBytes' | 'connections' | 'machineIdleMs'>;
  readonly disk: () => DiskFigures;
  readonly monotonicMs: () => number;
  /** The node; undefined while its data is being opened. */
  node(): Pick<Node, 'replicas' | 'readiness'> | undefined;
}

/** Shortest span that an activity covers: reports come in bursts when leaderships move. */
const SPAN_MS_MIN = 500;
const SLOW_COMMANDS_MAX = 16;
const SLOW_WORDS_MAX = 8;
/** Hot keys are sent less often, because finding them sorts thousands of keys. */
const HOT_KEYS_EVERY_MS = 5000;
const HOT_KEYS_MAX = 16;
/** A node is busy when its event loop works for at least this share of the time: with less, PM splits no slot, whatever `split-busy` says. */
const BUSY = 0.01;
/** On a busy node, possible split points are reported for slots that run at least this share of the commands. */
const MUCH = 0.25;

export class ActivityReader {
  private readonly news: CommandNews;
  private readonly reportedRuns = new Map<number, number>();
  private reportedAtMs: number;
  private reportedCpuMs: number;
  private reportedBusyMs: number;
  private reportedIdleMs: number;
  private reportedHotKeysAtMs = Number.NEGATIVE_INFINITY;
  private nextSlowId = 0;

  constructor(private readonly parts: ActivityParts) {
    this.news = new CommandNews(parts.view.commandStats);
    this.reportedAtMs = parts.monotonicMs();
    this.reportedCpuMs = cpuMsOf(parts.figures);
    this.reportedBusyMs = parts.figures.loop().busyMs;
    this.reportedIdleMs = parts.figures.machineIdleMs();
  }

  /** The activity since the last call, which counts as sent; undefined until `SPAN_MS_MIN` has passed. */
  take(): Activity | undefined {
    const nowMs = this.parts.monotonicMs();
    const spanMs = nowMs - this.reportedAtMs;
    if (spanMs < SPAN_MS_MIN) return undefined;
    this.reportedAtMs = nowMs;
    const hotKeys = this.hotKeys(nowMs);
    const process = this.process();
    const isBusy = process.loopBusyMs >= spanMs * BUSY;
    this.parts.view.costs.sample(isBusy);
    return {
      spanMs: Math.round(spanMs),
      ...this.news.take(),
      slots: this.slots(isBusy, spanMs),
      slowCommands: this.slowCommands(),
      process,
      ...(hotKeys && { hotKeys }),
    };
  }

  /** Commands run since the last report, for each slot led here. A new leader's count includes what it applied as a follower in that span. */
  private slots(isBusy: boolean, spanMs: number): readonly SlotActivity[] {
    const { runCounts } = this.parts.view.costs;
    const replicas = this.parts.node()?.replicas;
    const found: SlotActivity[] = [];
    for (const [groupId, { runs }] of runCounts) {
      const slot = replicas?.get(groupId);
      if (slot === undefined && replicas !== undefined) {
        runCounts.delete(groupId);
        this.reportedRuns.delete(groupId);
        continue;
      }
      const commands = runs - (this.reportedRuns.get(groupId) ?? 0);
      this.reportedRuns.set(groupId, runs);
      if (commands > 0 && slot?.isLeader) found.push({ groupId, commands });
    }
    if (!isBusy) return found;
    const all = found.reduce((sum, { commands }) => sum + commands, 0);
    return found.map((one) => (one.commands < all * MUCH ? one : { ...one, cuts: this.cutsOf(one, spanMs) }));
  }

  private cutsOf({ groupId, commands }: SlotActivity, spanMs: number): readonly PossibleCut[] {
    const { uses } = this.parts.view.costs.runCounts.get(groupId)!;
    const state = this.parts.node()?.replicas.get(groupId)?.state;
    if (uses === undefined || state === undefined) return [];
    uses.pace((commands * 1000) / spanMs);
    return uses.cuts(state.own.all ?? state.order.whole);
  }

  private slowCommands(): readonly SlowCommand[] {
    const calls = this.parts.view.slowCalls
      .newest(SLOW_COMMANDS_MAX)
      .filter(({ id }) => id >= this.nextSlowId);
    this.nextSlowId = calls.length === 0 ? this.nextSlowId : calls[0]!.id + 1;
    return calls.map(({ atMs, micros, words, address, clientName }) => ({
      ...{ atMs: Math.round(atMs), micros, address, clientName },
      words: words.length <= SLOW_WORDS_MAX ? words : [...words.slice(0, SLOW_WORDS_MAX), Buffer.from('...')],
    }));
  }

  private process(): ProcessState {
    const { figures, disk } = this.parts;
    const [cpuMs, loopBusyMs, idleMs] = [cpuMsOf(figures), figures.loop().busyMs, figures.machineIdleMs()];
    const node = this.parts.node();
    const state = {
      cpuMs: Math.round(cpuMs - this.reportedCpuMs),
      loopBusyMs: Math.round(loopBusyMs - this.reportedBusyMs),
      machineIdleMs: Math.round(idleMs - this.reportedIdleMs),
      memoryBytes: figures.memoryBytes(),
      clients: figures.connections(),
      ...disk(),
      diskLow: node?.replicas.diskLow ?? false,
      waitsFor: node?.readiness.reasons().join('; ') ?? '',
    };
    this.reportedCpuMs = cpuMs;
    this.reportedBusyMs = loopBusyMs;
    this.reportedIdleMs = idleMs;
    return state;
  }

  private hotKeys(nowMs: number): HotKeysState | undefined {
    if (nowMs - this.reportedHotKeysAtMs < HOT_KEYS_EVERY_MS) return undefined;
    const { report } = this.parts.view.hotKeys;
    if (report === undefined) return undefined;
    this.reportedHotKeysAtMs = nowMs;
    const { byMicros, byBytes, all } = report;
    const [keys, whole] = report.options.isCpu ? [byMicros, all.micros] : [byBytes, all.bytes];
    return {
      isRunning: report.isOn,
      keys: keys.slice(0, HOT_KEYS_MAX).map(([key, weight]) => ({
        key,
        perMille: whole === 0 ? 0 : Math.min(1000, Math.round((weight * 1000) / whole)),
      })),
    };
  }
}

function cpuMsOf({ cpu }: Pick<ProcessFigures, 'cpu'>): number {
  const { user, system } = cpu();
  return (user + system) / 1000;
}
