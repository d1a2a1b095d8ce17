/**
 * Splits and merges slots, a few at a time: for operators (pm/operations/operation.ts), and for slots that grew or became small (auto-split.ts). All nodes
 * get the new topology when one has been split or merged.
 */

import { changingGroups } from '../../cluster/changing-groups.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { applyChange, type Change, type State } from '../model.js';
import type { NodeRegistry } from '../nodes/registry.js';
import { ended, isOfSlots, isRunning, withOperation } from '../operations/operation.js';
import type { Planner, Step } from '../planner-loop.js';
import type { Growth } from './auto-split.js';
import { alignedCopies, doneMerges, nextMerges, withMerges } from './merges.js';
import { slotsLeft } from './split-merge-progress.js';
import { doneCuts, type LeadersView, nextCuts, withCuts } from './splits.js';

export class SlotChanges implements Planner {
  readonly waiting = 'slots are not split or merged yet';
  readonly isUrgent = true;
  /** The last state found to have no split or merge. `next` runs at each report of a node, and this saves it a scan of all tables. */
  private idleState: State | undefined;

  constructor(
    private readonly env: Pick<Env, 'wallMs'>,
    private readonly nodeRegistry: NodeRegistry,
    private readonly growth: Growth,
  ) {}

  next(state: State): Step | undefined {
    if (state === this.idleState || !hasSlotChanges(state)) {
      this.idleState = state;
      return undefined;
    }
    this.growth.noteChanges(state);
    const finished = this.finished(state);
    const change = finished ? this.withNext(finished, state) : this.nextOfOperations(state);
    return change && { change };
  }

  /** Begins the table's next splits or merges in the same commit as `finished`. That saves a topology update to every node. */
  private withNext(finished: Change, state: State): Change {
    const next = this.nextOfOperations(applyChange(state, state.cluster, finished));
    return next?.putTable !== undefined && next.putTable.tableId === finished.putTable?.tableId
      ? next
      : finished;
  }

  /** The next change for splits and merges under way: it records one that has finished, or moves replicas for a merge. */
  private finished(state: State): Change | undefined {
    const { nodeRegistry } = this;
    return (
      doneCuts(state, (groupId) => nodeRegistry.votersOf(groupId)) ??
      doneMerges(state, nodeRegistry) ??
      alignedCopies(state, nodeRegistry)
    );
  }

  private nextOfOperations(state: State): Change | undefined {
    for (const operation of state.operations.filter(isRunning)) {
      if (!isOfSlots(operation)) continue;
      const table = state.tables.find(({ tableId }) => tableId === operation.tableId);
      if (table === undefined || slotsLeft(operation, table) === 0)
        return { operations: withOperation(state.operations, ended(operation, 'done', this.env.wallMs())) };
      const change =
        operation.kind === 'slots' ? towards(state, table, operation.slots!, this.nodeRegistry) : undefined;
      if (change !== undefined) return change;
    }
    return undefined;
  }
}

function hasSlotChanges({ tables, operations }: State): boolean {
  return (
    tables.some((table) => changingGroups(table).size > 0) ||
    operations.some((one) => isRunning(one) && isOfSlots(one))
  );
}

/** Splits if the table has too few slots, merges if it has too many; never both kinds at once. */
function towards(state: State, table: TableInfo, wanted: number, view: LeadersView): Change | undefined {
  const { cuts = [], merges = [] } = table;
  const split = merges.length === 0 ? nextCuts(table, wanted, view) : [];
  if (split.length > 0) return withCuts(state, table, split);
  const joined = cuts.length === 0 ? nextMerges(table, wanted, view) : [];
  return joined.length > 0 ? withMerges(table, joined) : undefined;
}
