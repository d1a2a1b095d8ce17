/**
 * Auto-split and auto-merge: the planner with which the placement manager (PM) splits slots (shards) that
 * have become too large or too hot, and merges them again when they are small and idle. PM's reconciliation
 * loop (`pm/planner-loop.ts`) calls `next` repeatedly and commits the metadata change that it returns.
 *
 * A slot that is too large is split in the middle. A hot slot is split only at a key that few requests would
 * cross (`pm/slots/load-split-key.ts`). If there is no such key, the slot is not split, and
 * `splitBlockedReason` explains why.
 *
 * After a split or merge, a slot's size is ignored until its leader has measured it again. Its command rate,
 * which is an average over several minutes (`pm/nodes/slot-loads.ts`), is ignored for `LOAD_COOLDOWN_MS`. PM
 * never merges a table to fewer slots than an operator chose.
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
import { findSlotWithOtherRange, type RangesView } from './missed-changes.js';
import { addSplits, CONCURRENT_SPLITS_MAX, findMidpoint, type SplitRequest } from './splits.js';

export interface AutoSplitLimits {
  /** The maximum size of a slot's data on its leader's disk. 0 means no limit. */
  readonly bytes: number;
  /** The maximum commands per second of a slot, averaged over several minutes. 0 means no limit. */
  readonly ops: number;
  /**
   * The maximum fraction of its leader's event loop that a slot may use for 30 seconds, if another node has
   * spare capacity. 0 or absent means no limit.
   */
  readonly busy?: number;
  /** The maximum number of slots that automatic splitting may give a table. */
  readonly slots: number;
}

/** Two adjacent slots are merged when together they use less than this fraction of the limits. */
const MERGE_THRESHOLD = 0.25;
/** After a split or merge, the load averages need this long to reflect the new slots. */
const LOAD_COOLDOWN_MS = 600_000;
/**
 * After a split, the utilization of the two halves is ignored for this long. They must first get different
 * leaders (`pm/leader-balancer.ts`), and then be measured for 30 seconds.
 */
const UTILIZATION_COOLDOWN_MS = 60_000;

export class AutoSplitter implements Planner {
  readonly failureMessage = 'cannot split or merge slots automatically yet; will retry';
  readonly isUrgent = false;
  /** The last time at which each group was seen splitting or merging, ordered from oldest to newest. */
  private readonly changedAtMs = new Map<number, number>();

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly limits: AutoSplitLimits,
    private readonly view: RangesView & Pick<NodeRegistry, 'loadOf' | 'isAlive' | 'utilization'>,
  ) {}

  /**
   * Records which groups are being split or merged, including the new right-hand side (`sisterId`) of each
   * pending split (`cuts`). Called before each decision.
   */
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
    if (bytes + ops + busy === 0) return undefined;
    for (const table of userTables(state.tables)) {
      const hasOperation = state.operations.some(
        (operation) =>
          isRunning(operation) && isSplitOrMergeOperation(operation) && operation.tableId === table.tableId,
      );
      const change =
        hasOperation || splittingOrMergingGroups(table).size > 0
          ? undefined
          : this.planForTable(state, table);
      if (change !== undefined && findSlotWithOtherRange(table, this.view) === undefined) return change;
    }
    return undefined;
  }

  /**
   * Returns the reason why an overloaded slot is not split. Returns undefined if the slot is not overloaded
   * or no reason is known.
   */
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

  /**
   * Returns splits for the slots that exceed a limit, starting with those that exceed it the most. Each ratio
   * is a measurement divided by its limit, so a value above 1 exceeds the limit. `at` is the hash slot or key
   * at which to split.
   */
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
    // Without key access samples, a slot that exceeds the command rate limit is split in the middle.
    return this.opsRatio(groupId) > 1 ? middle : undefined;
  }

  private loadSplitDecision(table: TableInfo, groupId: number): LoadSplitDecision {
    return chooseLoadSplitKey(
      this.view.utilization.getSplitCandidates(groupId),
      intervalOfGroup(table, groupId)!,
    );
  }

  /**
   * Returns whether another node has the capacity to take part of the load. Always true for a slot that
   * exceeds the command rate limit.
   */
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

  /**
   * Returns the largest ratio of the slot's size, utilization or command rate to the corresponding limit.
   * Returns undefined while the size is unknown.
   */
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
    // `keysOf` is the key range that the leader reported. If it differs from the slot's range, the report
    // predates the slot's last split or merge.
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
