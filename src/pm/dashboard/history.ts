/**
 * In-memory history of the activity that nodes have reported in the last hour. It feeds the dashboard and
 * `talus top`.
 *
 * Memory use is limited regardless of the number of slots and commands, and the history is lost when the
 * process exits. Only the PM leader receives reports. The class does no I/O; callers pass in the current
 * time.
 */
import type { Activity, HotKeysState, ProcessState, SlowCommand } from '../../cluster/activity.js';
import type { TableInfo } from '../../cluster/topology.js';
import { CommandHistory } from './command-history.js';
import { LatencySeries } from './latency-histogram.js';
import { SlotHeat } from './slot-heat.js';
import { STEP_MS, splitSpanIntoSteps, TimeSeries } from './time-series.js';

/** Maximum number of nodes with a history. Beyond it, the node with the oldest last report is evicted. */
const NODES_MAX = 1000;
const SLOW_COMMANDS_MAX = 256;
/** A report older than this no longer counts as current. */
const REPORT_AGE_MS_MAX = 5000;
/** Hot keys older than this are not shown. A node reports them every few seconds while it tracks hot keys. */
const HOT_KEYS_AGE_MS_MAX = 20_000;

export interface NodeHistory {
  /** The latest report. `lastMs` is the time at which it arrived. */
  last: Activity;
  lastMs: number;
  hotKeys: HotKeysState | undefined;
  hotKeysMs: number;
  /** Event loop utilization, in thousandths. */
  readonly utilization: TimeSeries;
}

export interface NodeSlowCommand extends SlowCommand {
  readonly nodeId: number;
}

export class ActivityHistory {
  readonly calls = new TimeSeries();
  readonly failed = new TimeSeries();
  readonly latency = new LatencySeries();
  readonly commands = new CommandHistory();
  readonly heat = new SlotHeat();
  /** Slow commands of all nodes, newest first. */
  slow: readonly NodeSlowCommand[] = [];
  private readonly nodes = new Map<number, NodeHistory>();

  add(nodeId: number, nowMs: number, activity: Activity, tables: readonly TableInfo[]): void {
    const { spanMs, commands, process, slots, slowCommands, hotKeys } = activity;
    const calls = commands.reduce((sum, command) => sum + command.calls, 0);
    const failed = commands.reduce((sum, command) => sum + command.failed, 0);
    const node = this.updateNode(nodeId, nowMs, activity);
    for (const [step, fraction] of splitSpanIntoSteps(nowMs, spanMs)) {
      this.calls.add(step, calls * fraction);
      this.failed.add(step, failed * fraction);
      // Add the busy time that falls into this step, in thousandths of the step's length.
      node.utilization.add(step, ((process?.loopBusyMs ?? 0) * fraction * 1000) / STEP_MS);
    }
    this.latency.add(stepAt(nowMs), commands);
    this.commands.add(nowMs, activity);
    this.heat.add(nowMs, spanMs, slots, tables);
    if (slowCommands.length > 0)
      this.slow = [...slowCommands.map((slow) => ({ ...slow, nodeId })), ...this.slow]
        .sort((a, b) => b.atMs - a.atMs)
        .slice(0, SLOW_COMMANDS_MAX);
    if (hotKeys) Object.assign(node, { hotKeys, hotKeysMs: nowMs });
  }

  /** Returns the node's latest report, or undefined if there is no recent one. */
  recentReport(nodeId: number, nowMs: number): (Activity & { readonly process: ProcessState }) | undefined {
    const node = this.nodes.get(nodeId);
    if (node === undefined || nowMs - node.lastMs > REPORT_AGE_MS_MAX || !node.last.process) return undefined;
    return { ...node.last, process: node.last.process };
  }

  utilizationOf(nodeId: number): TimeSeries | undefined {
    return this.nodes.get(nodeId)?.utilization;
  }

  hotKeysOf(nodeId: number, nowMs: number): HotKeysState | undefined {
    const node = this.nodes.get(nodeId);
    return node === undefined || nowMs - node.hotKeysMs > HOT_KEYS_AGE_MS_MAX ? undefined : node.hotKeys;
  }

  private updateNode(nodeId: number, nowMs: number, last: Activity): NodeHistory {
    const existing = this.nodes.get(nodeId);
    const node = existing ?? {
      last,
      lastMs: nowMs,
      utilization: new TimeSeries(),
      hotKeys: undefined,
      hotKeysMs: 0,
    };
    Object.assign(node, { last, lastMs: nowMs });
    // Reinsert the node, so that the map stays ordered by last report, oldest first.
    this.nodes.delete(nodeId);
    this.nodes.set(nodeId, node);
    if (this.nodes.size > NODES_MAX) this.nodes.delete(this.nodes.keys().next().value!);
    return node;
  }
}

export function stepAt(nowMs: number): number {
  return Math.floor(nowMs / STEP_MS);
}
