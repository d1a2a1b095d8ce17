/**
 * An operator's request that takes a while. It is saved in the metadata before anything moves, so that the next leading PM continues it. It holds
 * only the goal: the next steps are planned from the present state (move-plan.ts). Plain data.
 */
export interface Operation {
  readonly id: number;
  /**
   * `move`: move one copy of a slot. `drain`: move all copies off a node. `rebalance`: move copies until nodes hold about equally much. `split`:
   * split one slot in two. `merge`: merge a slot with the next one. `slots`: split or merge until the table has `slots` slots.
   */
  readonly kind: 'move' | 'drain' | 'rebalance' | 'split' | 'merge' | 'slots';
  readonly state: 'running' | 'done' | 'cancelled';
  /** The node that copies leave. Set for `move` and `drain`. */
  readonly nodeId?: number;
  /** Set for `split`, `merge` and `slots`. */
  readonly tableId?: number;
  /** How many slots the table is to have. Set for `slots`. */
  readonly slots?: number;
  /** Set for `move`, `split` and `merge`. */
  readonly groupId?: number;
  readonly toNodeId?: number;
  /** Copies to be moved, as planned when the operation began. For `split`, `merge` and `slots`: slots to be made or removed. */
  readonly copies: number;
  /** Keys and bytes of all these copies. Absent: begun by an earlier version. */
  readonly keys?: number;
  readonly bytes?: number;
  /** Wall clock; for display only. */
  readonly startedAtMs: number;
  readonly endedAtMs?: number;
}

/** How many ended operations are kept for listing. */
const FINISHED_OPERATIONS_MAX = 50;

/** True for operations that change a table's number of slots (pm/slots/split-merge-planner.ts) and move no copies. */
export function isSplitOrMergeOperation({ kind }: Pick<Operation, 'kind'>): boolean {
  return kind === 'split' || kind === 'merge' || kind === 'slots';
}

export function isRunning({ state }: Operation): boolean {
  return state === 'running';
}

/** The running operation for the same thing, if there is one: asking twice changes nothing. */
export function findRunningOperation(
  operations: readonly Operation[],
  wanted: Pick<Operation, 'kind' | 'nodeId' | 'groupId' | 'toNodeId' | 'tableId' | 'slots'>,
): Operation | undefined {
  return operations.find(
    (existing) =>
      isRunning(existing) &&
      existing.kind === wanted.kind &&
      existing.nodeId === wanted.nodeId &&
      existing.groupId === wanted.groupId &&
      existing.toNodeId === wanted.toNodeId &&
      existing.tableId === wanted.tableId &&
      existing.slots === wanted.slots,
  );
}

export function withOperation(operations: readonly Operation[], operation: Operation): readonly Operation[] {
  const others = operations.filter(({ id }) => id !== operation.id);
  const all = [...others, operation].sort((a, b) => a.id - b.id);
  const finished = all.filter((existing) => !isRunning(existing));
  const evicted = new Set(finished.slice(0, Math.max(0, finished.length - FINISHED_OPERATIONS_MAX)));
  return all.filter((existing) => !evicted.has(existing));
}

export function markEnded(operation: Operation, state: 'done' | 'cancelled', wallMs: number): Operation {
  return { ...operation, state, endedAtMs: wallMs };
}
