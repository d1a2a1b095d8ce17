/**
 * Finishes cross-slot transactions without the node that ran them (docs/internals/transactions.md). It runs on the leader
 * of each slot, and needs only the records in the slots.
 *
 * - A part that stays unresolved is committed if every other slot has its part, or has committed it. Otherwise it is
 *   aborted. The question goes through the other slot's log, so a part that is not there by then never will be. A node
 *   asks once for all the slots that it leads.
 * - The record of a commit is deleted once no slot has an unresolved part that could ask for it.
 */

import type { Reply } from '../../resp/reply.js';
import { type InternalCommand, PART_STATES } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import {
  COMMITTED_PREFIX,
  decodePartRecord,
  listParts,
  type PartMembers,
  UNRESOLVED_PREFIX,
} from '../../slot/txn/part.js';
import type { NodeSlot } from '../node-slot.js';
import type { RecentlyActiveReplicas } from '../replicas/active-replicas.js';
import { SessionQueue, sendToSlot } from '../routing/session-queue.js';
import { resolveInOrder } from './resolve-in-order.js';
import { spansTables } from './txn-id.js';
import type { TxnNode } from './txn-node.js';

/** A part counts as abandoned if two consecutive sweeps find it. */
export const SWEEP_INTERVAL_MS = 200;

export class PartRecovery {
  /** The transactions of which the previous sweep found an unresolved part. */
  private seen = new Set<string>();
  /** The transactions and slots for which a request is in flight. */
  private readonly busy = new Set<string>();
  private readonly active: RecentlyActiveReplicas;
  private queue: SessionQueue | undefined;

  constructor(private readonly node: TxnNode) {
    this.active = node.replicas.trackActiveReplicas();
  }

  sweep(): void {
    const holders = new Map<string, NodeSlot[]>();
    const lists = new Map<number, Promise<ReadonlySet<string> | undefined>>();
    const listUnresolved = (groupId: number) =>
      lists.getOrInsertComputed(groupId, () => this.listUnresolved(groupId));
    for (const slot of this.active.take()) {
      if (!slot.isLeader) continue;
      // A new leader's state may lack entries of earlier terms or, in an async group, have some that can still be lost.
      const isCaughtUp = slot.applier.settledTerm === slot.raft.term;
      const [unresolved, committed] = [UNRESOLVED_PREFIX, COMMITTED_PREFIX].map((prefix) =>
        listParts(slot.state.internal, prefix),
      );
      if (!isCaughtUp || unresolved!.length + committed!.length > 0) this.active.markActive(slot);
      if (!isCaughtUp) continue;
      const { groupId } = slot.descriptor;
      for (const txnId of unresolved!) holders.getOrInsertComputed(txnId, () => []).push(slot);
      if (committed!.length > 0)
        this.runOnce(String(groupId), () => this.forget(slot, committed!, listUnresolved));
    }
    for (const [txnId, slots] of holders)
      if (this.seen.has(txnId)) this.runOnce(txnId, () => this.resolve(slots, txnId));
    this.seen = new Set(holders.keys());
  }

  private runOnce(name: string, run: () => Promise<void>): void {
    if (this.busy.has(name)) return;
    this.busy.add(name);
    void run().finally(() => this.busy.delete(name));
  }

  private async resolve(slots: readonly NodeSlot[], txnId: string): Promise<void> {
    const own = new Set(slots.map(({ descriptor }) => descriptor.groupId));
    const members = decodePartRecord(slots[0]!.state.internal.get(UNRESOLVED_PREFIX + txnId)!);
    const { groupIds } = members;
    const { promise: decision, resolve: decide } = Promise.withResolvers<boolean | undefined>();
    // One slot that has no part, or has committed, decides even if others are unavailable.
    const states = groupIds
      .filter((other) => own.size > 1 || !own.has(other))
      .map(async (other) => {
        const state = await this.inquire(other, txnId, members);
        if (state === PART_STATES.none || state === PART_STATES.committed)
          decide(state === PART_STATES.committed);
        return state;
      });
    void Promise.all(states).then((all) =>
      decide(all.every((state) => state === PART_STATES.unresolved) || undefined),
    );
    const commits = await decision;
    if (commits === undefined) return;
    const path = spansTables(txnId)
      ? groupIds.slice(
          0,
          groupIds.findLastIndex((id) => own.has(id)),
        )
      : [];
    const existing = path.filter((other) => this.fateOfGroup(other, members) === undefined);
    const adopted = await resolveInOrder(txnId, existing, commits, (to, step) =>
      this.send(to, 'write', step),
    );
    // If the commit was forgotten in the meantime, these slots have resolved their parts already, and this changes nothing.
    if (adopted === undefined) return;
    const resolution = { kind: 'resolve', txnId, commits: adopted } as const;
    await Promise.all([...own].map((groupId) => this.send(groupId, 'write', resolution)));
  }

  private async inquire(groupId: number, txnId: string, members: PartMembers): Promise<number | undefined> {
    const fate = this.fateOfGroup(groupId, members);
    // A slot is merged only after it has forgotten its commits. A dropped table leaves the decision to the other slots.
    if (fate !== undefined) return fate === 'merged' ? PART_STATES.none : PART_STATES.unresolved;
    const reply = await this.send(groupId, 'write', { kind: 'inquire', txnId });
    return reply?.kind === 'integer' ? Number(reply.value) : undefined;
  }

  private async forget(
    slot: NodeSlot,
    txnIds: readonly string[],
    listUnresolved: (groupId: number) => Promise<ReadonlySet<string> | undefined>,
  ): Promise<void> {
    const { internal } = slot.state;
    const records = txnIds.map((txnId) => decodePartRecord(internal.get(COMMITTED_PREFIX + txnId)!));
    const lists = new Map<number, Promise<void>>();
    // Undefined for a slot that does not answer.
    const unresolved = new Map<number, ReadonlySet<string> | undefined>();
    for (const members of records)
      for (const groupId of members.groupIds) {
        if (lists.has(groupId) || this.fateOfGroup(groupId, members) !== undefined) continue;
        lists.set(
          groupId,
          listUnresolved(groupId).then((list) => void unresolved.set(groupId, list)),
        );
      }
    await Promise.all(lists.values());
    const isResolvedIn = (groupId: number, txnId: string): boolean =>
      !lists.has(groupId) || unresolved.get(groupId)?.has(txnId) === false;
    const finished = txnIds.filter((txnId, at) =>
      records[at]!.groupIds.every((id) => isResolvedIn(id, txnId)),
    );
    if (finished.length > 0 && !slot.earlyResolution.tryForget(finished))
      await this.send(slot.descriptor.groupId, 'write', { kind: 'forgetParts', txnIds: finished });
  }

  private async listUnresolved(groupId: number): Promise<ReadonlySet<string> | undefined> {
    const reply = await this.send(groupId, 'read', { kind: 'listParts' });
    if (reply?.kind !== 'array') return undefined;
    return new Set(reply.items.map((item) => (item.kind === 'bulk' ? item.bytes.toString('latin1') : '')));
  }

  /** Returns undefined if the group exists, or this node has yet to learn of it. */
  private fateOfGroup(
    groupId: number,
    { groupIds, tableIds }: PartMembers,
  ): 'merged' | 'dropped' | undefined {
    const topology = this.node.publishedTopology();
    if (topology.locate(groupId) !== undefined || topology.splitCreating(groupId) !== undefined)
      return undefined;
    const tableId = tableIds?.[groupIds.indexOf(groupId)];
    if (tableId !== undefined && topology.isTableDropped(tableId)) return 'dropped';
    return topology.isGroupGone(groupId) ? 'merged' : undefined;
  }

  private async send(
    groupId: number,
    kind: 'read' | 'write',
    command: InternalCommand,
  ): Promise<Reply | undefined> {
    this.queue ??= new SessionQueue(this.node.router, `${this.node.session}:recovery`);
    const outcome = await sendToSlot(this.queue, groupId, kind, internalBatch(command));
    return outcome.kind === 'done' ? outcome.replies[0] : undefined;
  }
}
