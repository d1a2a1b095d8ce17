/**
 * The transactions of one table on this node (docs/internals/transactions.md). They run in batches: one after another,
 * under the same grants, and with a single commit. Those that arrive while a batch is being committed form the next one,
 * so contention makes batches larger instead of queues longer.
 *
 * Until its batch commits, a transaction has had no effect, and can be rejected or run again.
 */
import { PARTS_LEVEL } from '../../cluster/features.js';
import type { Reply } from '../../resp/reply.js';
import { isLoopBudgetSpent, pause } from '../../runtime/env.js';
import { STAGE } from '../../runtime/loop-stages.js';
import { ANY_KEY, type Notice } from '../../slot/model/txn.js';
import type { BusyReason, RejectionReason } from '../../slot/requests/request.js';
import { LOG_END } from '../../slot/requests/wait-acks.js';
import { pushAll, sumOf } from '../../util/lists.js';
import type { TopologyView } from '../topology/topology-view.js';
import { BatchFull } from './batch-memory.js';
import { buildChanges } from './build-parts.js';
import { commitReplies } from './commit-replies.js';
import { Execution, type ExecutionDeps } from './execution.js';
import { Gathering } from './gathering.js';
import { NO_KEYS } from './granted-slots.js';
import type { AttemptJournal } from './journal.js';
import type { LongScripts } from './long-scripts.js';
import {
  AttemptLost,
  Blocked,
  type CommitOutcome,
  type DeclaredKeys,
  NeedsDatabases,
  type Participants,
  Postponed,
  Refused,
} from './participant.js';
import {
  collectKeys,
  isAnchorCurrent,
  knowsTables,
  noKeys,
  type PendingTxn,
  ReplyBudget,
} from './pending-txn.js';
import { Rehearsal } from './rehearsal.js';
import { numberedDatabases } from './surroundings.js';
import { formatTables, tablesOfTxn } from './txn-id.js';
import type { TxnNode } from './txn-node.js';

export interface TxnQueueDeps extends TxnNode {
  readonly longScripts: Pick<LongScripts, 'supervise'>;
  readonly needsKeyEvents: boolean;
  executionDeps(): ExecutionDeps;
  /** Starts an attempt for transactions that use these tables. */
  begin(topology: TopologyView, batch: readonly PendingTxn[], startedAtMs: number): Participants;
  /** `groupId` is any group of the table that the notices belong to. */
  publish(notices: readonly Notice[], groupId: number): void;
  fatal(error: unknown): void;
}

/** A batch takes no more requests once it has this many commands, or bytes of arguments. */
const BATCH_COMMANDS_TARGET = 2048;
const BATCH_BYTES_TARGET = 1 << 20;
/** A batch that has run for this long commits, so that its clients get their replies and other writes their turn. */
const BATCH_MS_MAX = 25;
const RETRY_MS = 10;

interface Result {
  readonly txn: PendingTxn;
  readonly replies: Reply[];
  hasWritten: boolean;
}

export class TxnQueue {
  private waiting: PendingTxn[] = [];
  private isRunning = false;
  /** Set while the batch runs a script that has passed `busy-reply-threshold`. */
  private busyReason: BusyReason | undefined;

  private readonly gathering: Gathering;

  constructor(private readonly deps: TxnQueueDeps) {
    this.gathering = new Gathering(deps.env, () => this.waiting.length);
  }

  get isIdle(): boolean {
    return !this.isRunning;
  }

  add(txn: PendingTxn): void {
    if (this.busyReason !== undefined) return reject(txn, this.busyReason);
    if (this.isRunning) this.deps.replicas.stats.lockWaits++;
    this.waiting.push(txn);
    this.gathering.onRequest();
    this.start();
  }

  /** Rejects the waiting transactions whose deadline has passed, or whose anchor has another leader. */
  rejectExpired(): void {
    const nowMs = this.deps.env.monotonicMs();
    const isLive = (txn: PendingTxn): boolean => {
      if (isAnchorCurrent(txn) && txn.deadlineMs > nowMs) return true;
      reject(txn, isAnchorCurrent(txn) ? 'timeout' : 'notLeader');
      return false;
    };
    const { waiting } = this;
    this.waiting = [];
    this.waiting = waiting.filter(isLive).concat(this.waiting);
  }

  private start(): void {
    if (this.isRunning) return;
    this.isRunning = true;
    // The requests that arrive in this iteration share a batch, whose parts are still proposed in it.
    this.deps.env.stages.defer(() => void this.runAll().catch(this.deps.fatal), STAGE.proposals);
  }

  private async runAll(): Promise<void> {
    const { env } = this.deps;
    let [startedAtMs, losses] = [0, 0];
    let contested: number | undefined;
    while (this.waiting.length > 0) {
      if (this.gathering.ended !== undefined) await this.gathering.ended;
      if (losses === 0) startedAtMs = Math.floor(env.wallMs());
      try {
        await this.runBatch(startedAtMs, contested);
        [losses, contested] = [0, undefined];
      } catch (error) {
        if (!(error instanceof AttemptLost)) throw error;
        contested = error.contested;
        if (++losses > (contested === undefined ? 1 : 3)) await pause(env, RETRY_MS);
        this.rejectExpired();
      }
    }
    this.isRunning = false;
  }

  /** Resolves when the batch has given up its grants. `contested` is a slot to wait for before any other is requested. */
  private async runBatch(startedAtMs: number, contested: number | undefined): Promise<void> {
    const deps = this.deps.executionDeps();
    const batch = new Batch(deps.topology.featureLevel < PARTS_LEVEL);
    let wanted = this.take(batch, deps);
    if (batch.txns.length === 0) return;
    const slots = this.deps.begin(deps.topology, batch.txns, startedAtMs);
    let results: Result[] = [];
    let journal: AttemptJournal | undefined;
    try {
      if (contested !== undefined && deps.topology.locate(contested))
        await slots.join(new Map([[contested, NO_KEYS]]));
      await slots.join(wanted, batch.countsKeys);
      // The wait was for the previous commit, so more requests have arrived.
      wanted = batch.hasOneAnchor ? new Map() : this.take(batch, deps);
      if (wanted.size > 0) await slots.join(wanted, batch.countsKeys);
      const execution = new Execution(
        deps,
        slots,
        Math.max(batch.txns[0]!.anchor.clock.nowMs(), slots.stampMs),
        false,
      );
      ({ journal } = execution);
      await this.execute(batch, execution, slots, results).finally(() => {
        execution.memory.release();
        this.busyReason = undefined;
      });
      this.putBack(batch.txns.splice(0));
      if (results.some(({ hasWritten }) => hasWritten)) this.commit(results, execution, slots);
      else {
        await slots.confirm();
        journal.commit();
        for (const { txn, replies } of results) txn.complete({ kind: 'done', replies });
      }
      [results, journal] = [[], undefined];
    } finally {
      journal?.rollBack();
      slots.release();
      this.retry(results.map(({ txn }) => txn).concat(batch.txns));
    }
  }

  /** Moves waiting transactions into the batch, and returns their slots and declared keys. */
  private take(batch: Batch, { topology, stateMachine }: ExecutionDeps): ReadonlyMap<number, DeclaredKeys> {
    const wanted = new Map<number, DeclaredKeys>();
    let count = 0;
    for (; count < this.waiting.length && batch.accepts(this.waiting[count]!); count++) {
      const txn = this.waiting[count]!;
      if (
        !isAnchorCurrent(txn) ||
        !knowsTables(topology, txn) ||
        !topology.locate(txn.anchor.descriptor.groupId)
      ) {
        queueMicrotask(() => reject(txn, isAnchorCurrent(txn) ? 'moved' : 'notLeader'));
        continue;
      }
      batch.add(txn);
      for (const unit of txn.units)
        batch.countsKeys = collectKeys(wanted, unit, topology, stateMachine) || batch.countsKeys;
      for (const { groups } of txn.usesAllDatabases ? numberedDatabases(topology) : []) {
        for (const { groupId } of groups) wanted.getOrInsertComputed(groupId, noKeys);
        batch.countsKeys = true;
      }
      wanted.getOrInsertComputed(txn.anchor.descriptor.groupId, noKeys);
      for (const { groupId } of txn.watched)
        if (topology.locate(groupId)) wanted.getOrInsertComputed(groupId, noKeys);
    }
    this.waiting.splice(0, count);
    return wanted;
  }

  /** Runs transactions from the front of the batch, and removes them from it. */
  private async execute(
    batch: Batch,
    execution: Execution,
    slots: Participants,
    results: Result[],
  ): Promise<void> {
    const { env, longScripts } = this.deps;
    const onLong = (reason: BusyReason | undefined): void => this.onLongScript(batch, reason);
    const endMs = env.cachedMonotonicMs() + BATCH_MS_MAX;
    const rehearsal = new Rehearsal(env, execution, batch.txns, slots.logsEffects);
    for (let txn = batch.txns[0]; txn !== undefined; txn = batch.txns[0]) {
      const result: Result = { txn, replies: [], hasWritten: false };
      let failure: unknown;
      try {
        const { groupId } = txn.anchor.descriptor;
        if (!isAnchorCurrent(txn) || txn.anchor.serving.proposals.fences.blocks(txn))
          throw new Refused('notLeader');
        if (slots.find(groupId) === undefined) await slots.require([groupId]);
        if (slots.find(groupId)?.slot === undefined && slots.logsEffects) throw new AttemptLost();
        if (txn.watched.length > 0 && !(await execution.isUntouched(txn.watched, txn)))
          throw new Refused('watchConflict');
        const budget = new ReplyBudget();
        for (const [at, unit] of txn.units.entries()) {
          if (result.replies.length > 0 && (txn.runsAlone || batch.isLong || budget.isSpent(result.replies)))
            break;
          if (isLoopBudgetSpent(env) && results.length + result.replies.length > 0) await execution.yield();
          if (rehearsal.isDue) await rehearsal.run(at);
          const isFirst = results.length + result.replies.length === 0;
          const { position } = execution.journal;
          const hasWritten = execution.run(unit, txn, result.replies);
          if (
            hasWritten instanceof Promise
              ? await longScripts.supervise({ txn, execution, slots, isFirst, onLong }, hasWritten)
              : hasWritten
          )
            result.hasWritten = true;
          else if (budget.dropsLast(result.replies, unit.length)) {
            execution.journal.rollBack(position);
            break;
          }
        }
      } catch (error) {
        if (!(error instanceof Blocked || error instanceof Refused)) throw error;
        failure = error;
      }
      const startsNextBatch =
        failure instanceof Postponed || (failure instanceof BatchFull && results.length > 0);
      if (startsNextBatch && result.replies.length === 0) return;
      batch.txns.shift();
      // The client's node sends the rest of a pipeline again.
      if (failure === undefined || result.replies.length > 0) results.push(result);
      else this.onFailure(txn, failure as Blocked | Refused, batch.isShared);
      if (env.cachedMonotonicMs() > endMs + rehearsal.spentMs) return;
    }
  }

  /** The rest of the batch returns to the queue, where it can time out. */
  private onLongScript(batch: Batch, busyReason: BusyReason | undefined): void {
    batch.isLong = true;
    this.putBack(batch.txns.splice(1));
    this.busyReason = busyReason;
    if (busyReason !== undefined) for (const txn of this.waiting.splice(0)) reject(txn, busyReason);
  }

  private onFailure(txn: PendingTxn, failure: Blocked | Refused, isShared: boolean): void {
    if (failure instanceof NeedsDatabases) {
      const databaseIds = numberedDatabases(this.deps.topology()).map(({ tableId }) => tableId);
      txn.tables = formatTables(new Set([...databaseIds, ...tablesOfTxn(txn.tables)]));
      txn.usesAllDatabases = true;
      return this.retry([txn]);
    }
    // The others may have used up what the batch can fetch.
    if (isShared && failure instanceof Refused && failure.reason === 'replyTooLarge') {
      txn.runsAlone = true;
      return this.retry([txn]);
    }
    if (failure instanceof Refused) return refuse(txn, failure.reason);
    this.deps.replicas.stats.lockWaits++;
    reject(txn, 'timeout');
  }

  private commit(results: readonly Result[], execution: Execution, slots: Participants): void {
    const { proposalBytesMax } = this.deps;
    const txns = [...execution.txns.values()];
    // The anchor's log tells the client's node whether a forwarded transaction has committed.
    const writers = Map.groupBy(
      results.filter(({ hasWritten }) => hasWritten),
      ({ txn }) => txn.anchor.descriptor.groupId,
    );
    const options = { timeMs: execution.nowMs, logsEffects: slots.logsEffects, bytesMax: proposalBytesMax };
    const changes = buildChanges(txns, writers.keys(), options);
    if (changes === undefined) {
      execution.journal.rollBack();
      return this.onOutcome(results, { kind: 'aborted', reason: 'tooLarge' });
    }
    // Messages in the log survive a failover. Those of several slots would lose their order there.
    const logsNotices = changes.size === 1 && slots.logsEffects;
    const parts = Array.from(changes, ([groupId, ofSlot]) => ({
      groupId,
      changes: logsNotices ? { ...ofSlot, notices: txns.flatMap(({ notices }) => notices) } : ofSlot,
      receipts: commitReplies(writers.get(groupId) ?? [], proposalBytesMax),
    }));
    const publish = (): void => {
      // The first client that needs events may have read the old values since the batch ran.
      const lacksEvents = !execution.hasKeyEvents && this.deps.needsKeyEvents;
      for (const { table, notices } of txns) {
        const { groupId } = table.groups[0]!;
        if (!logsNotices && notices.length > 0) this.deps.publish(notices, groupId);
        if (lacksEvents) this.deps.publish([ANY_KEY], groupId);
      }
    };
    const unitCount = sumOf(results, ({ txn }) => txn.units.length);
    const onCommitEnded = this.gathering.onCommitStarted(parts.length, unitCount);
    const onOutcome = (outcome: CommitOutcome): void => {
      onCommitEnded(outcome.kind === 'committed' ? results.length : 0);
      if (outcome.kind === 'aborted') execution.journal.rollBack();
      else execution.journal.commit();
      this.onOutcome(results, outcome, slots.logsEffects ? [...changes.keys()] : undefined);
      if (outcome.kind === 'aborted') return;
      if (outcome.kind === 'unknown') return void outcome.lateCommit?.then(publish);
      if (parts.length > 1) this.deps.replicas.stats.crossSlotTxns += results.length;
      publish();
    };
    const { txn: first } = results[0]!;
    slots
      .commit(parts, first.trackingNodeId === undefined ? undefined : first)
      .then(onOutcome)
      .catch(this.deps.fatal);
  }

  /** `groupIds` are the slots with parts. A transaction survives only if all of them do, so WAIT covers them all. */
  private onOutcome(results: readonly Result[], outcome: CommitOutcome, groupIds?: readonly number[]): void {
    if (outcome.kind === 'aborted')
      return this.onAborted(
        results.map(({ txn }) => txn),
        outcome.reason,
      );
    if (outcome.kind === 'unknown') {
      for (const { txn, hasWritten } of results)
        if (hasWritten) txn.complete(outcome);
        else reject(txn, 'timeout');
      return;
    }
    const { positions } = outcome;
    const parts = groupIds?.map((groupId) => ({ groupId, at: positions.get(groupId) ?? LOG_END }));
    for (const { txn, replies, hasWritten } of results) {
      const logPosition = positions.get(txn.anchor.descriptor.groupId) ?? (parts && LOG_END);
      txn.complete(
        hasWritten && logPosition ? { kind: 'done', replies, logPosition, parts } : { kind: 'done', replies },
      );
    }
  }

  private onAborted(txns: readonly PendingTxn[], reason: RejectionReason): void {
    const isOfBatch = reason === 'tooLarge' || reason === 'diskFull';
    const [first] = txns;
    if (isOfBatch && txns.length === 1 && (first!.runsAlone || first!.units.length === 1))
      return reject(first!, reason);
    for (const txn of txns) txn.runsAlone ||= isOfBatch;
    const retry = (): void => {
      this.retry(txns);
      this.rejectExpired();
    };
    if (isOfBatch) retry();
    else this.deps.env.after(RETRY_MS, retry);
  }

  private retry(txns: readonly PendingTxn[]): void {
    this.deps.replicas.stats.crossSlotRetries += txns.length;
    this.putBack(txns);
  }

  private putBack(txns: readonly PendingTxn[]): void {
    if (txns.length === 0) return;
    const { waiting } = this;
    this.waiting = [...txns];
    pushAll(this.waiting, waiting);
    this.start();
  }
}

class Batch {
  readonly txns: PendingTxn[] = [];
  /** True if a command such as DBSIZE concerns a whole table. */
  countsKeys = false;
  /** True once a script has run for long. The batch then ends with it. */
  isLong = false;
  /** True once it has had more than one request. */
  isShared = false;
  private commands = 0;
  private bytes = 0;

  /** Two-phase commit has a single coordinator, and can wait only for the keys that it locks first (`node/mixed-cluster/`). */
  constructor(readonly hasOneAnchor: boolean) {}

  accepts(txn: PendingTxn): boolean {
    const [first] = this.txns;
    if (first === undefined) return true;
    if (this.hasOneAnchor && txn.anchor !== first.anchor) return false;
    // A client with NOLOOP must hear of all changes but its own.
    if ((first.trackingNodeId ?? txn.trackingNodeId) !== undefined && first.session !== txn.session)
      return false;
    const isFull = this.commands >= BATCH_COMMANDS_TARGET || this.bytes >= BATCH_BYTES_TARGET;
    // The id of an attempt names its tables.
    return !isFull && !first.runsAlone && !txn.runsAlone && first.tables === txn.tables;
  }

  add(txn: PendingTxn): void {
    this.isShared = this.txns.push(txn) > 1;
    for (const unit of txn.units) {
      this.commands += unit.length;
      for (const { argv } of unit) for (const { length } of argv) this.bytes += length;
    }
  }
}

function reject(txn: PendingTxn, reason: RejectionReason): void {
  txn.complete({ kind: 'rejected', reason });
}

/** A single error reply stands for all commands of the first unit. */
export function refuse(txn: PendingTxn, reason: Refused['reason']): void {
  if (typeof reason === 'string') reject(txn, reason);
  else txn.complete({ kind: 'done', replies: [reason] });
}
