/**
 * Operations that operators start: drain a node, rebalance, move a copy, split and merge slots. Also their progress.
 *
 * Each is saved before anything moves (operation.ts). Repeating a request returns the operation that is running for it.
 */

import { desiredNodeIds } from '../../cluster/group-members.js';
import type { NodeInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { invariant } from '../../util/assert.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import {
  applyChange,
  type Change,
  groupsOf,
  type NodeRecord,
  type State,
  slotNamed,
  tableNamed,
} from '../model.js';
import type { NodeChanges } from '../nodes/node-changes.js';
import { countsOn, type NodesView, shrinkAdvice } from '../nodes/removal.js';
import { isOnMachineOf } from '../replica-placement.js';
import { fewerManagerCopies } from '../replicas/metadata-replicas.js';
import { refuseWithoutMajority } from '../replicas/quorum.js';
import { mergeOf } from '../slots/merges.js';
import { refuseOlderNodes, slotsLeft } from '../slots/split-merge-progress.js';
import { asChosen, type CutPlace, cutOf } from '../slots/splits.js';
import type { NewestMetadata } from '../stale-metadata-guard.js';
import { refuseManagerTable } from '../validate.js';
import type { Move } from './move-plan.js';
import { movesFor } from './move-scheduling.js';
import { ended, isOfSlots, isRunning, type Operation, sameRunning, withOperation } from './operation.js';

/** The fields that identify a request, before it gets an id. */
type Wanted = Pick<Operation, 'kind' | 'nodeId' | 'groupId' | 'toNodeId' | 'tableId' | 'slots'>;

/** Data that is moved, or left to be moved. */
export interface Amount {
  readonly copies: number;
  readonly keys: number;
  readonly bytes: number;
}

/** The slots that a new operation affects, and the change that is committed with it. */
interface Begun {
  readonly groupIds: readonly number[];
  readonly copies?: number;
  readonly change: Change;
}

export interface Rebalance {
  readonly moves: readonly Move[];
  /** Undefined when nothing has to move, and in a dry run. */
  readonly operation: Operation | undefined;
}

export class Operations {
  /** The smallest remainder seen so far of each running operation, by its id (see `leftOf`). */
  private readonly least = new Map<number, Amount>();

  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly view: NodesView,
    private readonly nodeChanges: Pick<NodeChanges, 'node'>,
    private readonly metadata: Pick<NewestMetadata, 'check'>,
  ) {}

  /** Node `word` (a name or an id) takes no new copies from now on, and gives all it has to others. */
  async drain(word: string): Promise<Operation> {
    const node = this.nodeChanges.node(word, 'alive');
    return this.begin({ kind: 'drain', nodeId: node.nodeId }, (state) => {
      const record = recordOf(state, node);
      refuseWithoutMajority(state, this.view, (group) => countsOn(group, node.nodeId, this.view));
      const change = { putNode: draining(record), ...fewerManagerCopies(state, node.nodeId, this.view) };
      const after = applyChange(state, state.cluster, change);
      const { moves, stuck } = movesFor(
        [{ ...SKETCH, kind: 'drain', nodeId: node.nodeId }],
        after,
        this.view,
      );
      if (stuck > 0) {
        const why = `${stuck} of the copies on node ${node.nodeId} (${node.name}) have no other place, as each other node has one already, shares a machine with one, or is down or draining`;
        throw new PmError(
          'FAILED_PRECONDITION',
          `${why}; start another node first${shrinkAdvice(state, node.nodeId)}`,
        );
      }
      return { groupIds: idsOf(moves), change };
    });
  }

  /** Lets the node take copies again, and cancels its drain if one is running. */
  async activate(word: string): Promise<NodeInfo> {
    const node = this.nodeChanges.node(word, 'alive');
    await this.catalog.commit((state) => {
      const record = recordOf(state, node);
      if (!record.draining) return undefined;
      const running = sameRunning(state.operations, { kind: 'drain', nodeId: node.nodeId });
      return { putNode: active(record), ...(running && this.cancelled(state, running)) };
    });
    return node;
  }

  async move(tableName: string, slot: number, fromWord: string, toWord: string): Promise<Operation> {
    const from = this.nodeChanges.node(fromWord, 'down');
    const to = this.nodeChanges.node(toWord, 'alive');
    const where = `slot ${slot} of ${tableName}`;
    const wanted = { kind: 'move', nodeId: from.nodeId, toNodeId: to.nodeId } as const;
    const { groupId } = slotNamed(this.catalog.reached(), tableName, slot);
    return this.begin({ ...wanted, groupId }, (state) => {
      const group = slotNamed(state, tableName, slot);
      refuseWithoutMajority(state, this.view, (one) => one === group);
      const desired = desiredNodeIds(group);
      const refuse = (why: string): never => {
        throw new PmError('FAILED_PRECONDITION', `${where}: ${why}`);
      };
      if (!desired.includes(from.nodeId)) refuse(`node ${from.nodeId} (${from.name}) has no copy of it`);
      if (desired.includes(to.nodeId)) refuse(`node ${to.nodeId} (${to.name}) has a copy of it already`);
      if (!this.view.isAlive(to.nodeId)) refuse(`node ${to.nodeId} (${to.name}) is down`);
      if (recordOf(state, to).draining) refuse(`node ${to.nodeId} (${to.name}) is draining`);
      const staying = state.nodes.filter(({ nodeId }) => nodeId !== from.nodeId && desired.includes(nodeId));
      if (isOnMachineOf(to, staying))
        refuse(`node ${to.nodeId} (${to.name}) is on the machine of another copy`);
      return { groupIds: [groupId], change: {} };
    });
  }

  /** Starts a rebalance. With `dryRun` it only returns the planned moves. */
  async rebalance(dryRun: boolean): Promise<Rebalance> {
    await this.metadata.check();
    const { moves } = movesFor([{ ...SKETCH, kind: 'rebalance' }], this.catalog.reached(), this.view);
    if (dryRun || moves.length === 0) return { moves, operation: undefined };
    const operation = await this.begin({ kind: 'rebalance' }, () => ({ groupIds: idsOf(moves), change: {} }));
    return { moves, operation };
  }

  splitSlot(tableName: string, slot: number, place?: CutPlace): Promise<Operation> {
    return this.beginWithSlot('split', tableName, slot, (state) =>
      cutOf(state, tableName, slot, this.view, place),
    );
  }

  /** Merges the slot with the one whose keys follow. */
  mergeSlot(tableName: string, slot: number): Promise<Operation> {
    return this.beginWithSlot('merge', tableName, slot, (state) => mergeOf(state, tableName, slot));
  }

  private async beginWithSlot(
    kind: 'split' | 'merge',
    tableName: string,
    slot: number,
    decide: (state: State) => Change,
  ): Promise<Operation> {
    refuseManagerTable(tableName, 'it is one slot');
    const { groupId } = slotNamed(this.catalog.reached(), tableName, slot);
    const { tableId } = tableNamed(this.catalog.reached(), tableName)!;
    return this.begin({ kind, tableId, groupId }, (state) => {
      refuseOlderNodes(state);
      return { groupIds: [groupId], change: decide(state) };
    });
  }

  /** Splits or merges slots until the table has this many. */
  async setSlots(tableName: string, slots: number): Promise<Operation> {
    refuseManagerTable(tableName, 'it is one slot');
    const table = tableNamed(this.catalog.reached(), tableName);
    if (table === undefined) throw new PmError('NOT_FOUND', `there is no table ${JSON.stringify(tableName)}`);
    if (!Number.isInteger(slots) || slots < 1 || slots > HASH_SLOTS)
      throw new PmError('INVALID_ARGUMENT', `slots: ${slots} is not valid, expected 1 to ${HASH_SLOTS}`);
    const { tableId } = table;
    return this.begin({ kind: 'slots', tableId, slots }, (state) => {
      refuseOlderNodes(state);
      const older = state.operations.find(
        (one) => isRunning(one) && one.kind === 'slots' && one.tableId === tableId,
      );
      const operations = older && this.cancelled(state, older).operations;
      const now = tableNamed(state, tableName)!;
      const change = { putTable: asChosen(now), ...(operations && { operations }) };
      return { groupIds: [], copies: Math.abs(slots - now.slots), change };
    });
  }

  /** Cancels the operation: no further move begins, and those under way finish. A node that was being drained takes copies again. */
  async cancel(id: number): Promise<Operation> {
    const state = await this.catalog.commit((current) => {
      const operation = operationOf(current, id);
      if (!isRunning(operation)) return undefined;
      const node = current.nodes.find(
        ({ nodeId }) => operation.kind === 'drain' && nodeId === operation.nodeId,
      );
      return { ...this.cancelled(current, operation), ...(node && { putNode: active(node) }) };
    });
    return operationOf(state, id);
  }

  /** What is left to move, moves under way included. The figures never rise, even if the data grows or the plan changes meanwhile. */
  leftOf(operation: Operation): Amount {
    if (!isRunning(operation)) {
      this.least.delete(operation.id);
      return this.leftNow(operation);
    }
    const now = this.leftNow(operation);
    const before = this.least.get(operation.id) ?? operation;
    const least = {
      copies: Math.min(now.copies, before.copies),
      keys: Math.min(now.keys, before.keys ?? 0),
      bytes: Math.min(now.bytes, before.bytes ?? 0),
    };
    this.least.set(operation.id, least);
    return least;
  }

  private leftNow(operation: Operation): Amount {
    if (!isOfSlots(operation)) return this.amountOf(isRunning(operation) ? this.groupsLeft(operation) : []);
    const table = this.catalog.reached().tables.find(({ tableId }) => tableId === operation.tableId);
    const isOpen = table !== undefined && isRunning(operation);
    return { copies: isOpen ? slotsLeft(operation, table) : 0, keys: 0, bytes: 0 };
  }

  /** The groups of the copies that are left, one entry for each copy. */
  private groupsLeft(operation: Operation): readonly number[] {
    if (operation.kind === 'move') return [operation.groupId!];
    const state = this.catalog.reached();
    const groups = groupsOf(state);
    if (operation.kind === 'drain')
      return idsOf(groups.filter((group) => countsOn(group, operation.nodeId!, this.view)));
    const changing = groups.filter((group) => this.isChanging(group.groupId, desiredNodeIds(group)));
    return idsOf([...movesFor([operation], state, this.view).moves, ...changing]);
  }

  private amountOf(groupIds: readonly number[]): Amount {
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

  private async begin(wanted: Wanted, decide: (state: State) => Begun): Promise<Operation> {
    await this.metadata.check();
    const state = await this.catalog.commit((current) => {
      if (sameRunning(current.operations, wanted) !== undefined) return undefined;
      const { groupIds, change, ...amount } = decide(current);
      const id = current.cluster.nextOperationId ?? 1;
      const startedAtMs = this.env.wallMs();
      const operation: Operation = {
        ...wanted,
        id,
        state: 'running',
        startedAtMs,
        ...this.amountOf(groupIds),
        ...amount,
      };
      return {
        ...change,
        cluster: { ...change.cluster, nextOperationId: id + 1 },
        operations: withOperation(change.operations ?? current.operations, operation),
      };
    });
    const operation = sameRunning(state.operations, wanted);
    invariant(operation !== undefined, 'an operation is missing after its commit', { wanted });
    this.env.log.info('operation begun', {
      id: operation.id,
      kind: operation.kind,
      copies: operation.copies,
    });
    return operation;
  }

  private cancelled({ operations }: State, operation: Operation): Change {
    return { operations: withOperation(operations, ended(operation, 'cancelled', this.env.wallMs())) };
  }
}

/** The fields of an operation that is only planned, and has not begun. */
const SKETCH = { id: 0, state: 'running', copies: 0, startedAtMs: 0 } as const;

function idsOf(some: readonly { readonly groupId: number }[]): readonly number[] {
  return some.map(({ groupId }) => groupId);
}

function operationOf({ operations }: State, id: number): Operation {
  const operation = operations.find((one) => one.id === id);
  if (operation === undefined) throw new PmError('NOT_FOUND', `there is no operation ${id}`);
  return operation;
}

function recordOf(state: State, { nodeId, name }: NodeInfo): NodeRecord {
  const record = state.nodes.find((one) => one.nodeId === nodeId);
  if (record === undefined) throw new PmError('NOT_FOUND', `node ${nodeId} (${name}) is gone already`);
  return record;
}

function draining(node: NodeRecord): NodeRecord {
  return { ...node, draining: true };
}

function active({ draining: _over, ...node }: NodeRecord): NodeRecord {
  return node;
}
