/**
 * Replica garbage collection: destroys local replicas that the topology no longer desires, once their groups
 * have removed them.
 *
 * The topology alone is not enough, because the group may still rely on the replica. About once per second,
 * the node requests a removal proof from the known leader or, in rotation, from the group's other nodes: the
 * desired ones and those in the replica's own configuration. Only the verdict `removed`, from a term at least
 * as high as the replica's, is a proof (see `node/replicas/removal-proof.ts`). A corrupt replica takes no
 * part in its group, so `removed` from any term is enough for it: the verdict shows that the group works
 * without the replica.
 */

import type { MemberId } from '../../raft/message.js';
import type { Env } from '../../runtime/env.js';
import type { Job } from '../../runtime/jobs/job.js';
import { RecurringJob } from '../../runtime/jobs/recurring-job.js';
import { type ReplicaDescriptor, toMemberId } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { LeaderCache } from '../routing/leader-cache.js';
import type { RecentlyActiveReplicas } from './active-replicas.js';
import type { CorruptReplica } from './corrupt-replicas.js';
import type { Replicas } from './replicas.js';

export interface ReplicaGcDeps {
  readonly env: Env;
  readonly node: { readonly nodeId: number; members(groupId: number): readonly number[] };
  readonly replicas: Pick<
    Replicas,
    'trackActiveReplicas' | 'destroy' | 'corrupt' | 'destroyCorrupt' | 'closedMembers'
  >;
  /**
   * Returns a group's desired members, or undefined if the group is unknown or its members have never
   * differed from the initial voters.
   */
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
  readonly leaders: Pick<LeaderCache, 'get'>;
  readonly forwarder: Pick<Forwarder, 'requestRemovalProof'>;
}

const QUERY_INTERVAL_MS = 700;
const QUERY_JITTER_MS = 600;
const QUERIES_PER_STEP = 64;

export class ReplicaGc {
  private readonly job: RecurringJob;
  private readonly activeReplicas: RecentlyActiveReplicas;
  private round = 0;
  /**
   * The node that last replied as leader, by group id. A proof may take two requests, and a removed replica
   * receives no messages from the leader.
   */
  private readonly leaderNodeIds = new Map<number, number>();

  constructor(private readonly deps: ReplicaGcDeps) {
    this.activeReplicas = deps.replicas.trackActiveReplicas();
    this.job = new RecurringJob(
      deps.env,
      { kind: 'replica-gc' },
      (job) => this.runRound(job),
      (error) => Promise.reject(error),
    );
  }

  start(): void {
    this.job.wakeAfter(QUERY_INTERVAL_MS + this.deps.env.random.float() * QUERY_JITTER_MS);
  }

  close(): void {
    void this.job.close();
  }

  private async runRound(job: Job): Promise<void> {
    this.start();
    this.round++;
    const { replicas } = this.deps;
    const slots = this.activeReplicas.take().filter((slot) => this.isUndesired(slot.descriptor));
    for (const slot of slots) this.activeReplicas.markActive(slot);
    const corrupt = [...replicas.corrupt.all].filter(({ descriptor }) => this.isUndesired(descriptor));
    const queries = [
      ...slots.map((slot) => () => this.requestProof(slot)),
      ...corrupt.map((replica) => () => this.requestProofForCorrupt(replica)),
      ...replicas.closedMembers().map(
        ({ groupId, incarnation }) =>
          () =>
            this.announceLoss(groupId, incarnation),
      ),
    ];
    for (const query of queries) {
      query();
      job.progress(job.done + 1, queries.length);
      if (job.done % QUERIES_PER_STEP === 0) await job.yield();
    }
  }

  private isUndesired({ groupId, memberId }: Pick<ReplicaDescriptor, 'groupId' | 'memberId'>): boolean {
    return this.deps.desired(groupId)?.includes(memberId) === false;
  }

  private requestProof(slot: NodeSlot): void {
    const nodeId = this.chooseNodeToQuery(slot.descriptor.groupId, slot.leaderNodeId);
    if (nodeId === undefined || slot.isLeader) return;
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

  /**
   * A quiesced group does not notice that its leader is quarantined while that leader's node is up, and nothing is
   * rebuilt without a leader. A request for a proof tells the followers, so its verdict is of no interest.
   */
  private announceLoss(groupId: number, incarnation: number): void {
    const { node, forwarder } = this.deps;
    const memberId = toMemberId(node.nodeId, incarnation);
    if (this.isUndesired({ groupId, memberId })) return;
    for (const nodeId of node.members(groupId))
      if (nodeId !== node.nodeId) forwarder.requestRemovalProof(nodeId, groupId, memberId, 0, () => {});
  }

  private updateLeader(groupId: number, nodeId: number, isLeader: boolean): void {
    if (isLeader) this.leaderNodeIds.set(groupId, nodeId);
    else if (this.leaderNodeIds.get(groupId) === nodeId) this.leaderNodeIds.delete(groupId);
  }

  private chooseNodeToQuery(groupId: number, ownLeader: number): number | undefined {
    const { node, leaders } = this.deps;
    const others = node.members(groupId).filter((nodeId) => nodeId !== node.nodeId);
    const knownLeader = this.leaderNodeIds.get(groupId) ?? leaders.get(groupId)?.nodeId ?? ownLeader;
    // Query another member in every second round, because the known leader may have failed permanently.
    const shouldQueryLeader = this.round % 2 === 0 && knownLeader !== 0 && knownLeader !== node.nodeId;
    return shouldQueryLeader ? knownLeader : others[Math.floor(this.round / 2) % Math.max(1, others.length)];
  }
}
