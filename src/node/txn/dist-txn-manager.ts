/**
 * Manages the cross-slot transactions on this node: those whose keys are in several slots (shards, each with
 * its own Raft group). One of those slots is the transaction's coordinator, whose leader runs it. The manager
 * accepts, queues and runs the transactions whose coordinator slot this node leads, and it releases orphaned
 * locks, whose transaction is no longer running anywhere. The commit protocol itself is in
 * `node/txn/coordinator.ts`.
 *
 * No slot can execute a cross-slot transaction on its own, so `node/replicas/replicas.ts` passes these
 * requests here. All state that safety depends on is in the Raft logs. This node's memory only records which
 * transactions may still commit in the term in which it is the leader.
 */

import type { TableInfo } from '../../cluster/topology.js';
import { isRead, lookupCommand } from '../../commands/core/command-table.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import { integer, type Reply } from '../../resp/reply.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import { type CommitCommand, coversWholeSlot } from '../../slot/model/internal-commands.js';
import type { Interval } from '../../slot/model/position.js';
import type { PrecomputedReplies, WriteId } from '../../slot/model/receipts.js';
import { internalBatch, type RequestBody } from '../../slot/model/request-body.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { intervalOfGroup } from '../../slot/model/table-layout.js';
import { ReadOnlyFastPath } from '../../slot/read-only-fast-path.js';
import type { Outcome, SlotRequest } from '../../slot/requests/request.js';
import { ScanCursors } from '../../slot/state/scan/cursors.js';
import { invariant } from '../../util/assert.js';
import { maxOf } from '../../util/lists.js';
import type { NodeSlot } from '../node-slot.js';
import type { PubSub } from '../pubsub/pubsub.js';
import type { DistTxnDriver } from '../replicas/deps.js';
import type { Replicas } from '../replicas/replicas.js';
import { type DistTxn, declaredLocks, type LocksByGroup, mergeLocks } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';
import type { Router } from '../routing/router.js';
import { SessionQueue, sendToSlot } from '../routing/session-queue.js';
import type { CommandCosts } from '../stats/command-costs.js';
import type { TopologyView } from '../topology/topology-view.js';
import { commitReplies } from './commit-replies.js';
import { CommitResolver } from './commit-resolver.js';
import { publishNotices, TxnCoordinator, type TxnCoordinatorDeps, toRejection } from './coordinator.js';
import { DistTxnQueue, type QueuedDistTxn } from './dist-txn-queue.js';
import { OptimisticRead } from './optimistic-read.js';
import { OrphanLocks, SWEEP_INTERVAL_MS } from './orphan-locks.js';
import { RecordMemory, type RecordTotals } from './record-memory.js';
import { checkSpace } from './space-check.js';
import { formatTxnId, isGroupOfTxnGone, spansTables } from './txn-id.js';

interface DistTxnNode {
  readonly incarnation: string;
  readonly router: Router;
  readonly accessHistories: TxnCoordinatorDeps['accessHistories'];
  readonly sizeLimits: { isFull(tableId: number): boolean };
  readonly pubsub: Pick<PubSub, 'needsKeyEvents' | 'publishNotices'>;
  readonly view: { readonly costs: Pick<CommandCosts, 'instrument'> };
  topology(): TopologyView;
  publishedTopology(): TopologyView;
}

export interface DistTxnManagerDeps {
  readonly env: Env;
  readonly replicas: Replicas;
  readonly stateMachine: StateMachine<Reply>;
  readonly node: DistTxnNode;
  fatal(reason: unknown): void;
}

/** A transaction as it was received from a client's node. */
interface PendingDistTxn extends QueuedDistTxn {
  distTxn: DistTxn;
  /** The topology that was used to assign the keys in `locks` to groups. */
  readonly topology: TopologyView;
  /** Limits the wait for a turn. A transaction that has started may run for longer. */
  deadlineMs: number;
  readonly writeId: WriteId | undefined;
  complete(outcome: Outcome<Reply>): void;
}

/** The state of one coordinator slot during a term in which this node leads it. */
interface CoordinatorState {
  readonly slot: NodeSlot;
  readonly term: number;
  readonly queue: DistTxnQueue<PendingDistTxn>;
}

/** Maximum number of attempts to run a read-only transaction without locks. */
const OPTIMISTIC_ATTEMPTS_MAX = 3;
/**
 * Maximum number of transactions that this node runs or queues at a time. Further transactions are rejected.
 */
const PENDING_TXNS_MAX = 4096;
const NOT_LEADER = { kind: 'rejected', reason: 'notLeader' } as const;
const TIMED_OUT = { kind: 'rejected', reason: 'timeout' } as const;
/** The reply to a status check for a transaction that may still commit. */
const MAY_STILL_COMMIT = integer(1);

export class DistTxnManager implements DistTxnDriver {
  /**
   * The ids of the transactions that may still commit in the term in which this node leads their coordinator
   * slot.
   */
  private readonly inProgress = new Set<string>();
  /** Keyed by the group id of the coordinator slot. */
  private readonly coordinators = new Map<number, CoordinatorState>();
  /** Remembers which commands and scripts turned out to write when they were tried as reads. */
  private readonly readOnlyFastPath = new ReadOnlyFastPath();
  /** The SCAN cursors that span slots. No group has the id 0, so a SCAN outside a transaction starts over at one. */
  private readonly cursors = new ScanCursors(0);
  private readonly recordTotals: RecordTotals = { keys: 0 };
  private readonly resolver: CommitResolver;
  private readonly orphans: OrphanLocks;
  private timer: Timer | undefined;
  private lastTxnNumber = 0;
  private pendingCount = 0;

  constructor(private readonly deps: DistTxnManagerDeps) {
    const { env, replicas, node } = deps;
    let sessionQueue: SessionQueue | undefined;
    const session = (): SessionQueue => {
      sessionQueue ??= new SessionQueue(node.router, `${node.incarnation}:units`);
      return sessionQueue;
    };
    const isGone = (groupId: number, txnId: string): boolean =>
      isGroupOfTxnGone(node.publishedTopology(), groupId, txnId);
    const isLeader = (groupId: number): boolean => replicas.get(groupId)?.isLeader === true;
    this.resolver = new CommitResolver(env, session, isLeader, isGone);
    const isInProgress = (txnId: string): boolean => this.inProgress.has(txnId);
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
    this.timer = every(this.deps.env, SWEEP_INTERVAL_MS, () => {
      this.orphans.sweep();
      for (const [groupId, coordinator] of this.coordinators) {
        if (!isStillLeader(coordinator)) this.coordinators.delete(groupId);
        this.rejectExpired(coordinator);
      }
    });
  }

  close(): void {
    this.timer?.cancel();
    this.resolver.close();
  }

  /**
   * Replies with whether a transaction may still commit. Memory is checked before the log, so a transaction
   * that commits in between is not missed.
   */
  checkTxnStatus(groupId: number, request: SlotRequest<Reply>, txnId: string, expectedTerm: number): void {
    if (this.inProgress.has(txnId)) return request.done({ kind: 'done', replies: [MAY_STILL_COMMIT] });
    const done: typeof request.done = (outcome) => request.done(outcome);
    this.deps.replicas.execute(groupId, { ...request, kind: 'read', done }, expectedTerm);
  }

  begin(
    groupId: number,
    request: Pick<SlotRequest<Reply>, 'deadlineMs' | 'writeId' | 'done'>,
    distTxn: DistTxn,
    expectedTerm: number,
  ): void {
    const coordinator = this.getCoordinatorState(groupId);
    if (coordinator === undefined || (expectedTerm !== 0 && expectedTerm !== coordinator.term))
      return request.done(NOT_LEADER);
    if (this.pendingCount >= PENDING_TXNS_MAX) return request.done({ kind: 'rejected', reason: 'busy' });
    const topology = this.deps.node.topology();
    if (!knowsTables(topology, distTxn)) return request.done(NOT_LEADER);
    this.pendingCount++;
    this.deps.replicas.stats.crossSlotTxns++;
    const complete = once((outcome: Outcome<Reply>) => {
      this.pendingCount--;
      request.done(outcome);
    });
    const pending: PendingDistTxn = {
      ...{ distTxn, complete, deadlineMs: request.deadlineMs, isUnbatchable: distTxn.watched.length > 0 },
      ...{ topology, locks: this.computeLocks(topology, distTxn), writeId: request.writeId },
    };
    const fastPathNames = this.findFastPathNames(distTxn);
    if (fastPathNames === undefined) this.enqueue(coordinator, pending);
    else this.tryOptimisticRead(coordinator, pending, fastPathNames).catch(this.deps.fatal);
  }

  /**
   * Returns the names under which `readOnlyFastPath` tracks those of the transaction's commands that may or
   * may not write, such as scripts. Returns undefined if the transaction should not be tried as a read,
   * because it writes, is expected to write, or has watched keys.
   */
  private findFastPathNames({ watched, commands }: DistTxn): readonly string[] | undefined {
    if (watched.length > 0) return undefined;
    const fastPathNames: string[] = [];
    for (const { argv } of commands) {
      const spec = lookupCommand(argv);
      if (spec !== undefined && isRead(spec)) continue;
      const name = this.deps.stateMachine.fastPathKey?.(argv);
      if (name === undefined) return undefined;
      fastPathNames.push(name);
    }
    return fastPathNames.every((name) => this.readOnlyFastPath.shouldTry(name)) ? fastPathNames : undefined;
  }

  /**
   * Tries the transaction as an optimistic read without locks. Queues it for the locking path if it writes,
   * or if its keys keep changing.
   */
  private async tryOptimisticRead(
    coordinator: CoordinatorState,
    pending: PendingDistTxn,
    fastPathNames: readonly string[],
  ): Promise<void> {
    const startMs = this.deps.env.monotonicMs();
    for (let attempt = 0; attempt < OPTIMISTIC_ATTEMPTS_MAX; attempt++) {
      const coordinatorDeps = this.createCoordinatorDeps(coordinator, [pending]);
      // If the coordinator slot's clock is ahead of the cluster's time, keys in other slots would appear
      // expired too early. The locking path waits until the clock is corrected.
      if (coordinatorDeps === undefined || coordinator.slot.clock.isAhead) break;
      const outcome = await new OptimisticRead({
        ...coordinatorDeps,
        mayWrite: fastPathNames.length > 0,
      }).run();
      coordinatorDeps.memory.release();
      // A merge empties its source slot, so the commands may have missed the slot's scripts and functions.
      if (coordinator.slot.state.ownership.mergeTarget !== undefined) break;
      if (typeof outcome === 'string') this.deps.replicas.stats.crossSlotRetries++;
      if (outcome === 'changed') continue;
      if (outcome === 'writes') {
        for (const name of fastPathNames) this.readOnlyFastPath.recordWrite(name);
        break;
      }
      if ('kind' in outcome) {
        // The locking path may still succeed, because it fetches rows in several requests.
        if (outcome.reason === 'replyTooLarge') break;
        return pending.complete(toRejection(outcome.reason));
      }
      for (const name of fastPathNames) this.readOnlyFastPath.recordReadOnly(name);
      publishNotices(outcome.txns, coordinatorDeps.publish);
      return pending.complete({ kind: 'done', replies: outcome.replies });
    }
    pending.deadlineMs += this.deps.env.monotonicMs() - startMs;
    this.enqueue(coordinator, pending);
  }

  private enqueue(coordinator: CoordinatorState, pending: PendingDistTxn): void {
    const checked = checkSpace(pending, this.deps.node.sizeLimits, this.deps.replicas.diskPressure);
    if (typeof checked === 'string') return pending.complete({ kind: 'rejected', reason: checked });
    pending.distTxn = checked;
    if (coordinator.queue.add(pending) === 'waiting') this.deps.replicas.stats.lockWaits++;
  }

  private computeLocks(topology: TopologyView, distTxn: DistTxn): LocksByGroup {
    const tableOf = (tableId: number): TableInfo => topology.tableById(tableId)!;
    return declaredLocks(distTxn, this.deps.stateMachine, tableOf);
  }

  private getCoordinatorState(groupId: number): CoordinatorState | undefined {
    const slot = this.deps.replicas.get(groupId);
    if (slot?.isLeader !== true) return undefined;
    const existing = this.coordinators.get(groupId);
    if (existing !== undefined && isStillLeader(existing)) return existing;
    const { term } = slot.raft;
    const queue = new DistTxnQueue<PendingDistTxn>((txns) => this.runBatch(coordinator, txns));
    const coordinator: CoordinatorState = { slot, term, queue };
    if (existing !== undefined) this.rejectExpired(existing);
    this.coordinators.set(groupId, coordinator);
    return coordinator;
  }

  /**
   * Rejects the queued transactions whose deadline has passed, or all of them if this node no longer leads
   * the coordinator slot in that term.
   */
  private rejectExpired(coordinator: CoordinatorState): void {
    const nowMs = this.deps.env.monotonicMs();
    const isLeader = isStillLeader(coordinator);
    const shouldReject = ({ deadlineMs }: PendingDistTxn): boolean => !isLeader || deadlineMs <= nowMs;
    for (const { complete } of coordinator.queue.takeWaiting(shouldReject))
      complete(isLeader ? TIMED_OUT : NOT_LEADER);
  }

  /**
   * Runs a batch as one transaction and distributes the replies. If the batch fails as a whole, for example
   * because of its size, each transaction is retried separately.
   */
  private async runBatch(coordinator: CoordinatorState, txns: readonly PendingDistTxn[]): Promise<void> {
    const outcome = await this.runAsOneTxn(coordinator, txns);
    if (txns.length > 1 && isBatchFailure(outcome, txns)) {
      this.deps.replicas.stats.crossSlotRetries++;
      await Promise.all(txns.map((txn) => this.runBatch(coordinator, [txn])));
      return;
    }
    let at = 0;
    for (const { distTxn, complete } of txns) {
      const shouldSplitReplies = outcome.kind === 'done' && txns.length > 1;
      const to = at + distTxn.commands.length;
      complete(shouldSplitReplies ? { ...outcome, replies: outcome.replies.slice(at, to) } : outcome);
      at = to;
    }
  }

  /**
   * Runs the transactions as one. Resolves when the outcome is known, or with `unknown` if the commit takes
   * longer than the request timeout.
   *
   * Locks and write sets must use the same topology. A change to a key that was locked in one slot but
   * assigned to another would be lost.
   */
  private runAsOneTxn(
    coordinator: CoordinatorState,
    txns: readonly PendingDistTxn[],
  ): Promise<Outcome<Reply>> {
    const { env, node, fatal } = this.deps;
    const coordinatorDeps = this.createCoordinatorDeps(coordinator, txns);
    if (coordinatorDeps === undefined) return Promise.resolve(NOT_LEADER);
    const { id, sender, proposalBytesMax } = coordinatorDeps;
    if (coordinatorDeps.deadlineMs <= env.monotonicMs()) return Promise.resolve(TIMED_OUT);
    return new Promise((complete) => {
      let commitTimer: Timer | undefined;
      const txnCoordinator = new TxnCoordinator({
        ...coordinatorDeps,
        commit: (command, replies) => {
          const table = node.publishedTopology().tableById(coordinator.slot.descriptor.tableId);
          if (table?.isDropping && spansTables(id)) return Promise.resolve(TIMED_OUT);
          // A deposed leader may learn the outcome much later. The transaction stays in progress until then,
          // but its client gets `unknown` on time.
          commitTimer = env.after(node.router.settings.requestTimeoutMs, () => complete({ kind: 'unknown' }));
          return sender.commit(command, commitReplies(txns, replies, proposalBytesMax));
        },
        resolve: (others) => this.resolver.resolve(id, coordinatorDeps.coordinator, others),
      });
      this.inProgress.add(id);
      txnCoordinator.run().then((outcome) => {
        this.inProgress.delete(id);
        this.deps.replicas.stats.crossSlotRetries += txnCoordinator.retries;
        coordinatorDeps.memory.release();
        commitTimer?.cancel();
        complete(outcome);
      }, fatal);
    });
  }

  /**
   * Builds the dependencies for running these transactions as one. Returns undefined if this node does not
   * know all their tables.
   */
  private createCoordinatorDeps(
    { slot, term }: CoordinatorState,
    txns: readonly PendingDistTxn[],
  ): (Omit<TxnCoordinatorDeps, 'commit' | 'resolve'> & { readonly sender: DistTxnSender }) | undefined {
    const { env, stateMachine, node } = this.deps;
    const coordinator = slot.descriptor.groupId;
    const topology = node.topology();
    const isBatchable = txns.length === 1 || txns.every(({ distTxn }) => distTxn.watched.length === 0);
    invariant(isBatchable, 'a transaction with watched keys was batched', {
      coordinator,
      txns: txns.length,
    });
    const distTxn: DistTxn = {
      kind: 'distTxn',
      watched: txns[0]!.distTxn.watched,
      commands: txns.flatMap(({ distTxn: { commands } }) => commands),
    };
    const deadlineMs = maxOf(txns.map((txn) => txn.deadlineMs));
    if (!knowsTables(topology, distTxn)) return undefined;
    const locks = mergeLocks(
      txns.map((txn) => (txn.topology === topology ? txn.locks : this.computeLocks(topology, txn.distTxn))),
    );
    const watchedTables = distTxn.watched.flatMap(
      ({ groupId }) => topology.locate(groupId)?.table.tableId ?? [],
    );
    const tableIds = new Set([slot.descriptor.tableId, ...tablesOf(distTxn), ...watchedTables]);
    const id = formatTxnId(coordinator, `${term}.${node.incarnation}.${++this.lastTxnNumber}`, tableIds);
    const { requestTimeoutMs } = node.router.settings;
    const nextDeadlineMs = (): number => env.monotonicMs() + requestTimeoutMs;
    const sender = new DistTxnSender(
      new SessionQueue(node.router, `unit:${id}`),
      slot,
      term,
      deadlineMs,
      nextDeadlineMs,
    );
    return {
      ...{ sender, env, stateMachine: node.view.costs.instrument(stateMachine) },
      ...{ id, coordinator, topology, distTxn, locks, deadlineMs },
      memory: new RecordMemory(env.memory.transactionValues, this.recordTotals),
      proposalBytesMax: slot.settings.raft.proposalBytesMax,
      nowMs: () => slot.clock.nowMs(),
      readInternal: (name) => slot.state.internal.get(name),
      cursorsOf: ({ slots, tableId }) =>
        slots === 1 && tableId === slot.descriptor.tableId ? slot.state.order.cursors : this.cursors,
      send: (kind, groupId, body) => {
        const table = topology.locate(groupId)?.table;
        // An internal command (`'step'`) that reads a whole slot has no keys by which the slot could notice a
        // stale route. It carries the slot's expected key range instead, so that the slot rejects it after a
        // split or merge. `starts` is absent if the table has never been split.
        const isWholeSlotCommand =
          table?.starts !== undefined && body.kind === 'step' && coversWholeSlot(body.command);
        return sender.send(
          kind,
          groupId,
          body,
          isWholeSlotCommand ? intervalOfGroup(table, groupId) : undefined,
        );
      },
      accessHistories: node.accessHistories,
      keyspaceEventsEnabled: node.pubsub.needsKeyEvents,
      publish: (notices, groupId) => node.pubsub.publishNotices(notices, groupId),
    };
  }
}

function tablesOf({ commands }: DistTxn): readonly number[] {
  return commands.flatMap(({ tableId, argv }) => [tableId, keyInOtherDatabase(argv)?.tableId ?? tableId]);
}

function knowsTables(topology: TopologyView, distTxn: DistTxn): boolean {
  return tablesOf(distTxn).every((tableId) => topology.tableById(tableId) !== undefined);
}

function isStillLeader({ slot, term }: CoordinatorState): boolean {
  return slot.isLeader && !slot.isClosed && slot.raft.term === term;
}

/**
 * Returns whether the batch failed as a whole, with a rejection or a single error for all commands. Just one
 * of its transactions may have caused that.
 */
function isBatchFailure(outcome: Outcome<Reply>, txns: readonly PendingDistTxn[]): boolean {
  if (outcome.kind === 'rejected') return outcome.reason !== 'notLeader';
  const commands = txns.reduce((sum, { distTxn }) => sum + distTxn.commands.length, 0);
  return outcome.kind === 'done' && outcome.replies.length !== commands;
}

/** Sends the requests of one transaction to its slots. */
class DistTxnSender {
  constructor(
    private readonly queue: SessionQueue,
    private readonly coordinator: NodeSlot,
    private readonly term: number,
    private readonly deadlineMs: number,
    /** Returns the deadline for a request that is sent now. */
    private readonly nextDeadlineMs: () => number,
  ) {}

  async send(
    kind: 'read' | 'write',
    groupId: number,
    body: RequestBody,
    expectedRange: Interval | undefined,
  ): Promise<RouteOutcome> {
    if (groupId !== this.coordinator.descriptor.groupId)
      return sendToSlot(this.queue, groupId, kind, body, expectedRange);
    // A large transaction may already be past its deadline. Each request still gets the normal timeout, as it
    // would in any other slot.
    const outcome = await this.sendToCoordinator(
      kind,
      body,
      Math.max(this.deadlineMs, this.nextDeadlineMs()),
      expectedRange,
    );
    const { node } = this.queue.router;
    if (outcome.kind === 'rejected' && outcome.reason === 'moved')
      node.rangeReported(groupId, this.coordinator.state.range, node.topology().epoch);
    return outcome;
  }

  /** Proposes the commit, and waits for its outcome without a deadline. */
  commit(command: CommitCommand, precomputed: readonly PrecomputedReplies[]): Promise<Outcome<Reply>> {
    const request = { session: this.queue.name, kind: 'write', allowFollowerRead: false } as const;
    const [body, deadlineMs] = [internalBatch(command), Number.POSITIVE_INFINITY];
    return new Promise((done) =>
      this.coordinator.execute({ ...request, body, precomputed, deadlineMs, done }, this.term),
    );
  }

  /**
   * Sends a request to the local replica of the coordinator slot, which rejects it outside the term in which
   * the transaction began.
   */
  private sendToCoordinator(
    kind: 'read' | 'write',
    body: RequestBody,
    deadlineMs: number,
    expectedRange?: Interval,
  ): Promise<Parameters<SlotRequest<Reply>['done']>[0]> {
    const { coordinator, term } = this;
    const session = this.queue.name;
    const replies =
      kind === 'read' ? coordinator.admission.tryReadNow(session, body, term, expectedRange) : undefined;
    if (replies !== undefined) return Promise.resolve({ kind: 'done', replies });
    return new Promise((done) =>
      coordinator.execute(
        { session, kind, allowFollowerRead: false, body, expectedRange, deadlineMs, done },
        term,
      ),
    );
  }
}

function once<Value>(run: (value: Value) => void): (value: Value) => void {
  let isDone = false;
  return (value) => {
    if (isDone) return;
    isDone = true;
    run(value);
  };
}
