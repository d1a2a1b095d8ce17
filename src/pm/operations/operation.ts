/**
 * The stored record of a long-running operation that an operator requested, such as draining a node. It is
 * saved in the metadata before any data moves, so that the next placement manager (PM) leader can continue
 * it. The record contains only the goal. The next steps are always planned from the current state
 * (`pm/operations/move-plan.ts`).
 */
export interface Operation {
  readonly id: number;
  /**
   * The type of operation:
   * - `move` moves one replica of a slot.
   * - `drain` moves all replicas off a node.
   * - `rebalance` moves replicas until the nodes are about equally loaded.
   * - `split` splits one slot in two.
   * - `merge` merges a slot with the next one.
   * - `slots` splits or merges until the table has `slots` slots.
   */
  readonly kind: 'move' | 'drain' | 'rebalance' | 'split' | 'merge' | 'slots';
  readonly state: 'running' | 'done' | 'cancelled';
  /** The node from which replicas are moved. Set for `move` and `drain`. */
  readonly nodeId?: number;
  /** Set for `split`, `merge` and `slots`. */
  readonly tableId?: number;
  /** The target number of slots. Set for `slots`. */
  readonly slots?: number;
  /** Set for `move`, `split` and `merge`. */
  readonly groupId?: number;
  readonly toNodeId?: number;
  /**
   * The number of replicas to move, as planned when the operation started. For `split`, `merge` and `slots`,
   * the number of slots to create or remove.
   */
  readonly copies: number;
  /**
   * The total number of keys and bytes in those replicas. Absent if an older version started the operation.
   */
  readonly keys?: number;
  readonly bytes?: number;
  /** Wall clock time, for display only. */
  readonly startedAtMs: number;
  readonly endedAtMs?: number;
}

/** Placeholder fields for an operation that is only being planned and has not started. */
export const PLANNED_OPERATION = { id: 0, state: 'running', copies: 0, startedAtMs: 0 } as const;

/** The number of finished operations that are retained for listing. */
const FINISHED_OPERATIONS_MAX = 50;

/**
 * Returns true for operations that change a table's number of slots (`pm/slots/split-merge-planner.ts`)
 * instead of moving replicas.
 */
export function isSplitOrMergeOperation({ kind }: Pick<Operation, 'kind'>): boolean {
  return kind === 'split' || kind === 'merge' || kind === 'slots';
}

export function isRunning({ state }: Operation): boolean {
  return state === 'running';
}

/** Returns the running operation with the same goal, if any. This makes requests idempotent. */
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

/**
 * Adds or replaces an operation in the list, and evicts the oldest finished operations beyond
 * `FINISHED_OPERATIONS_MAX`.
 */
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
