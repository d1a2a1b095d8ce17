/**
 * Connects the placement manager that runs in this node to the slot that holds its metadata (cluster/metadata-slot.ts). The manager reads and
 * writes the slot through it, and asks it for the leading manager's address, to which pm/services/call-dispatcher.ts forwards calls.
 */

import { managerGroupId } from '../../cluster/manager-table.js';
import type {
  MetadataRows,
  MetadataSlot,
  MetadataTxn,
  MetadataTxnOutcome,
} from '../../cluster/metadata-slot.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { internalBatch } from '../../slot/model/request-body.js';
import type { Outcome } from '../../slot/requests/request.js';
import type { NodeSlot } from '../node-slot.js';
import type { LeaderCache } from '../routing/leader-cache.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Replicas } from './replicas.js';

export interface ManagerReplicaDeps {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'execute' | 'get'>;
  readonly leaders: Pick<LeaderCache, 'get' | 'whenKnown' | 'invalidate'>;
  nodeId(): number;
  topology(): TopologyView;
  /** Address of the manager to which this node's placement stream (rpc/placement/placement-client.ts) is connected. */
  sessionAddress(): string | undefined;
  /** The manager address that a node has announced itself. The topology has the old one until a leader has recorded it. */
  announcedManagerAddress?(nodeId: number): string | undefined;
}

/** Time-out of a manager's requests to its own slot. After it the outcome of a write is unknown. */
const REQUEST_TIMEOUT_MS = 5000;
/** A replica that knows no leader for this long may have been removed while its node was away: elections are shorter. */
const LEADERLESS_MS = 5000;
/** How often such a replica's node asks the other members for the leader, and how long their answer is trusted. */
const LEADER_QUERY_INTERVAL_MS = 1000;
const REPORTED_LEADER_TTL_MS = 3000;

export class ManagerReplica implements MetadataSlot {
  onChange: (() => void) | undefined;
  private isQuerying = false;
  /** When the other members are asked next; undefined while the replica knows its leader. */
  private nextQueryMs: number | undefined;
  /** The leader that other members have named, and until when their answer is trusted. */
  private reportedLeader: { readonly nodeId: number; readonly untilMs: number } | undefined;
  /** Caches `groupId` for the newest topology. */
  private cachedGroup: { readonly view: TopologyView; readonly groupId: number | undefined } | undefined;

  constructor(private readonly deps: ManagerReplicaDeps) {}

  /** The manager's group; undefined: the manager doesn't run on nodes. */
  get groupId(): number | undefined {
    const view = this.deps.topology();
    if (this.cachedGroup?.view !== view)
      this.cachedGroup = { view, groupId: managerGroupId(view.topology.tables) };
    return this.cachedGroup.groupId;
  }

  get leaderTerm(): number {
    const slot = this.slot;
    return slot?.isLeader && slot.appliedPosition.term === slot.raft.term ? slot.raft.term : 0;
  }

  /**
   * The leading manager's address, from the first source that applies:
   *
   * 1. This node's replica of the manager's slot, which knows its leader.
   * 2. The far end of this node's placement stream, since a manager closes its streams when it stops leading.
   * 3. The slot's members, if there is no stream or it leads to this node's own manager. That manager has no replica here, so it can't lead; it
   *    may still hold the metadata of a removed replica, and would serve this stale topology for ever.
   */
  get leaderAddress(): string | undefined {
    const { slot, groupId, deps } = this;
    if (slot !== undefined) return this.managerAddressOf(this.findLeaderNodeId(slot));
    const address = deps.sessionAddress();
    if (groupId === undefined) return address;
    if (address !== undefined && address !== this.managerAddressOf(deps.nodeId())) return address;
    const cachedLeader = deps.leaders.get(groupId);
    if (cachedLeader?.nodeId === deps.nodeId()) deps.leaders.invalidate(groupId, cachedLeader);
    const leader = deps.leaders.get(groupId);
    if (leader === undefined) this.queryLeader(groupId);
    return leader && this.managerAddressOf(leader.nodeId);
  }

  rows(): MetadataRows | undefined {
    return this.slot?.state.internal;
  }

  async propose(txn: MetadataTxn): Promise<MetadataTxnOutcome> {
    const outcome = await this.execute('write', { kind: 'transact', txn });
    if (outcome.kind === 'unknown') return outcome;
    if (outcome.kind === 'refused')
      return { ...outcome, isPermanent: outcome.reason === 'tooLarge' || outcome.reason === 'diskFull' };
    const [reply] = outcome.replies;
    if (reply?.kind !== 'integer')
      return {
        kind: 'refused',
        reason: 'the metadata slot does not support transactions',
        isPermanent: true,
      };
    return { kind: 'done', revision: Number(reply.value) };
  }

  /** A read barrier: resolves to true when the replica has applied all that was committed before the call. */
  async catchUp(): Promise<boolean> {
    const outcome = await this.execute('read', { kind: 'confirm', txnId: undefined });
    return outcome.kind === 'done';
  }

  /** Must be called for each replica of the node that has changed. */
  onSlotChanged(slot: NodeSlot): void {
    if (this.onChange !== undefined && slot.descriptor.groupId === this.groupId) this.onChange();
  }

  /**
   * The leader's node id, or 0. A replica that was removed hears from no leader, so after `LEADERLESS_MS` the other members are asked. Otherwise
   * this node's manager would serve the node an old topology for ever.
   */
  private findLeaderNodeId({ leaderNodeId, descriptor: { groupId } }: NodeSlot): number {
    if (leaderNodeId !== 0) {
      [this.nextQueryMs, this.reportedLeader] = [undefined, undefined];
      return leaderNodeId;
    }
    const { env, leaders } = this.deps;
    const nowMs = env.monotonicMs();
    this.nextQueryMs ??= nowMs + LEADERLESS_MS;
    if (nowMs >= this.nextQueryMs) {
      this.nextQueryMs = nowMs + LEADER_QUERY_INTERVAL_MS;
      // Only a new answer counts: the leader that is remembered may have lost its majority since.
      const cachedLeader = leaders.get(groupId);
      if (cachedLeader !== undefined) leaders.invalidate(groupId, cachedLeader);
      this.queryLeader(groupId);
    }
    return this.reportedLeader !== undefined && nowMs < this.reportedLeader.untilMs
      ? this.reportedLeader.nodeId
      : 0;
  }

  private managerAddressOf(nodeId: number): string | undefined {
    return this.deps.announcedManagerAddress?.(nodeId) ?? this.deps.topology().managerAddress(nodeId);
  }

  private get slot(): NodeSlot | undefined {
    return this.groupId === undefined ? undefined : this.deps.replicas.get(this.groupId);
  }

  /** Runs a step in the slot. All steps are ordered like one client's commands, so reads see earlier writes. */
  private execute(kind: 'read' | 'write', command: InternalCommand): Promise<Outcome<Reply>> {
    const { env, replicas } = this.deps;
    const { groupId } = this;
    if (groupId === undefined) return Promise.resolve({ kind: 'refused', reason: 'notLeader' });
    const deadlineMs = env.monotonicMs() + REQUEST_TIMEOUT_MS;
    const body = internalBatch(command);
    return new Promise((done) => {
      const request = {
        session: 'manager',
        kind,
        allowFollowerRead: kind === 'read',
        body,
        deadlineMs,
        done,
      };
      replicas.execute(groupId, request, 0);
    });
  }

  /** Asks for the leader; the next call has the answer. */
  private queryLeader(groupId: number): void {
    if (this.isQuerying) return;
    this.isQuerying = true;
    this.deps.leaders.whenKnown(groupId, () => {
      this.isQuerying = false;
      const nodeId = this.deps.leaders.get(groupId)?.nodeId ?? 0;
      this.reportedLeader = { nodeId, untilMs: this.deps.env.monotonicMs() + REPORTED_LEADER_TTL_MS };
    });
  }
}
