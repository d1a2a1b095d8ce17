/**
 * Connects the built-in placement manager (PM) on this node to the slot that stores PM's metadata
 * (`cluster/metadata-slot.ts`). The built-in PM has no storage or election of its own: its metadata is
 * replicated by an ordinary Raft group, and the PM on the node that leads this group is the PM leader. PM
 * uses this class to read and write that slot, and to find the address of the PM leader, to which
 * `pm/services/call-dispatcher.ts` forwards calls.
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
  /**
   * Returns the address of the PM to which this node's placement stream is connected. That is the long-lived
   * stream on which the node sends reports and receives topologies (`rpc/placement/placement-client.ts`).
   */
  sessionAddress(): string | undefined;
  /**
   * Returns the PM address that a node has announced itself. The topology contains the old address until a PM
   * leader has recorded the new one.
   */
  announcedManagerAddress?(nodeId: number): string | undefined;
  /** Called when a peer that runs the built-in PM has gone down or come back. */
  onLivenessChanged?(address: string, isDown: boolean): void;
}

/** Timeout for PM's requests to its metadata slot. After a timeout, the outcome of a write is unknown. */
const REQUEST_TIMEOUT_MS = 5000;
/**
 * Elections take less time than this. A replica that has had no leader for this long may have been removed
 * while its node was down.
 */
const LEADERLESS_MS = 5000;
/** How often the node of such a replica queries the other members for the leader. */
const LEADER_QUERY_INTERVAL_MS = 1000;
/** How long the leader that another member has reported is trusted. */
const REPORTED_LEADER_TTL_MS = 3000;

export class ManagerReplica implements MetadataSlot {
  onChange: (() => void) | undefined;
  private isQuerying = false;
  /** When to query the other members next, or undefined while the local replica knows its leader. */
  private nextQueryMs: number | undefined;
  /** The leader that other members have reported, and when that report expires. */
  private reportedLeader: { readonly nodeId: number; readonly untilMs: number } | undefined;
  /** Caches `groupId` for the newest topology. */
  private cachedGroup: { readonly view: TopologyView; readonly groupId: number | undefined } | undefined;

  constructor(private readonly deps: ManagerReplicaDeps) {}

  /** The Raft group of the metadata slot, or undefined if the cluster uses a separate PM process. */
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
   * The address of the PM leader, taken from the first source that applies:
   *
   * 1. This node's replica of the metadata slot, which knows its leader.
   * 2. The remote end of this node's placement stream, because a PM closes its streams when it loses
   *    leadership.
   * 3. The members of the metadata slot, if there is no stream or the stream leads to this node's own PM. The
   *    local PM cannot be the leader, because it has no replica. It may still hold the metadata of a removed
   *    replica, and would serve that stale topology forever.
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
    if (outcome.kind === 'rejected')
      return { ...outcome, isPermanent: outcome.reason === 'tooLarge' || outcome.reason === 'diskFull' };
    const [reply] = outcome.replies;
    if (reply?.kind !== 'integer')
      return {
        kind: 'rejected',
        reason: 'the metadata slot does not support transactions',
        isPermanent: true,
      };
    return { kind: 'done', revision: Number(reply.value) };
  }

  /**
   * A read barrier: resolves to true once the replica has applied everything that was committed before the
   * call.
   */
  async catchUp(): Promise<boolean> {
    const outcome = await this.execute('read', { kind: 'confirm', txnId: undefined });
    return outcome.kind === 'done';
  }

  peerUp(peer: number): void {
    this.reportLiveness(peer, false);
  }

  peerDown(peer: number): void {
    this.reportLiveness(peer, true);
  }

  private reportLiveness(peer: number, isDown: boolean): void {
    const address = this.groupId === undefined ? undefined : this.deps.topology().managerAddress(peer);
    if (address !== undefined) this.deps.onLivenessChanged?.(address, isDown);
  }

  /** Must be called whenever any replica on this node has changed. */
  slotChanged(slot: NodeSlot): void {
    if (this.onChange !== undefined && slot.descriptor.groupId === this.groupId) this.onChange();
  }

  /**
   * Returns the leader's node id, or 0 if it is unknown. A removed replica receives no messages from any
   * leader, so after `LEADERLESS_MS` the other members are queried. Otherwise the local PM would serve a
   * stale topology to this node forever.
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
      // Require a fresh reply, because the cached leader may have lost its quorum in the meantime.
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

  /**
   * Executes an internal command in the metadata slot. All commands use one session and therefore run in
   * order, so reads see earlier writes.
   */
  private execute(kind: 'read' | 'write', command: InternalCommand): Promise<Outcome<Reply>> {
    const { env, replicas } = this.deps;
    const { groupId } = this;
    if (groupId === undefined) return Promise.resolve({ kind: 'rejected', reason: 'notLeader' });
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

  /** Starts a query for the leader. The result is available to later calls. */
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
