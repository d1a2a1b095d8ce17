/**
 * Destroys the local replicas that are no longer desired, once their groups have removed them.
 *
 * The topology alone destroys nothing, since the group may still count on the replica. About once a second the node asks the known leader or, in
 * turn, the group's other nodes: the desired ones, and those in the replica's own configuration. Only the verdict `removed`, from a term not
 * older than the replica's, is proof (removal-proof.ts has the argument). A damaged replica takes no part in its group anyway, so for it
 * `removed` from any term will do: it shows that the group works without it.
 */

import type { MemberId } from '../../raft/message.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { ReplicaDescriptor } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { Leaders } from '../routing/leader-cache.js';
import type { DamagedReplica } from './corrupt-replicas.js';
import type { Replicas } from './replicas.js';

export interface RemovalsParts {
  readonly env: Env;
  readonly node: { readonly nodeId: number; members(groupId: number): readonly number[] };
  readonly replicas: Pick<Replicas, 'all' | 'destroy' | 'damaged' | 'destroyDamaged'>;
  /** A group's desired members; undefined if they never differed from the initial voters, or the group is not known. */
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
  readonly leaders: Pick<Leaders, 'of'>;
  readonly forwarder: Pick<Forwarder, 'askRemovalProof'>;
}

const ASK_MS = 700;
const ASK_JITTER_MS = 600;
/** Replicas asked about in one round; the rest follow in later rounds. */
const QUESTIONS_MAX = 256;

export class Removals {
  private timer: Timer | undefined;
  private round = 0;
  /** The node that last answered as leader, by group. A proof may take two questions, and a removed replica hears from no leader. */
  private readonly leaderNodeIds = new Map<number, number>();

  constructor(private readonly parts: RemovalsParts) {}

  start(): void {
    const { env } = this.parts;
    this.timer = env.after(ASK_MS + env.random.float() * ASK_JITTER_MS, () => {
      this.start();
      this.askAll();
    });
  }

  close(): void {
    this.timer?.cancel();
  }

  private askAll(): void {
    this.round++;
    const { replicas } = this.parts;
    const slots = [...replicas.all].filter((slot) => !slot.isLeader && this.isUndesired(slot.descriptor));
    const damaged = [...replicas.damaged.all].filter(({ descriptor }) => this.isUndesired(descriptor));
    const questions = [
      ...slots.map((slot) => () => this.askAbout(slot)),
      ...damaged.map((replica) => () => this.askAboutDamaged(replica)),
    ];
    const from = (this.round * QUESTIONS_MAX) % Math.max(QUESTIONS_MAX, questions.length);
    for (const ask of questions.slice(from, from + QUESTIONS_MAX)) ask();
  }

  private isUndesired({ groupId, memberId }: ReplicaDescriptor): boolean {
    return this.parts.desired(groupId)?.includes(memberId) === false;
  }

  private askAbout(slot: NodeSlot): void {
    const nodeId = this.whomToAsk(slot.descriptor.groupId, slot.leaderNodeId);
    if (nodeId === undefined) return;
    const { forwarder, replicas } = this.parts;
    const { groupId, memberId } = slot.descriptor;
    forwarder.askRemovalProof(nodeId, groupId, memberId, slot.status.term, ({ verdict, term }) => {
      this.heard(groupId, nodeId, term > 0 && verdict !== 'removed');
      if (verdict === 'removed') void replicas.destroy(slot, term);
    });
  }

  private askAboutDamaged(replica: DamagedReplica): void {
    const { groupId, memberId } = replica.descriptor;
    const nodeId = this.whomToAsk(groupId, 0);
    if (nodeId === undefined) return;
    const { forwarder, replicas } = this.parts;
    forwarder.askRemovalProof(nodeId, groupId, memberId, 0, ({ verdict }) => {
      if (verdict === 'removed') void replicas.destroyDamaged(replica);
    });
  }

  private heard(groupId: number, nodeId: number, isLeader: boolean): void {
    if (isLeader) this.leaderNodeIds.set(groupId, nodeId);
    else if (this.leaderNodeIds.get(groupId) === nodeId) this.leaderNodeIds.delete(groupId);
  }

  private whomToAsk(groupId: number, ownLeader: number): number | undefined {
    const { node, leaders } = this.parts;
    const others = node.members(groupId).filter((nodeId) => nodeId !== node.nodeId);
    const known = this.leaderNodeIds.get(groupId) ?? leaders.of(groupId)?.nodeId ?? ownLeader;
    // Ask another member in every second round: the known leader may be gone for good.
    const isLeadersTurn = this.round % 2 === 0 && known !== 0 && known !== node.nodeId;
    return isLeadersTurn ? known : others[Math.floor(this.round / 2) % Math.max(1, others.length)];
  }
}
