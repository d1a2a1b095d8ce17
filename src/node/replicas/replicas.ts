/**
 * The replicas on this node: creates and reopens them, passes them messages and requests, and destroys them.
 *
 * Apart from splits (node/splits/split-merge-applier.ts) a replica is created in only two ways, and its descriptor is durable before it sends anything:
 * - As a voter, when the topology names this node among the group's initial voters, and the node never had the group.
 * - Without a vote, when a leader sends a message to a member that the topology desires here and that never existed here. It starts empty and
 *   gets everything from its leader. Messages that arrive before the descriptor is durable are dropped; the leader sends again.
 *
 * A node holds one replica of a group: while one exists, even a damaged one, no other member of the group is created. A member that was removed
 * is never created again: neither group ids nor member ids are reused.
 */

import type { DamagedMember } from '../../cluster/topology.js';
import type { MemberId, Message } from '../../raft/message.js';
import type { Reply } from '../../resp/reply.js';
import { isUnbegun, type StoredState } from '../../slot/checkpoint/stored-states.js';
import type { DigestStep } from '../../slot/model/internal-commands.js';
import type { Interval } from '../../slot/model/position.js';
import {
  decodeDescriptor,
  encodeDescriptor,
  memberOf,
  nodeOf,
  type ReplicaDescriptor,
} from '../../slot/model/replica-descriptor.js';
import type { SlotRequest } from '../../slot/requests/request.js';
import type { AckQuestion } from '../../slot/requests/wait-acks.js';
import type { SlotEvent } from '../../slot/slot-deps.js';
import { DuePace } from '../../slot/state/expiry/active-expiry.js';
import { noPoolFigures } from '../../slot/state/pool/pool-stats.js';
import type { SharedPool } from '../../slot/state/pool/shared-pool.js';
import type { RecoveredReplica } from '../../storage/binlog/binlog.js';
import { isDamage } from '../../storage/corruption.js';
import { AMPLE, RESERVED } from '../../storage/disk-space.js';
import { invariant, unreachable } from '../../util/assert.js';
import type { NodeSlot } from '../node-slot.js';
import type { Unit } from '../routing/dist-txn.js';
import type { Leadership, LocalSlots, RemovalAnswer } from '../routing/forwarder.js';
import type { Payload } from '../routing/payload.js';
import { begunLog, Reshapes } from '../splits/split-merge-applier.js';
import { type GroupPlace, TopologyView } from '../topology/topology-view.js';
import { RestlessSlots } from './active-replicas.js';
import { type DamagedReplica, DamagedReplicas } from './corrupt-replicas.js';
import type { ReplicasParts } from './deps.js';
import { DiskPressure } from './disk-pressure.js';
import { CutFigures } from './lost-write-stats.js';
import { descriptorOf, isDesiredNewMember, isFromCandidate, isFromLeader } from './new-members.js';
import { openReplica, type ReplicaHost, type SlotServices, slotServices } from './open-replica.js';
import { RemovalProofs } from './removal-proof.js';
import { RetiredMembers } from './retired-members.js';
import { UnidentifiedReplicas } from './unidentified-replicas.js';
import { WakeQueue } from './wake-queue.js';

/** Takes the requests that no slot answers by itself (node/txn/dist-txn-manager.ts). */
export interface UnitDriver {
  begin(groupId: number, request: SlotRequest<Reply, Payload>, unit: Unit, expectedTerm: number): void;
  isOpen(groupId: number, request: SlotRequest<Reply>, unit: string, expectedTerm: number): void;
}

export class Replicas implements LocalSlots, ReplicaHost {
  /** Set by the node before it takes requests: units need the replicas, too. */
  units!: UnitDriver;
  /** Set by the node before it opens any replica (consistency/local-digests.ts). */
  digests: { entryApplied(slot: NodeSlot, step: DigestStep): void } | undefined;
  /** Damaged replicas, which are closed. Each stays on disk until its group has removed it. */
  readonly damaged: DamagedReplicas;
  private readonly byGroup = new Map<number, NodeSlot>();
  private readonly byReplica = new Map<number, NodeSlot>();
  private readonly past = new RetiredMembers();
  readonly unidentified: UnidentifiedReplicas;
  private readonly removalProofs: RemovalProofs;
  /** Groups whose leaders have sent messages to a member that is not created yet. */
  private readonly beingCreated = new Set<number>();
  private view = TopologyView.empty;
  private nodeId = 0;
  private lastReplicaId: number;
  private working: Promise<void> = Promise.resolve();
  private readonly wakeQueue: WakeQueue;
  private readonly restless: RestlessSlots[] = [];
  readonly diskPressure = new DiskPressure();
  /** Counters of the slots' memory pools since the start. */
  readonly figures = noPoolFigures();
  readonly duePace: DuePace;
  /** Writes of async tables that were lost here. */
  readonly cuts: CutFigures;
  readonly reshapes: Reshapes;
  readonly pool: SharedPool;
  private readonly services: SlotServices;

  constructor(private readonly parts: ReplicasParts) {
    this.lastReplicaId = parts.binlog.lastReplicaId;
    this.removalProofs = new RemovalProofs(parts.env);
    this.duePace = new DuePace(parts.env);
    this.cuts = new CutFigures(parts.env.log);
    this.unidentified = new UnidentifiedReplicas(parts.binlog, this.past);
    this.damaged = new DamagedReplicas(parts, this.past);
    this.reshapes = new Reshapes(parts, this);
    this.pool = parts.pool;
    if (parts.rollbackGuard) parts.rollbackGuard.replicas = this;
    this.services = slotServices(parts, this);
    this.wakeQueue = new WakeQueue(parts.env, (slot) => this.byReplica.get(slot.replicaId) === slot);
    parts.pump.onRest = (slot) => {
      for (const one of this.restless) one.keep(slot);
    };
  }

  /** Whether this node's disk is low. The effect on a group depends on its other members' disks too. */
  get diskLow(): boolean {
    return this.diskPressure.own !== AMPLE;
  }

  get all(): Iterable<NodeSlot> {
    return this.byGroup.values();
  }

  /** Tracks the replicas that may have changed, for a periodic loop over them. Each loop needs its own. */
  newRestless(): RestlessSlots {
    const restless = new RestlessSlots(this.parts.env, {
      all: () => this.all,
      awake: () => this.parts.pump.awakeSlots,
      isHere: (slot) => this.byReplica.get(slot.replicaId) === slot,
    });
    this.restless.push(restless);
    return restless;
  }

  get(groupId: number): NodeSlot | undefined {
    return this.byGroup.get(groupId);
  }

  byReplicaId(replicaId: number): NodeSlot | undefined {
    return this.byReplica.get(replicaId);
  }

  /**
   * Reopens a replica from before the restart. A damaged one stays shut: it may have lost log entries or a vote that it promised, so it must
   * neither vote nor answer, and its group must not be created here again.
   */
  async reopen(recovered: RecoveredReplica, stored: StoredState | undefined): Promise<void> {
    const { replicaId } = recovered;
    const descriptor = recovered.descriptor.length === 0 ? undefined : decodeDescriptor(recovered.descriptor);
    if (recovered.tombstone !== undefined) {
      if (descriptor !== undefined) this.past.add(descriptor);
      // The node may have crashed after it wrote the tombstone and before it gave up the replica's rows.
      await this.parts.checkpointer.abandon(replicaId);
      return;
    }
    if (descriptor === undefined)
      return this.unidentified.add(replicaId, recovered.damaged ?? 'the record that created it is lost');
    const damaged = recovered.damaged ?? this.parts.notes?.of(replicaId);
    if (damaged !== undefined) return this.damaged.add({ replicaId, descriptor, why: damaged });
    const isNew = stored !== undefined && isUnbegun(recovered, stored);
    const log = isNew ? await begunLog(this.parts.binlog, recovered, stored) : recovered;
    await this.open(replicaId, descriptor, stored, log).catch(async (why) => {
      if (!isDamage(why)) throw why;
      await this.parts.notes?.add(replicaId, why.message);
      this.damaged.add({ replicaId, descriptor, why: why.message });
    });
  }

  /**
   * To be called after all replicas were reopened: writes tombstones for the unidentified ones, and resumes splits and merges. Rejects if damage
   * leaves the node unable to go on, so that the operator knows at once.
   */
  async settleDamage(view: TopologyView, nodeId: number): Promise<void> {
    this.lastReplicaId = await this.unidentified.writeTombstones(
      view,
      nodeId,
      this.byGroup,
      this.lastReplicaId,
    );
    for (const replicaId of this.unidentified.ids) await this.parts.checkpointer.abandon(replicaId);
    this.damaged.requireHope(view, nodeId, this.byGroup.size);
    this.reshapes.start();
  }

  onEvent(slot: NodeSlot, event: SlotEvent): void {
    switch (event.kind) {
      case 'statusChanged':
        return this.parts.statusChanged(slot);
      case 'entryApplied':
        return this.parts.entryApplied(slot, event.entry);
      case 'handoverDue':
        return this.reshapes.reshape(slot);
      case 'digestDue':
        return this.digests?.entryApplied(slot, event.step);
      case 'writesLost':
        return this.cuts.writesCut(slot, event.count);
      case 'rolledBack':
        return this.cuts.rolledBack(slot);
      case 'failed':
        return isDamage(event.why) ? this.shut(slot, event.why.message) : this.parts.fatal(event.why);
      default:
        unreachable(event);
    }
  }

  /** Closes a replica whose data turned out to be damaged while it ran. It sends nothing more. */
  shut(slot: NodeSlot, why: string): void {
    const { replicaId, descriptor } = slot;
    if (this.byReplica.get(replicaId) !== slot) return;
    this.parts.pump.remove(slot);
    this.parts.checkpointer.remove(slot);
    slot.close();
    this.byGroup.delete(descriptor.groupId);
    this.byReplica.delete(replicaId);
    this.damaged.add({ replicaId, descriptor, why });
    void this.parts.notes?.add(replicaId, why).catch(this.parts.fatal);
  }

  /** Members on this node that are desired, and damaged or gone. */
  lostMembers(): readonly DamagedMember[] {
    return this.damaged.lostMembers(this.view, this.nodeId);
  }

  /**
   * Creates what the topology desires here, and destroys what it says was dropped; one change after the other. Must be called with each topology
   * that the node adopts: it creates only groups that differ from the one before.
   */
  follow(view: TopologyView, nodeId: number): Promise<void> {
    const isFirst = this.view === TopologyView.empty;
    const groupIds = isFirst ? [...view.groups()].map(({ group }) => group.groupId) : view.differingGroupIds;
    this.view = view;
    this.nodeId = nodeId;
    this.diskPressure.nodeId = nodeId;
    for (const groupId of groupIds) {
      const slot = this.byGroup.get(groupId);
      if (slot !== undefined) for (const one of this.restless) one.keep(slot);
    }
    return this.next(() => this.followNow(view, nodeId, groupIds));
  }

  receiveAll(messages: readonly { readonly groupId: number; readonly message: Message }[]): void {
    this.parts.pump.inOneTurn(() => {
      for (const { groupId, message } of messages)
        if (!this.view.isGivenUp(groupId, message.from)) this.receive(groupId, message);
    });
  }

  receive(groupId: number, message: Message): void {
    const slot = this.byGroup.get(groupId);
    if (slot?.descriptor.memberId === message.to) {
      if (this.diskPressure.takes(message, slot.raft.kind)) slot.receive(message);
    } else if (isFromLeader(message) && this.leaderMayCreate(groupId, message.to))
      this.createForLeader(groupId, message);
    else if (isFromCandidate(message)) {
      const cut = this.view.cutFor(groupId);
      if (cut !== undefined) this.reshapes.voteRequested(cut, message.to);
    }
  }

  /** Destroys a replica that its group has removed, according to a leader of `term`. */
  destroy(slot: NodeSlot, term: number): Promise<void> {
    return this.next(async () => {
      const { voters: _voters, ...member } = slot.descriptor;
      // Checked again now: since then the replica may have learned of a later term, in which it counts.
      if (this.byGroup.get(member.groupId) !== slot || slot.status.term > term) return;
      this.parts.env.log.info('replica removed by its group', member);
      await this.removeForGood(slot);
    });
  }

  /** Destroys a damaged replica that its group has removed, according to a leader of any term: the replica takes no part in the group anyway. */
  destroyDamaged(replica: DamagedReplica): Promise<void> {
    return this.next(() => this.damaged.destroyIfHere(replica));
  }

  readonly readNow: LocalSlots['readNow'] = (groupId, session, group, term, meant, reader) =>
    this.byGroup.get(groupId)?.admission.readNow(session, group, term, meant, reader);

  execute(groupId: number, taken: SlotRequest<Reply, Payload>, expectedTerm: number): void {
    const { group } = taken;
    if (group.kind === 'unit') return this.units.begin(groupId, taken, group, expectedTerm);
    const request = taken as SlotRequest<Reply>;
    if (group.kind === 'step' && group.step.kind === 'isOpen' && request.kind === 'write')
      return this.units.isOpen(groupId, request, group.step.unit, expectedTerm);
    const slot = this.byGroup.get(groupId);
    // A replica without disk space lags: others must serve the reads.
    const lags = request.here && this.diskPressure.own >= RESERVED;
    if (slot === undefined || (lags && !slot.isLeader)) request.done({ kind: 'refused', why: 'notLeader' });
    else slot.execute(request, expectedTerm);
  }

  askAcks(groupId: number, question: AckQuestion): void {
    const slot = this.byGroup.get(groupId);
    if (slot === undefined) question.answer({ kind: 'refused' });
    else slot.askAcks(question);
  }

  readonly leave: LocalSlots['leave'] = (groupId, session, part) =>
    this.byGroup.get(groupId)?.admission.blocked?.leave(session, part);

  /** The leader and term that the local replica knows. An undesired follower reports none: its term may be ahead of its group's. */
  leadership(groupId: number): Leadership {
    const slot = this.byGroup.get(groupId);
    if (slot === undefined) return { nodeId: 0, term: 0 };
    const isGoing = this.view.desired(groupId)?.includes(slot.descriptor.memberId) === false;
    if (isGoing && !slot.isLeader) return { nodeId: 0, term: 0 };
    return { nodeId: slot.leaderNodeId, term: slot.raft.term };
  }

  rangeOf(groupId: number): Interval | undefined {
    return this.byGroup.get(groupId)?.state.range;
  }

  removalProof(groupId: number, memberId: MemberId, memberTerm: number): RemovalAnswer {
    const slot = this.byGroup.get(groupId);
    if (slot === undefined) return { verdict: 'unknown', term: 0 };
    return this.removalProofs.of(slot, memberId, memberTerm);
  }

  /** Called when the node can't be reached any more. */
  peerDown(nodeId: number): void {
    this.wakeQueue.tell(this.byGroup.values(), nodeId, 'down');
  }

  /** Called when the node has announced that it will send nothing for this long. */
  peerBusy(nodeId: number, forMs: number): void {
    const untilMs = this.parts.env.monotonicMs() + forMs;
    for (const slot of this.byGroup.values()) if (slot.hasMemberOn(nodeId)) slot.beLenient(untilMs);
  }

  peerUp(nodeId: number): void {
    this.wakeQueue.tell(this.byGroup.values(), nodeId, 'up');
  }

  /** Queues work that creates or destroys replicas: it runs one at a time. */
  next(work: () => Promise<void>): Promise<void> {
    this.working = this.working.then(work).catch((why) => this.parts.fatal(why));
    return this.working;
  }

  private async followNow(view: TopologyView, nodeId: number, groupIds: readonly number[]): Promise<void> {
    for (const groupId of groupIds) {
      const place = view.place(groupId)!;
      const { birthNodeIds } = place.group;
      // Create an initial voter even if it is no longer desired: the group may need its vote to make any change.
      if (!birthNodeIds.includes(nodeId) || this.byGroup.has(groupId) || this.past.hasAny(groupId)) continue;
      const voters = birthNodeIds.map((id) => memberOf(id, 0));
      await this.createMember(place, memberOf(nodeId, 0), voters);
    }
    for (const slot of [...this.byGroup.values()])
      if (view.isOver(slot.descriptor) || this.reshapes.isLeftover(slot, view))
        await this.removeForGood(slot);
    for (const replica of [...this.damaged.all])
      if (view.isOver(replica.descriptor) || view.isGone(replica.descriptor.groupId))
        await this.damaged.removeForGood(replica);
  }

  /**
   * Creates the member that a leader has addressed. If an older member of the group is here, that one must be removed first: the leader is
   * recorded, so that replica-gc.ts can ask it for the proof.
   */
  private createForLeader(groupId: number, message: Message): void {
    this.parts.leaderHeard(groupId, { nodeId: nodeOf(message.from), term: message.term });
    if (this.isHeld(groupId) || this.beingCreated.has(groupId)) return;
    this.beingCreated.add(groupId);
    void this.next(async () => {
      // Check again: the topology may have changed, or a replica may have been created meanwhile.
      if (!this.isHeld(groupId) && this.leaderMayCreate(groupId, message.to))
        await this.createMember(this.view.place(groupId)!, message.to, []);
      this.beingCreated.delete(groupId);
    });
  }

  mayCreate(groupId: number, memberId: MemberId): boolean {
    return !this.isHeld(groupId) && !this.past.has(groupId, memberId);
  }

  /** Whether a member of the group is here, damaged ones included. */
  private isHeld(groupId: number): boolean {
    return this.byGroup.has(groupId) || this.damaged.get(groupId) !== undefined;
  }

  private leaderMayCreate(groupId: number, memberId: MemberId): boolean {
    return (
      isDesiredNewMember(this.view.place(groupId), memberId, this.nodeId) && !this.past.has(groupId, memberId)
    );
  }

  private async createMember(
    place: GroupPlace,
    memberId: MemberId,
    voters: readonly MemberId[],
  ): Promise<void> {
    await this.create(descriptorOf(place, memberId, voters));
  }

  async create(descriptor: ReplicaDescriptor): Promise<void> {
    const { groupId, memberId } = descriptor;
    invariant(this.mayCreate(groupId, memberId), 'a member is created beside another, or once more', {
      groupId,
      memberId,
    });
    const replicaId = ++this.lastReplicaId;
    await this.parts.binlog.append([{ kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) }]);
    await this.open(replicaId, descriptor, undefined, undefined);
  }

  private async open(
    replicaId: number,
    descriptor: ReplicaDescriptor,
    stored: StoredState | undefined,
    recovered: RecoveredReplica | undefined,
  ): Promise<void> {
    const slot = await openReplica(this.parts, { replicaId, descriptor, stored, recovered }, this.services);
    this.parts.rollbackGuard?.opened(slot);
    this.byGroup.set(descriptor.groupId, slot);
    this.byReplica.set(replicaId, slot);
    this.parts.checkpointer.add(slot);
    this.parts.pump.add(slot);
  }

  /** Number of slots that share the node's limits. */
  get slotCount(): number {
    return this.byGroup.size;
  }

  /** Removes a replica. Its tombstone is durable before anything else of it is removed. */
  private async removeForGood(slot: NodeSlot): Promise<void> {
    const { binlog, pump, checkpointer } = this.parts;
    this.past.add(slot.descriptor);
    pump.remove(slot);
    slot.close();
    const { replicaId, descriptor } = slot;
    await binlog.append([{ kind: 'tombstone', replicaId, tombstone: encodeDescriptor(descriptor) }]);
    this.byGroup.delete(descriptor.groupId);
    this.byReplica.delete(replicaId);
    checkpointer.remove(slot);
    await checkpointer.abandon(replicaId);
  }
}
