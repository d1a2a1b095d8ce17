/**
 * What nodes have reported of their work in the last hour, in memory: bounded whatever the number of slots and commands, and gone with the
 * process. Only the leading PM gets reports. Pure: the clock is handed in with each call.
 */
import type { Activity, HotKeysState, ProcessState, SlowCommand } from '../../cluster/activity.js';
import type { TableInfo } from '../../cluster/topology.js';
import { CommandHistory } from './command-history.js';
import { LatencySeries } from './latency-histogram.js';
import { SlotHeat } from './slot-heat.js';
import { partsOf, Series, STEP_MS } from './time-series.js';

/** The most nodes with a history. Beyond that, the node that has been silent for longest is forgotten. */
const NODES_MAX = 1000;
const SLOW_MAX = 256;
/** Older reports say nothing about the present. */
const PRESENT_MS = 5000;
/** Older hot keys are not shown. Nodes report them every few seconds while they look for them. */
const HOT_KEYS_MS = 20_000;

export interface NodeHistory {
  /** The newest report, and when it came. */
  last: Activity;
  lastMs: number;
  hotKeys: HotKeysState | undefined;
  hotKeysMs: number;
  /** How many thousandths of the time its event loop was at work. */
  readonly busy: Series;
}

export interface SlowCommandOf extends SlowCommand {
  readonly nodeId: number;
}

export class History {
  readonly calls = new Series();
  readonly failed = new Series();
  readonly latency = new LatencySeries();
  readonly commands = new CommandHistory();
  readonly heat = new SlotHeat();
  /** The newest first. */
  slow: readonly SlowCommandOf[] = [];
  private readonly nodes = new Map<number, NodeHistory>();

  add(nodeId: number, nowMs: number, activity: Activity, tables: readonly TableInfo[]): void {
    const { spanMs, commands, process, slots, slowCommands, hotKeys } = activity;
    const calls = commands.reduce((sum, command) => sum + command.calls, 0);
    const failed = commands.reduce((sum, command) => sum + command.failed, 0);
    const node = this.node(nodeId, nowMs, activity);
    for (const [step, part] of partsOf(nowMs, spanMs)) {
      this.calls.add(step, calls * part);
      this.failed.add(step, failed * part);
      // Adds the busy time that falls into this step, in thousandths of the step.
      node.busy.add(step, ((process?.loopBusyMs ?? 0) * part * 1000) / STEP_MS);
    }
    this.latency.add(stepOf(nowMs), commands);
    this.commands.add(nowMs, activity);
    this.heat.add(nowMs, spanMs, slots, tables);
    if (slowCommands.length > 0)
      this.slow = [...slowCommands.map((slow) => ({ ...slow, nodeId })), ...this.slow]
        .sort((a, b) => b.atMs - a.atMs)
        .slice(0, SLOW_MAX);
    if (hotKeys) Object.assign(node, { hotKeys, hotKeysMs: nowMs });
  }

  /** The node's newest report; undefined when it is too old. */
  present(nodeId: number, nowMs: number): (Activity & { readonly process: ProcessState }) | undefined {
    const node = this.nodes.get(nodeId);
    if (node === undefined || nowMs - node.lastMs > PRESENT_MS || !node.last.process) return undefined;
    return { ...node.last, process: node.last.process };
  }

  busyOf(nodeId: number): Series | undefined {
    return this.nodes.get(nodeId)?.busy;
  }

  hotKeysOf(nodeId: number, nowMs: number): HotKeysState | undefined {
    const node = this.nodes.get(nodeId);
    return node === undefined || nowMs - node.hotKeysMs > HOT_KEYS_MS ? undefined : node.hotKeys;
  }

  private node(nodeId: number, nowMs: number, last: Activity): NodeHistory {
    const known = this.nodes.get(nodeId);
    const node = known ?? { last, lastMs: nowMs, busy: new Series(), hotKeys: undefined, hotKeysMs: 0 };
    Object.assign(node, { last, lastMs: nowMs });
    // Keeps the nodes sorted by their last report, the oldest first.
    this.nodes.delete(nodeId);
    this.nodes.set(nodeId, node);
    if (this.nodes.size > NODES_MAX) this.nodes.delete(this.nodes.keys().next().value!);
    return node;
  }
}

export function stepOf(nowMs: number): number {
  return Math.floor(nowMs / STEP_MS);
}
