/**
 * Connects the placement manager that runs in this node to the slot that holds its metadata (cluster/metadata-slot.ts). The manager reads and
 * writes the slot through it, and asks it for the leading manager's address, to which pm/services/call-dispatcher.ts forwards calls.
 */

import { managerGroupId } from '../../cluster/manager-table.js';
import type { MetadataRows, MetadataSlot, MetadataTxn, SlotAnswer } from '../../cluster/metadata-slot.js';
import type { Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import type { Step } from '../../slot/model/internal-commands.js';
import { stepGroup } from '../../slot/model/request-body.js';
import type { Outcome } from '../../slot/requests/request.js';
import type { NodeSlot } from '../node-slot.js';
import type { Leaders } from '../routing/leader-cache.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Replicas } from './replicas.js';

export interface ManagerReplicaHost {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'execute' | 'get'>;
  readonly leaders: Pick<Leaders, 'of' | 'whenKnown' | 'doubt'>;
  nodeId(): number;
  topology(): TopologyView;
  /** Address of the manager to which this node's placement stream (rpc/placement/placement-client.ts) is connected. */
  sessionAddress(): string | undefined;
  /** The manager address that a node has announced itself. The topology has the old one until a leader has recorded it. */
  announcedManager?(nodeId: number): string | undefined;
}

/** Time-out of a manager's requests to its own slot. After it the outcome of a write is unknown. */
const ANSWER_MS = 5000;
/** A replica that knows no leader for this long may have been removed while its node was away: elections are shorter. */
const LEADERLESS_MS = 5000;
/** How often such a replica's node asks the other members for the leader, and how long their answer is trusted. */
const ASK_AGAIN_MS = 1000;
const ANSWER_HOLDS_MS = 3000;

export class ManagerReplica implements MetadataSlot {
  onChange: (() => void) | undefined;
  private isAsking = false;
  /** When the other members are asked next; undefined while the replica knows its leader. */
  private askDueMs: number | undefined;
  /** The leader that other members have named, and until when their answer is trusted. */
  private named: { readonly nodeId: number; readonly untilMs: number } | undefined;
  /** Caches `groupId` for the newest topology. */
  private known: { readonly view: TopologyView; readonly groupId: number | undefined } | undefined;

  constructor(private readonly host: ManagerReplicaHost) {}

  /** The manager's group; undefined: the manager doesn't run on nodes. */
  get groupId(): number | undefined {
    const view = this.host.topology();
    if (this.known?.view !== view) this.known = { view, groupId: managerGroupId(view.topology.tables) };
    return this.known.groupId;
  }

  get ledTerm(): number {
    const slot = this.slot;
    return slot?.isLeader && slot.appliedTo.term === slot.raft.term ? slot.raft.term : 0;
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
    const { slot, groupId, host } = this;
    if (slot !== undefined) return this.addressOf(this.leaderNodeIdOf(slot));
    const address = host.sessionAddress();
    if (groupId === undefined) return address;
    if (address !== undefined && address !== this.addressOf(host.nodeId())) return address;
    const remembered = host.leaders.of(groupId);
    if (remembered?.nodeId === host.nodeId()) host.leaders.doubt(groupId, remembered);
    const leader = host.leaders.of(groupId);
    if (leader === undefined) this.ask(groupId);
    return leader && this.addressOf(leader.nodeId);
  }

  rows(): MetadataRows | undefined {
    return this.slot?.state.internal;
  }

  async propose(txn: MetadataTxn): Promise<SlotAnswer> {
    const outcome = await this.execute('write', { kind: 'transact', txn });
    if (outcome.kind === 'unknown') return outcome;
    if (outcome.kind === 'refused')
      return { ...outcome, isLasting: outcome.why === 'tooLarge' || outcome.why === 'diskFull' };
    const [reply] = outcome.replies;
    if (reply?.kind !== 'integer')
      return { kind: 'refused', why: 'it does not know of transactions', isLasting: true };
    return { kind: 'done', revision: Number(reply.value) };
  }

  /** A read barrier: resolves to true when the replica has applied all that was committed before the call. */
  async catchUp(): Promise<boolean> {
    const outcome = await this.execute('read', { kind: 'confirm', unit: undefined });
    return outcome.kind === 'done';
  }

  /** Must be called for each replica of the node that has changed. */
  changed(slot: NodeSlot): void {
    if (this.onChange !== undefined && slot.descriptor.groupId === this.groupId) this.onChange();
  }

  /**
   * The leader's node id, or 0. A replica that was removed hears from no leader, so after `LEADERLESS_MS` the other members are asked. Otherwise
   * this node's manager would serve the node an old topology for ever.
   */
  private leaderNodeIdOf({ leaderNodeId, descriptor: { groupId } }: NodeSlot): number {
    if (leaderNodeId !== 0) {
      [this.askDueMs, this.named] = [undefined, undefined];
      return leaderNodeId;
    }
    const { env, leaders } = this.host;
    const nowMs = env.monotonicMs();
    this.askDueMs ??= nowMs + LEADERLESS_MS;
    if (nowMs >= this.askDueMs) {
      this.askDueMs = nowMs + ASK_AGAIN_MS;
      // Only a new answer counts: the leader that is remembered may have lost its majority since.
      const remembered = leaders.of(groupId);
      if (remembered !== undefined) leaders.doubt(groupId, remembered);
      this.ask(groupId);
    }
    return this.named !== undefined && nowMs < this.named.untilMs ? this.named.nodeId : 0;
  }

  private addressOf(nodeId: number): string | undefined {
    return this.host.announcedManager?.(nodeId) ?? this.host.topology().managerAddress(nodeId);
  }

  private get slot(): NodeSlot | undefined {
    return this.groupId === undefined ? undefined : this.host.replicas.get(this.groupId);
  }

  /** Runs a step in the slot. All steps are ordered like one client's commands, so reads see earlier writes. */
  private execute(kind: 'read' | 'write', step: Step): Promise<Outcome<Reply>> {
    const { env, replicas } = this.host;
    const { groupId } = this;
    if (groupId === undefined) return Promise.resolve({ kind: 'refused', why: 'notLeader' });
    const deadlineMs = env.monotonicMs() + ANSWER_MS;
    const group = stepGroup(step);
    return new Promise((done) => {
      const request = { session: 'manager', kind, here: kind === 'read', group, deadlineMs, done };
      replicas.execute(groupId, request, 0);
    });
  }

  /** Asks for the leader; the next call has the answer. */
  private ask(groupId: number): void {
    if (this.isAsking) return;
    this.isAsking = true;
    this.host.leaders.whenKnown(groupId, () => {
      this.isAsking = false;
      const nodeId = this.host.leaders.of(groupId)?.nodeId ?? 0;
      this.named = { nodeId, untilMs: this.host.env.monotonicMs() + ANSWER_HOLDS_MS };
    });
  }
}
