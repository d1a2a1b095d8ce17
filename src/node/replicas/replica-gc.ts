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
import type { LeaderCache } from '../routing/leader-cache.js';
import type { CorruptReplica } from './corrupt-replicas.js';
import type { Replicas } from './replicas.js';

export interface ReplicaGcDeps {
  readonly env: Env;
  readonly node: { readonly nodeId: number; members(groupId: number): readonly number[] };
  readonly replicas: Pick<Replicas, 'all' | 'destroy' | 'corrupt' | 'destroyCorrupt'>;
  /** A group's desired members; undefined if they never differed from the initial voters, or the group is not known. */
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
  readonly leaders: Pick<LeaderCache, 'get'>;
  readonly forwarder: Pick<Forwarder, 'requestRemovalProof'>;
}

const QUERY_INTERVAL_MS = 700;
const QUERY_JITTER_MS = 600;
/** Replicas asked about in one round; the rest follow in later rounds. */
const QUERIES_PER_ROUND_MAX = 256;

export class ReplicaGc {
  private timer: Timer | undefined;
  private round = 0;
  /** The node that last answered as leader, by group. A proof may take two questions, and a removed replica hears from no leader. */
  private readonly leaderNodeIds = new Map<number, number>();

  constructor(private readonly deps: ReplicaGcDeps) {}

  start(): void {
    const { env } = this.deps;
    this.timer = env.after(QUERY_INTERVAL_MS + env.random.float() * QUERY_JITTER_MS, () => {
      this.start();
      this.runRound();
    });
  }

  close(): void {
    this.timer?.cancel();
  }

  private runRound(): void {
    this.round++;
    const { replicas } = this.deps;
    const slots = [...replicas.all].filter((slot) => !slot.isLeader && this.isUndesired(slot.descriptor));
    const corrupt = [...replicas.corrupt.all].filter(({ descriptor }) => this.isUndesired(descriptor));
    const queries = [
      ...slots.map((slot) => () => this.requestProof(slot)),
      ...corrupt.map((replica) => () => this.requestProofForCorrupt(replica)),
    ];
    const from = (this.round * QUERIES_PER_ROUND_MAX) % Math.max(QUERIES_PER_ROUND_MAX, queries.length);
    for (const query of queries.slice(from, from + QUERIES_PER_ROUND_MAX)) query();
  }

  private isUndesired({ groupId, memberId }: ReplicaDescriptor): boolean {
    return this.deps.desired(groupId)?.includes(memberId) === false;
  }

  private requestProof(slot: NodeSlot): void {
    const nodeId = this.chooseNodeToQuery(slot.descriptor.groupId, slot.leaderNodeId);
    if (nodeId === undefined) return;
    const { forwarder, replicas } = this.deps;
    const { groupId, memberId } = slot.descriptor;
    forwarder.requestRemovalProof(nodeId, groupId, memberId, slot.status.term, ({ verdict, term }) => {
      this.updateLeader(groupId, nodeId, term > 0 && verdict !== 'removed');
      if (verdict === 'removed') void replicas.destroy(slot, term);
    });
  }

  private requestProofForCorrupt(replica: CorruptReplica): void {
    const { groupId, memberId } = replica.descriptor;
    const nodeId = this.chooseNodeToQuery(groupId, 0);
    if (nodeId === undefined) return;
    const { forwarder, replicas } = this.deps;
    forwarder.requestRemovalProof(nodeId, groupId, memberId, 0, ({ verdict }) => {
      if (verdict === 'removed') void replicas.destroyCorrupt(replica);
    });
  }

  private updateLeader(groupId: number, nodeId: number, isLeader: boolean): void {
    if (isLeader) this.leaderNodeIds.set(groupId, nodeId);
    else if (this.leaderNodeIds.get(groupId) === nodeId) this.leaderNodeIds.delete(groupId);
  }

  private chooseNodeToQuery(groupId: number, ownLeader: number): number | undefined {
    const { node, leaders } = this.deps;
    const others = node.members(groupId).filter((nodeId) => nodeId !== node.nodeId);
    const knownLeader = this.leaderNodeIds.get(groupId) ?? leaders.get(groupId)?.nodeId ?? ownLeader;
    // Ask another member in every second round: the known leader may be gone for good.
    const shouldQueryLeader = this.round % 2 === 0 && knownLeader !== 0 && knownLeader !== node.nodeId;
    return shouldQueryLeader ? knownLeader : others[Math.floor(this.round / 2) % Math.max(1, others.length)];
  }
}
