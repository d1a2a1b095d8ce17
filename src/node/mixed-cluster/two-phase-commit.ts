/**
 * Cross-slot transactions below feature level 9, while nodes of the previous release may lead slots. They run like any
 * other (`node/txn/`), but lock their keys through the logs and use two-phase commit. This also finishes the
 * transactions that such a release has left in its stored data.
 */
import { integer, type Reply } from '../../resp/reply.js';
import { every, type Timer } from '../../runtime/env.js';
import type { SlotRequest } from '../../slot/requests/request.js';
import { SessionQueue } from '../routing/session-queue.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Participants } from '../txn/participant.js';
import type { PendingTxn } from '../txn/pending-txn.js';
import type { TxnNode } from '../txn/txn-node.js';
import { CommitResolver } from './commit-resolver.js';
import { LockedSlots } from './locked-slots.js';
import { OrphanLocks, SWEEP_INTERVAL_MS } from './orphan-locks.js';
import { isGroupOfTxnGone } from './txn-id.js';

/** The reply to a status check for a transaction that may still commit. */
const MAY_STILL_COMMIT = integer(1);

export class TwoPhaseCommit {
  /** The ids of the transactions that may still commit in the term in which this node leads their coordinator slot. */
  private readonly inProgress = new Set<string>();
  /** The latest attempt of each request that has been the first of a batch. */
  private readonly attempts = new WeakMap<PendingTxn, LockedSlots>();
  private readonly resolver: CommitResolver;
  private readonly orphans: OrphanLocks;
  private timer: Timer | undefined;

  constructor(private readonly node: TxnNode) {
    const { env, replicas } = node;
    let queue: SessionQueue | undefined;
    const session = (): SessionQueue => {
      queue ??= new SessionQueue(node.router, `${node.session}:two-phase`);
      return queue;
    };
    const isGone = (groupId: number, txnId: string): boolean =>
      isGroupOfTxnGone(node.publishedTopology(), groupId, txnId);
    const isLeader = (groupId: number): boolean => replicas.get(groupId)?.isLeader === true;
    const isInProgress = (txnId: string): boolean => this.inProgress.has(txnId);
    this.resolver = new CommitResolver(env, session, isLeader, isGone);
    this.orphans = new OrphanLocks(
      replicas,
      replicas.trackActiveReplicas(),
      this.resolver,
      session,
      isInProgress,
      isGone,
    );
  }

  start(): void {
    this.timer = every(this.node.env, SWEEP_INTERVAL_MS, () => this.orphans.sweep());
  }

  close(): void {
    this.timer?.cancel();
    this.resolver.close();
  }

  /** Starts an attempt for a batch whose requests all have the anchor of `first`. */
  begin(topology: TopologyView, first: PendingTxn): Participants {
    const { node, resolver, inProgress } = this;
    const attempt = new LockedSlots(
      { node, resolver, inProgress },
      topology,
      first,
      this.attempts.get(first),
    );
    this.attempts.set(first, attempt);
    return attempt;
  }

  /** Memory is checked before the log, so a transaction that commits in between is not missed. */
  checkTxnStatus(groupId: number, request: SlotRequest<Reply>, txnId: string, expectedTerm: number): void {
    if (this.inProgress.has(txnId)) return request.done({ kind: 'done', replies: [MAY_STILL_COMMIT] });
    const done: typeof request.done = (outcome) => request.done(outcome);
    this.node.replicas.execute(groupId, { ...request, kind: 'read', done }, expectedTerm);
  }
}
