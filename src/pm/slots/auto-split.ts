/**
 * Which slots PM splits by itself, because they have outgrown a size or a node, and which it merges again, because they are small and quiet.
 *
 * A slot that is too large is split in its middle. One with too much to do is split only where few commands would go over both halves
 * (load-split-key.ts): else it stays whole, and `whyWhole` says so.
 *
 * After a split or a merge, a slot's size counts again once its leader has measured it anew. Its commands a second, an average over minutes
 * (pm/nodes/slot-loads.ts), count again after `LOADS_MS`.
 * PM never merges a table to fewer slots than an operator chose.
 */

import { changingGroups } from '../../cluster/changing-groups.js';
import { userTables } from '../../cluster/manager-table.js';
import type { Position, TableInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { textOf } from '../../slot/model/position.js';
import { intervalOfGroup } from '../../slot/model/table-layout.js';
import { type Change, type State, takesCopies } from '../model.js';
import type { NodeRegistry } from '../nodes/registry.js';
import { isOfSlots, isRunning } from '../operations/operation.js';
import type { Planner, Step } from '../planner-loop.js';
import { type BestCut, bestCut, type WhyWhole } from './load-split-key.js';
import { nextMerges, withMerges } from './merges.js';
import { knowsSplits } from './split-merge-progress.js';
import { CUTS_AT_ONCE, middleOf, type WantedCut, withCuts } from './splits.js';

export interface GrowthLimits {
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
const SMALL = 0.25;
/** After a split or merge, the averages of load need this long to reflect the new slots. */
const LOADS_MS = 600_000;
/** After a split the halves aren't judged as busy for this long: they first get different leaders (pm/leader-balancer.ts), then half a minute is measured. */
const BUSY_REST_MS = 60_000;

export class Growth implements Planner {
  readonly waiting = 'slots that have outgrown a limit are not split yet';
  readonly isUrgent = false;
  /** When groups were last seen changing, the earliest first. */
  private readonly changedAtMs = new Map<number, number>();

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly limits: GrowthLimits,
    private readonly view: Pick<NodeRegistry, 'leaderOf' | 'loadOf' | 'isAlive' | 'busySlots'>,
  ) {}

  /** Notes the groups that are changing. Called before each decision. */
  noteChanges({ tables }: State): void {
    const nowMs = this.env.monotonicMs();
    for (const [groupId, atMs] of this.changedAtMs) {
      if (atMs + LOADS_MS > nowMs) break;
      this.changedAtMs.delete(groupId);
    }
    for (const table of tables) {
      const newGroupIds = (table.cuts ?? []).map(({ sisterId }) => sisterId);
      for (const groupId of [...changingGroups(table), ...newGroupIds]) {
        this.changedAtMs.delete(groupId);
        this.changedAtMs.set(groupId, nowMs);
      }
    }
  }

  next(state: State): Step | undefined {
    this.noteChanges(state);
    const change = this.nextChange(state);
    return change && { change };
  }

  private nextChange(state: State): Change | undefined {
    const { bytes, ops, busy = 0 } = this.limits;
    if (bytes + ops + busy === 0 || !knowsSplits(state)) return undefined;
    for (const table of userTables(state.tables)) {
      const hasOperation = state.operations.some(
        (one) => isRunning(one) && isOfSlots(one) && one.tableId === table.tableId,
      );
      const change = hasOperation || changingGroups(table).size > 0 ? undefined : this.changeOf(state, table);
      if (change !== undefined) return change;
    }
    return undefined;
  }

  /** Why an overloaded slot isn't split; undefined if it isn't overloaded, or no reason is known. */
  whyWhole(table: TableInfo, groupId: number): WhyWhole | undefined {
    if (this.loadShareOf(groupId) <= 1) return undefined;
    const best = this.bestCutOf(table, groupId);
    return best !== undefined && 'why' in best ? best.why : undefined;
  }

  private changeOf(state: State, table: TableInfo): Change | undefined {
    const cuts = this.outgrown(state, table);
    if (cuts.length > 0) return withCuts(state, { chosenSlots: table.slots, ...table }, cuts);
    const { chosenSlots = table.slots } = table;
    const merges = nextMerges(table, chosenSlots, this.view, ({ groupId, guestId: sourceId }) => {
      const isKnown = !this.changedAtMs.has(groupId) && !this.changedAtMs.has(sourceId);
      return isKnown && (this.shareOf(table, groupId) ?? 1) + (this.shareOf(table, sourceId) ?? 1) < SMALL;
    });
    return merges.length > 0 ? withMerges(table, merges) : undefined;
  }

  /** Splits of the slots beyond a limit, those furthest beyond it first. */
  private outgrown(state: State, table: TableInfo): readonly WantedCut[] {
    const room = Math.min(CUTS_AT_ONCE, this.limits.slots - table.slots);
    return table.groups
      .flatMap(({ groupId }, slot) => {
        const [size, load] = [this.sizeShareOf(table, groupId) ?? 0, this.loadShareOf(groupId)];
        const share = Math.max(size, load);
        if (share <= 1) return [];
        const middle = middleOf(table, slot, this.view);
        const at =
          size > 1
            ? middle
            : this.hasHelp(state, groupId)
              ? this.cutForLoad(table, groupId, middle)
              : undefined;
        return at === undefined ? [] : [{ groupId, at, share }];
      })
      .sort((one, other) => other.share - one.share)
      .slice(0, Math.max(0, room))
      .map(({ groupId, at }) => ({ groupId, at }));
  }

  private cutForLoad(table: TableInfo, groupId: number, middle: Position | undefined): Position | undefined {
    const best = this.bestCutOf(table, groupId);
    if (best !== undefined) return 'at' in best ? best.at : undefined;
    // Without samples of key use, a slot over the limit of commands a second is split in the middle.
    return this.opsShareOf(groupId) > 1 ? middle : undefined;
  }

  private bestCutOf(table: TableInfo, groupId: number): BestCut {
    return bestCut(this.view.busySlots.cutsOf(groupId), intervalOfGroup(table, groupId)!);
  }

  /** Whether another node has capacity for a part of the load. Always true for a slot over the limit of commands a second. */
  private hasHelp({ nodes }: State, groupId: number): boolean {
    if (this.opsShareOf(groupId) > 1) return true;
    const leaderId = this.view.leaderOf(groupId)?.nodeId;
    const nowMs = this.env.monotonicMs();
    return nodes.some(
      (node) =>
        node.nodeId !== leaderId &&
        takesCopies(node, this.view) &&
        this.view.busySlots.hasRoom(node.nodeId, nowMs),
    );
  }

  /** The slot's size or load as a share of its limit, whichever share is largest; undefined while its size isn't known. */
  private shareOf(table: TableInfo, groupId: number): number | undefined {
    const size = this.sizeShareOf(table, groupId);
    const { busy = 0 } = this.limits;
    const work = busy > 0 ? this.view.busySlots.shareOf(groupId, this.env.monotonicMs()) / busy : 0;
    return size === undefined ? undefined : Math.max(size, work, this.opsShareOf(groupId));
  }

  private sizeShareOf(table: TableInfo, groupId: number): number | undefined {
    const { bytes } = this.limits;
    const { bytes: size, keysOf } = this.view.leaderOf(groupId)?.report ?? {};
    // A report that names another interval of keys predates the slot's last split or merge.
    if (size === undefined || keysOf !== textOf(intervalOfGroup(table, groupId)!)) return undefined;
    return bytes > 0 ? size / bytes : 0;
  }

  private loadShareOf(groupId: number): number {
    const { busy = 0 } = this.limits;
    const nowMs = this.env.monotonicMs();
    const wasChangedLately =
      (this.changedAtMs.get(groupId) ?? Number.NEGATIVE_INFINITY) + BUSY_REST_MS > nowMs;
    const work =
      busy > 0 && !wasChangedLately ? this.view.busySlots.lastingShareOf(groupId, nowMs) / busy : 0;
    return Math.max(work, this.opsShareOf(groupId));
  }

  private opsShareOf(groupId: number): number {
    const { ops } = this.limits;
    return ops > 0 && !this.changedAtMs.has(groupId) ? this.view.loadOf(groupId) / ops : 0;
  }
}
