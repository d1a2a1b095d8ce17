/**
 * Which slots PM splits by itself, because they have outgrown a size or a node, and which it merges again, because they are small and quiet.
 *
 * A slot that is too large is split in its middle. One with too much to do is split only where few commands would go over both halves
 * (load-split-key.ts): else it stays whole, and `splitBlockedReason` says so.
 *
 * After a split or a merge, a slot's size counts again once its leader has measured it anew. Its commands a second, an average over minutes
 * (pm/nodes/slot-loads.ts), count again after `LOAD_COOLDOWN_MS`.
 * PM never merges a table to fewer slots than an operator chose.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { userTables } from '../../cluster/manager-table.js';
import type { Position, TableInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { formatInterval } from '../../slot/model/position.js';
import { intervalOfGroup } from '../../slot/model/table-layout.js';
import { acceptsReplicas, type Change, type State } from '../model.js';
import type { NodeRegistry } from '../nodes/registry.js';
import { isRunning, isSplitOrMergeOperation } from '../operations/operation.js';
import type { PlannedAction, Planner } from '../planner-loop.js';
import { chooseLoadSplitKey, type LoadSplitDecision, type SplitBlockedReason } from './load-split-key.js';
import { addMerges, chooseMerges } from './merges.js';
import { supportsSplits } from './split-merge-progress.js';
import { addSplits, CONCURRENT_SPLITS_MAX, findMidpoint, type SplitRequest } from './splits.js';

export interface AutoSplitLimits {
  /** Largest size of a slot's rows on its leader's disk. 0: any. */
  readonly bytes: number;
  /** Most commands a second of a slot, over some minutes. 0: any. */
  readonly ops: number;
  /** Largest share of its leader's event loop that a slot may have for half a minute, while another node has room. 0 or absent: any. */
  readonly busy?: number;
  /** Most slots that PM gives a table by itself. */
  readonly slots: number;
}

/** Two neighbours that together have less than this share of a limit are merged. */
const MERGE_THRESHOLD = 0.25;
/** After a split or merge, the averages of load need this long to reflect the new slots. */
const LOAD_COOLDOWN_MS = 600_000;
/** After a split the halves aren't judged as busy for this long: they first get different leaders (pm/leader-balancer.ts), then half a minute is measured. */
const UTILIZATION_COOLDOWN_MS = 60_000;

export class AutoSplitter implements Planner {
  readonly failureMessage = 'cannot split or merge slots automatically yet; will retry';
  readonly isUrgent = false;
  /** When groups were last seen changing, the earliest first. */
  private readonly changedAtMs = new Map<number, number>();

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly limits: AutoSplitLimits,
    private readonly view: Pick<NodeRegistry, 'leaderOf' | 'loadOf' | 'isAlive' | 'utilization'>,
  ) {}

  /** Notes the groups that are changing. Called before each decision. */
  noteChanges({ tables }: State): void {
    const nowMs = this.env.monotonicMs();
    for (const [groupId, atMs] of this.changedAtMs) {
      if (atMs + LOAD_COOLDOWN_MS > nowMs) break;
      this.changedAtMs.delete(groupId);
    }
    for (const table of tables) {
      const newGroupIds = (table.cuts ?? []).map(({ sisterId: rightId }) => rightId);
      for (const groupId of [...splittingOrMergingGroups(table), ...newGroupIds]) {
        this.changedAtMs.delete(groupId);
        this.changedAtMs.set(groupId, nowMs);
      }
    }
  }

  next(state: State): PlannedAction | undefined {
    this.noteChanges(state);
    const change = this.nextChange(state);
    return change && { change };
  }

  private nextChange(state: State): Change | undefined {
    const { bytes, ops, busy = 0 } = this.limits;
    if (bytes + ops + busy === 0 || !supportsSplits(state)) return undefined;
    for (const table of userTables(state.tables)) {
      const hasOperation = state.operations.some(
        (operation) =>
          isRunning(operation) && isSplitOrMergeOperation(operation) && operation.tableId === table.tableId,
      );
      const change =
        hasOperation || splittingOrMergingGroups(table).size > 0
          ? undefined
          : this.planForTable(state, table);
      if (change !== undefined) return change;
    }
    return undefined;
  }

  /** Why an overloaded slot isn't split; undefined if it isn't overloaded, or no reason is known. */
  splitBlockedReason(table: TableInfo, groupId: number): SplitBlockedReason | undefined {
    if (this.loadRatio(groupId) <= 1) return undefined;
    const decision = this.loadSplitDecision(table, groupId);
    return decision !== undefined && 'reason' in decision ? decision.reason : undefined;
  }

  private planForTable(state: State, table: TableInfo): Change | undefined {
    const splits = this.splitsOverLimit(state, table);
    if (splits.length > 0) return addSplits(state, { chosenSlots: table.slots, ...table }, splits);
    const { chosenSlots = table.slots } = table;
    const merges = chooseMerges(table, chosenSlots, this.view, ({ groupId, guestId: sourceId }) => {
      const hasStableLoad = !this.changedAtMs.has(groupId) && !this.changedAtMs.has(sourceId);
      return (
        hasStableLoad &&
        (this.limitRatio(table, groupId) ?? 1) + (this.limitRatio(table, sourceId) ?? 1) < MERGE_THRESHOLD
      );
    });
    return merges.length > 0 ? addMerges(table, merges) : undefined;
  }

  /** Splits of the slots beyond a limit, those furthest beyond it first. */
  private splitsOverLimit(state: State, table: TableInfo): readonly SplitRequest[] {
    const available = Math.min(CONCURRENT_SPLITS_MAX, this.limits.slots - table.slots);
    return table.groups
      .flatMap(({ groupId }, slot) => {
        const [size, load] = [this.sizeRatio(table, groupId) ?? 0, this.loadRatio(groupId)];
        const share = Math.max(size, load);
        if (share <= 1) return [];
        const middle = findMidpoint(table, slot, this.view);
        const at =
          size > 1
            ? middle
            : this.hasSpareNode(state, groupId)
              ? this.loadSplitKey(table, groupId, middle)
              : undefined;
        return at === undefined ? [] : [{ groupId, at, share }];
      })
      .sort((a, b) => b.share - a.share)
      .slice(0, Math.max(0, available))
      .map(({ groupId, at }) => ({ groupId, at }));
  }

  private loadSplitKey(
    table: TableInfo,
    groupId: number,
    middle: Position | undefined,
  ): Position | undefined {
    const decision = this.loadSplitDecision(table, groupId);
    if (decision !== undefined) return 'at' in decision ? decision.at : undefined;
    // Without samples of key use, a slot over the limit of commands a second is split in the middle.
    return this.opsRatio(groupId) > 1 ? middle : undefined;
  }

  private loadSplitDecision(table: TableInfo, groupId: number): LoadSplitDecision {
    return chooseLoadSplitKey(
      this.view.utilization.getSplitCandidates(groupId),
      intervalOfGroup(table, groupId)!,
    );
  }

  /** Whether another node has capacity for a part of the load. Always true for a slot over the limit of commands a second. */
  private hasSpareNode({ nodes }: State, groupId: number): boolean {
    if (this.opsRatio(groupId) > 1) return true;
    const leaderId = this.view.leaderOf(groupId)?.nodeId;
    const nowMs = this.env.monotonicMs();
    return nodes.some(
      (node) =>
        node.nodeId !== leaderId &&
        acceptsReplicas(node, this.view) &&
        this.view.utilization.hasHeadroom(node.nodeId, nowMs),
    );
  }

  /** The slot's size or load as a share of its limit, whichever share is largest; undefined while its size isn't known. */
  private limitRatio(table: TableInfo, groupId: number): number | undefined {
    const size = this.sizeRatio(table, groupId);
    const { busy = 0 } = this.limits;
    const utilizationRatio =
      busy > 0 ? this.view.utilization.averageSlotUtilization(groupId, this.env.monotonicMs()) / busy : 0;
    return size === undefined ? undefined : Math.max(size, utilizationRatio, this.opsRatio(groupId));
  }

  private sizeRatio(table: TableInfo, groupId: number): number | undefined {
    const { bytes } = this.limits;
    const { bytes: size, keysOf } = this.view.leaderOf(groupId)?.report ?? {};
    // A report that names another interval of keys predates the slot's last split or merge.
    if (size === undefined || keysOf !== formatInterval(intervalOfGroup(table, groupId)!)) return undefined;
    return bytes > 0 ? size / bytes : 0;
  }

  private loadRatio(groupId: number): number {
    const { busy = 0 } = this.limits;
    const nowMs = this.env.monotonicMs();
    const wasChangedRecently =
      (this.changedAtMs.get(groupId) ?? Number.NEGATIVE_INFINITY) + UTILIZATION_COOLDOWN_MS > nowMs;
    const utilizationRatio =
      busy > 0 && !wasChangedRecently
        ? this.view.utilization.sustainedSlotUtilization(groupId, nowMs) / busy
        : 0;
    return Math.max(utilizationRatio, this.opsRatio(groupId));
  }

  private opsRatio(groupId: number): number {
    const { ops } = this.limits;
    return ops > 0 && !this.changedAtMs.has(groupId) ? this.view.loadOf(groupId) / ops : 0;
  }
}
