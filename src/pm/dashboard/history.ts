/**
 * What nodes have reported of their work in the last hour, in memory: bounded whatever the number of slots and commands, and gone with the
 * process. Only the leading PM gets reports. Pure: the clock is handed in with each call.
 */
import type { Activity, HotKeysState, ProcessState, SlowCommand } from '../../cluster/activity.js';
import type { TableInfo } from '../../cluster/topology.js';
import { CommandHistory } from './command-history.js';
import { LatencySeries } from './latency-histogram.js';
import { SlotHeat } from './slot-heat.js';
import { STEP_MS, splitSpanIntoSteps, TimeSeries } from './time-series.js';

/** The most nodes with a history. Beyond that, the node that has been silent for longest is forgotten. */
const NODES_MAX = 1000;
const SLOW_COMMANDS_MAX = 256;
/** Older reports say nothing about the present. */
const REPORT_AGE_MS_MAX = 5000;
/** Older hot keys are not shown. Nodes report them every few seconds while they look for them. */
const HOT_KEYS_AGE_MS_MAX = 20_000;

export interface NodeHistory {
  /** The newest report, and when it came. */
  last: Activity;
  lastMs: number;
  hotKeys: HotKeysState | undefined;
  hotKeysMs: number;
  /** How many thousandths of the time its event loop was at work. */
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
  /** The newest first. */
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
      // Adds the busy time that falls into this step, in thousandths of the step.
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

  /** The node's newest report; undefined when it is too old. */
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
    // Keeps the nodes sorted by their last report, the oldest first.
    this.nodes.delete(nodeId);
    this.nodes.set(nodeId, node);
    if (this.nodes.size > NODES_MAX) this.nodes.delete(this.nodes.keys().next().value!);
    return node;
  }
}

export function stepAt(nowMs: number): number {
  return Math.floor(nowMs / STEP_MS);
}
