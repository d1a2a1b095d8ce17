/**
 * Starts, cancels and reports the progress of the long-running operations that operators request: draining a
 * node, rebalancing, moving a replica, and splitting or merging slots.
 *
 * Each operation is saved in the metadata before any data moves (`pm/operations/operation.ts`). Repeating a
 * request returns the operation that is already running for it.
 */

import { desiredNodeIds } from '../../cluster/group-members.js';
import type { NodeInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { invariant } from '../../util/assert.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import { allGroups, type Change, findTable, type NodeRecord, requireSlot, type State } from '../model.js';
import type { NodeChanges } from '../nodes/node-changes.js';
import { findNodesOnMachine } from '../nodes/node-lookup.js';
import { dependsOnNode, type NodesView } from '../nodes/removal.js';
import { sharesMachineWithAny } from '../replica-placement.js';
import { rejectIfQuorumLost } from '../replicas/quorum.js';
import { planMerge } from '../slots/merges.js';
import { requireRecordedRanges } from '../slots/missed-changes.js';
import { remainingSlotChanges } from '../slots/split-merge-progress.js';
import { pinSlotCount, planSplit, rejectOtherSplit, type SplitPoint } from '../slots/splits.js';
import type { StaleMetadataGuard } from '../stale-metadata-guard.js';
import { rejectIfManagerTable } from '../validate.js';
import { planDrain } from './drain.js';
import type { Move } from './move-plan.js';
import { planOperationMoves } from './move-scheduling.js';
import {
  findRunningOperation,
  isRunning,
  isSplitOrMergeOperation,
  markEnded,
  type Operation,
  PLANNED_OPERATION,
  withOperation,
} from './operation.js';

/** The fields that identify a request before it is assigned an id. */
type OperationGoal = Pick<Operation, 'kind' | 'nodeId' | 'groupId' | 'toNodeId' | 'tableId' | 'slots'>;

/**
 * An amount of data to move. `copies` is the number of replicas, and has the same name as in the stored
 * `Operation`.
 */
export interface Amount {
  readonly copies: number;
  readonly keys: number;
  readonly bytes: number;
}

/** The slots that a new operation affects, and the metadata change that is committed together with it. */
interface InitialWork {
  readonly groupIds: readonly number[];
  readonly copies?: number;
  readonly change: Change;
}

export interface Rebalance {
  readonly moves: readonly Move[];
  /** Undefined if nothing needs to move, and in a dry run. */
  readonly operation: Operation | undefined;
}

export class Operations {
  /**
   * The smallest remaining amount seen so far for each running operation, keyed by operation id (see
   * `remainingWork`).
   */
  private readonly minRemaining = new Map<number, Amount>();

  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly view: NodesView,
    private readonly nodeChanges: Pick<NodeChanges, 'findNode'>,
    private readonly metadataGuard: Pick<StaleMetadataGuard, 'check'>,
  ) {}

  /**
   * Starts draining a node, identified by name or id. The node receives no new replicas, and its existing
   * replicas move to other nodes.
   */
  async drain(nodeRef: string): Promise<Operation> {
    const node = this.nodeChanges.findNode(nodeRef, 'alive');
    const [operation] = await this.drainNodes([node], `node ${node.nodeId} (${node.name})`);
    return operation!;
  }

  /** Starts draining all nodes of a machine in one change, so that none of them receives another's replicas. */
  async drainMachine(machine: string): Promise<readonly Operation[]> {
    return this.drainNodes(
      findNodesOnMachine(this.catalog.requireState().nodes, machine),
      `machine ${machine}`,
    );
  }

  private drainNodes(nodes: readonly NodeInfo[], label: string): Promise<readonly Operation[]> {
    const goals = nodes.map(({ nodeId }): OperationGoal => ({ kind: 'drain', nodeId }));
    return this.startAll(goals, (state) => {
      const records = nodes.map((node) => requireNodeRecord(state, node));
      const { change, moves } = planDrain(state, records, label, this.view);
      return {
        change,
        amountOf: ({ nodeId }) =>
          this.measure(toGroupIds(moves.filter(({ fromNodeId }) => fromNodeId === nodeId))),
      };
    });
  }

  /** Allows the node to receive replicas again, and cancels its drain operation if one is running. */
  async activate(nodeRef: string): Promise<NodeInfo> {
    const node = this.nodeChanges.findNode(nodeRef, 'alive');
    await this.catalog.commit((state) => {
      const record = requireNodeRecord(state, node);
      if (!record.draining) return undefined;
      const running = findRunningOperation(state.operations, { kind: 'drain', nodeId: node.nodeId });
      return { putNode: withoutDraining(record), ...(running && this.planCancellation(state, running)) };
    });
    return node;
  }

  async move(tableName: string, slot: number, fromRef: string, toRef: string): Promise<Operation> {
    const from = this.nodeChanges.findNode(fromRef, 'down');
    const to = this.nodeChanges.findNode(toRef, 'alive');
    const slotLabel = `cannot move slot ${slot} of table ${tableName}`;
    const goal = { kind: 'move', nodeId: from.nodeId, toNodeId: to.nodeId } as const;
    const { groupId } = requireSlot(this.catalog.requireState(), tableName, slot);
    return this.start({ ...goal, groupId }, (state) => {
      const group = requireSlot(state, tableName, slot);
      rejectIfQuorumLost(state, this.view, (candidate) => candidate === group);
      const desired = desiredNodeIds(group);
      const reject = (reason: string): never => {
        throw new PmError('FAILED_PRECONDITION', `${slotLabel}: ${reason}`);
      };
      if (!desired.includes(from.nodeId)) reject(`node ${from.nodeId} (${from.name}) has no replica to move`);
      if (desired.includes(to.nodeId))
        reject(`node ${to.nodeId} (${to.name}) already has a replica of slot ${slot}`);
      // The two operations could undo each other's changes forever.
      const opposite = state.operations.find(
        (other) =>
          isRunning(other) &&
          other.kind === 'move' &&
          other.groupId === groupId &&
          other.nodeId === to.nodeId,
      );
      if (opposite !== undefined)
        reject(
          `operation ${opposite.id} is moving it off node ${to.nodeId} (${to.name}); wait for it or cancel it`,
        );
      if (state.tables.some(({ merges }) => merges?.some(({ guestId }) => guestId === groupId)))
        reject('it is being merged into another slot; move that slot, or wait for the merge');
      if (!this.view.isAlive(to.nodeId)) reject(`node ${to.nodeId} (${to.name}) is down`);
      if (requireNodeRecord(state, to).draining) reject(`node ${to.nodeId} (${to.name}) is draining`);
      const otherMembers = state.nodes.filter(
        ({ nodeId }) => nodeId !== from.nodeId && desired.includes(nodeId),
      );
      if (sharesMachineWithAny(to, otherMembers))
        reject(`node ${to.nodeId} (${to.name}) is on the same machine as another replica of slot ${slot}`);
      return { groupIds: [groupId], change: {} };
    });
  }

  /** Starts a rebalance. With `dryRun` it only returns the planned moves. */
  async rebalance(dryRun: boolean): Promise<Rebalance> {
    await this.metadataGuard.check();
    const { moves } = planOperationMoves(
      [{ ...PLANNED_OPERATION, kind: 'rebalance' }],
      this.catalog.requireState(),
      this.view,
    );
    if (dryRun) return { moves, operation: undefined };
    // The last moves of a running rebalance are no longer planned, but a caller may want to wait for them.
    if (moves.length === 0)
      return {
        moves,
        operation: findRunningOperation(this.catalog.requireState().operations, { kind: 'rebalance' }),
      };
    const operation = await this.start({ kind: 'rebalance' }, () => ({
      groupIds: toGroupIds(moves),
      change: {},
    }));
    return { moves, operation };
  }

  async splitSlot(tableName: string, slot: number, splitPoint: SplitPoint = {}): Promise<Operation> {
    rejectOtherSplit(this.catalog.requireState(), tableName, slot, splitPoint);
    return this.startSlotOperation('split', tableName, slot, (state) =>
      planSplit(state, tableName, slot, this.view, splitPoint),
    );
  }

  /** Merges the slot with the slot that has the next key range. */
  mergeSlot(tableName: string, slot: number): Promise<Operation> {
    return this.startSlotOperation('merge', tableName, slot, (state) => planMerge(state, tableName, slot));
  }

  private async startSlotOperation(
    kind: 'split' | 'merge',
    tableName: string,
    slot: number,
    decide: (state: State) => Change,
  ): Promise<Operation> {
    rejectIfManagerTable(tableName, 'it always has exactly one slot');
    const { groupId } = requireSlot(this.catalog.requireState(), tableName, slot);
    const { tableId } = findTable(this.catalog.requireState(), tableName)!;
    return this.start({ kind, tableId, groupId }, (state) => {
      const change = decide(state);
      requireRecordedRanges(findTable(state, tableName)!, this.view);
      return { groupIds: [groupId], change };
    });
  }

  /** Splits or merges slots until the table has this many. */
  async setSlots(tableName: string, slots: number): Promise<Operation> {
    rejectIfManagerTable(tableName, 'it always has exactly one slot');
    const table = findTable(this.catalog.requireState(), tableName);
    if (table === undefined)
      throw new PmError('NOT_FOUND', `table ${JSON.stringify(tableName)} does not exist`);
    if (!Number.isInteger(slots) || slots < 1 || slots > HASH_SLOTS)
      throw new PmError('INVALID_ARGUMENT', `slots: ${slots} is not valid, expected 1 to ${HASH_SLOTS}`);
    const { tableId } = table;
    return this.start({ kind: 'slots', tableId, slots }, (state) => {
      const previous = state.operations.find(
        (candidate) => isRunning(candidate) && candidate.kind === 'slots' && candidate.tableId === tableId,
      );
      const operations = previous && this.planCancellation(state, previous).operations;
      const current = findTable(state, tableName)!;
      requireRecordedRanges(current, this.view);
      const change = { putTable: pinSlotCount(current), ...(operations && { operations }) };
      return { groupIds: [], copies: Math.abs(slots - current.slots), change };
    });
  }

  /**
   * Cancels the operation. No further moves start, but moves in progress finish. A node that was being
   * drained can receive replicas again.
   */
  async cancel(id: number): Promise<Operation> {
    const state = await this.catalog.commit((current) => {
      const operation = requireOperation(current, id);
      if (!isRunning(operation)) return undefined;
      const node = current.nodes.find(
        ({ nodeId }) => operation.kind === 'drain' && nodeId === operation.nodeId,
      );
      return {
        ...this.planCancellation(current, operation),
        ...(node && { putNode: withoutDraining(node) }),
      };
    });
    return requireOperation(state, id);
  }

  /**
   * Returns the amount that remains to be moved, including moves in progress. The numbers never increase,
   * even if the data grows or the plan changes.
   */
  remainingWork(operation: Operation): Amount {
    if (!isRunning(operation)) {
      this.minRemaining.delete(operation.id);
      return this.computeRemaining(operation);
    }
    const current = this.computeRemaining(operation);
    const before = this.minRemaining.get(operation.id) ?? operation;
    const remaining = {
      copies: Math.min(current.copies, before.copies),
      keys: Math.min(current.keys, before.keys ?? 0),
      bytes: Math.min(current.bytes, before.bytes ?? 0),
    };
    this.minRemaining.set(operation.id, remaining);
    return remaining;
  }

  private computeRemaining(operation: Operation): Amount {
    if (!isSplitOrMergeOperation(operation))
      return this.measure(isRunning(operation) ? this.remainingGroups(operation) : []);
    const table = this.catalog.requireState().tables.find(({ tableId }) => tableId === operation.tableId);
    const isPending = table !== undefined && isRunning(operation);
    return { copies: isPending ? remainingSlotChanges(operation, table) : 0, keys: 0, bytes: 0 };
  }

  /** Returns the group id of each replica that remains to be moved, with one entry per replica. */
  private remainingGroups(operation: Operation): readonly number[] {
    if (operation.kind === 'move') return [operation.groupId!];
    const state = this.catalog.requireState();
    const groups = allGroups(state);
    if (operation.kind === 'drain')
      return toGroupIds(groups.filter((group) => dependsOnNode(group, operation.nodeId!, this.view)));
    const changing = groups.filter((group) => this.isChanging(group.groupId, desiredNodeIds(group)));
    return toGroupIds([...planOperationMoves([operation], state, this.view).moves, ...changing]);
  }

  private measure(groupIds: readonly number[]): Amount {
    const reports = groupIds.map((groupId) => this.view.leaderOf(groupId)?.report);
    return {
      copies: groupIds.length,
      keys: reports.reduce((sum, report) => sum + (report?.keys ?? 0), 0),
      bytes: reports.reduce((sum, report) => sum + (report?.bytes ?? 0), 0),
    };
  }

  private isChanging(groupId: number, desired: readonly number[]): boolean {
    const voters = this.view.leaderOf(groupId)?.report.configuration?.voters;
    return voters !== undefined && desired.some((nodeId) => !voters.some((voter) => voter.nodeId === nodeId));
  }

  private async start(goal: OperationGoal, decide: (state: State) => InitialWork): Promise<Operation> {
    const [operation] = await this.startAll([goal], (state) => {
      const { groupIds, change, ...amount } = decide(state);
      return { change, amountOf: () => ({ ...this.measure(groupIds), ...amount }) };
    });
    return operation!;
  }

  /** Atomically starts an operation for each goal that does not have a running one. */
  private async startAll(
    goals: readonly OperationGoal[],
    decide: (state: State) => { readonly change: Change; amountOf(goal: OperationGoal): Amount },
  ): Promise<readonly Operation[]> {
    const state = await this.catalog.commit((current) => {
      const newGoals = goals.filter((goal) => findRunningOperation(current.operations, goal) === undefined);
      if (newGoals.length === 0) return undefined;
      const { change, amountOf } = decide(current);
      const firstId = current.cluster.nextOperationId ?? 1;
      const startedAtMs = this.env.wallMs();
      const started = newGoals.map(
        (goal, at): Operation => ({
          ...goal,
          id: firstId + at,
          state: 'running',
          startedAtMs,
          ...amountOf(goal),
        }),
      );
      return {
        ...change,
        cluster: { ...change.cluster, nextOperationId: firstId + started.length },
        operations: started.reduce(withOperation, change.operations ?? current.operations),
      };
    });
    return goals.map((goal) => {
      const operation = findRunningOperation(state.operations, goal);
      invariant(operation !== undefined, 'operation is missing from the metadata after its commit', {
        wanted: goal,
      });
      const { id, kind, copies } = operation;
      this.env.log.info('operation started', { id, kind, copies });
      return operation;
    });
  }

  private planCancellation({ operations }: State, operation: Operation): Change {
    return { operations: withOperation(operations, markEnded(operation, 'cancelled', this.env.wallMs())) };
  }
}

function toGroupIds(items: readonly { readonly groupId: number }[]): readonly number[] {
  return items.map(({ groupId }) => groupId);
}

function requireOperation({ operations }: State, id: number): Operation {
  const operation = operations.find((candidate) => candidate.id === id);
  if (operation === undefined) throw new PmError('NOT_FOUND', `operation ${id} does not exist`);
  return operation;
}

function requireNodeRecord(state: State, { nodeId, name }: NodeInfo): NodeRecord {
  const record = state.nodes.find((candidate) => candidate.nodeId === nodeId);
  if (record === undefined)
    throw new PmError('NOT_FOUND', `node ${nodeId} (${name}) has already been removed`);
  return record;
}

function withoutDraining({ draining: _draining, ...node }: NodeRecord): NodeRecord {
  return node;
}
