/**
 * The two-phase commit coordinator for one cross-slot transaction (docs/internals/transactions.md): a
 * command, script or MULTI block whose keys are in several slots. A slot is a shard with its own Raft group.
 * The coordinator runs on the leader of the coordinator slot, which is the slot that has most of the
 * transaction's keys.
 *
 * Two-phase commit has a prepare phase and a commit phase. The commands run between the two:
 *
 * 1. Prepare: lock the keys in every participating slot, and read their values (`node/txn/lock-set.ts`).
 * 2. Execute: run the commands in memory, which produces a write set (the encoded changes) for each slot
 *    (`node/txn/command-executor.ts`).
 * 3. Commit: append one entry that contains all write sets to the coordinator slot's log.
 *    `node/txn/commit-resolver.ts` then delivers the write sets to the other slots.
 *
 * Until the commit is proposed, the transaction has had no effect, and any failure is reported as a
 * rejection. After that, only the coordinator slot's log determines whether the transaction committed.
 */

import { error, type Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import { OutOfMemory } from '../../runtime/memory/account.js';
import type {
  CommitCommand,
  InternalCommand,
  ParticipantWriteSet,
} from '../../slot/model/internal-commands.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import { internalBatch, type RequestBody } from '../../slot/model/request-body.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import type { Notice } from '../../slot/model/txn.js';
import type { Outcome } from '../../slot/requests/request.js';
import { firstWatchedExpiryMs } from '../../slot/requests/watch-check.js';
import { invariant } from '../../util/assert.js';
import {
  type DistTxn,
  type GroupKey,
  type LocksByGroup,
  locksForKeys,
  mergeLocks,
} from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';
import type { TopologyView } from '../topology/topology-view.js';
import { CommandExecutor, type CommandExecutorDeps, type ExecutionResult } from './command-executor.js';
import {
  DistTxnTables,
  type DistTxnTablesDeps,
  ReadLimitExceeded,
  type TableTxns,
} from './dist-txn-tables.js';
import { type Failure, LockSet } from './lock-set.js';
import { MemoryContended, type RecordMemory } from './record-memory.js';
import { LocksRequired, RowsUnavailable } from './remote-rows-engine.js';
import { SlotsChanged, WholeSlotReader } from './whole-slot-reader.js';

export interface TxnCoordinatorDeps {
  readonly env: Env;
  readonly stateMachine: StateMachine<Reply>;
  readonly accessHistories: CommandExecutorDeps['accessHistories'];
  readonly id: string;
  /** The group id of the coordinator slot. */
  readonly coordinator: number;
  /** The topology at the start of the transaction. */
  readonly topology: TopologyView;
  readonly distTxn: DistTxn;
  /** The locks for the keys that the transaction has declared. */
  readonly locks: LocksByGroup;
  /** The deadline, on the monotonic clock. */
  readonly deadlineMs: number;
  /** The caller releases it. */
  readonly memory: RecordMemory;
  readonly proposalBytesMax: number;
  /** Returns the current time on the coordinator slot's clock, which the commands use for key expiry. */
  nowMs(): number;
  /** Reads an internal record of the coordinator slot, such as a script. */
  readInternal(name: string): Buffer | undefined;
  readonly cursorsOf: DistTxnTablesDeps['cursorsOf'];
  /**
   * Sends a request to a group. Requests to the same group stay in order. The coordinator slot accepts them
   * only in the term in which the transaction began.
   */
  send(kind: 'read' | 'write', groupId: number, body: RequestBody): Promise<RouteOutcome>;
  /**
   * Proposes the commit in the coordinator slot, and waits for its outcome without a deadline. `replies` are
   * those of the transaction's commands.
   */
  commit(command: CommitCommand, replies: readonly Reply[]): Promise<Outcome<Reply>>;
  /** Whether keyspace events must be recorded. */
  readonly keyspaceEventsEnabled: boolean;
  /**
   * Publishes the transaction's Pub/Sub messages and keyspace events after it has succeeded. `groupId` is any
   * group of the table that they belong to.
   */
  publish(notices: readonly Notice[], groupId: number): void;
  /** Passes the write sets of the other slots to the commit resolver, after the transaction has committed. */
  resolve(participants: readonly ParticipantWriteSet[]): void;
}

/**
 * A transaction that turns out to need more keys locks them and runs again. Each attempt locks more keys, so
 * this terminates. After this many attempts, the transaction's deadline also applies.
 */
const ATTEMPTS_BEFORE_DEADLINE = 8;
/**
 * A command such as KEYS or DBSIZE reads whole slots without locking them, so concurrent writes can
 * invalidate its attempt. After this many attempts, the transaction asks those slots to delay other writes
 * briefly. Two attempts may be needed even without contention: one to find the keys to lock, and one with
 * those locks.
 */
const ATTEMPTS_BEFORE_WRITE_HOLD = 2;
/** The delay must last until the validation, which may be several round trips away, so it doubles with each attempt. */
const WRITE_HOLD_MS = { first: 100, max: 400 };
/** Delay before an attempt is repeated because a slot has changed. */
const RETRY_DELAY_MS = 5;
const MEMORY_RETRY_DELAY_MS = 100;
const ATTEMPTS_PER_RELEASE = 6;
const KEYS_KEEP_CHANGING = error('TRYAGAIN the keys accessed by the command keep changing');
const READ_LIMIT_EXCEEDED = error('ERR cross-slot transaction exceeds the 64 MiB read limit');

/** Runs two-phase commit for one cross-slot transaction. Each instance is used once, by calling `run`. */
export class TxnCoordinator {
  /** How many times the commands have run again. */
  retries = 0;
  private readonly locks: LockSet;
  private readonly tables: DistTxnTables;
  /**
   * The locks known to be needed so far. They always include the coordinator slot, even with no keys, because
   * a commit requires the transaction to hold a lock there.
   */
  private requiredLocks: LocksByGroup;
  /** Tracks the whole-slot reads of the latest attempt. */
  private wholeSlotReader: WholeSlotReader | undefined;
  /** For how long this attempt asks the slots that it reads in full to delay other writes. */
  private holdWritesMs = 0;
  /** The groups that have been asked to delay other writes. */
  private readonly holdingGroups = new Set<number>();
  /**
   * Set when a read was rejected because its slot was split or merged. The transaction must then start over
   * with a newer topology.
   */
  private staleRouteFailure: Failure | undefined;
  /**
   * The time and the random seed stay the same for all attempts under one set of locks. Otherwise each
   * attempt could need different keys.
   */
  private timeAndSeed: { readonly nowMs: number; readonly seed: number } | undefined;
  /** Whether the records are fetched after the locks instead of with them. */
  private fetchesInBatches = false;

  constructor(private readonly deps: TxnCoordinatorDeps) {
    this.requiredLocks = mergeLocks([new Map([[deps.coordinator, new Map()]]), deps.locks]);
    this.tables = new DistTxnTables(deps.id, deps.topology, {
      cursorsOf: deps.cursorsOf,
      isLocked: (groupId, name) => this.locks.lockMode(groupId, name) !== undefined,
      readRows: (groupId, txnId, rows) => this.read(groupId, { kind: 'readRows', txnId, rows }),
    });
    this.locks = new LockSet(deps.id, {
      watched: deps.distTxn.watched,
      omitsRecords: () => this.fetchesInBatches,
      write: (groupId, body) => deps.send('write', groupId, body),
      onRecord: (groupId, key, row) => this.tables.cacheRecord(groupId, key, row),
    });
  }

  async run(): Promise<Outcome<Reply>> {
    let failure = await this.lockAll();
    for (let attempt = 1; failure === undefined; attempt++) {
      this.retries = attempt - 1;
      this.holdWritesMs = writeHoldMs(attempt);
      const result = await this.executeCommands().catch(outcomeOfFailure);
      if (this.staleRouteFailure !== undefined) return this.releaseAndReturn(this.staleRouteFailure);
      if (result instanceof MemoryContended) {
        failure = await this.waitForMemory(attempt);
        continue;
      }
      if (result !== undefined && 'kind' in result) return this.releaseAndReturn(result);
      const additionalLocks = this.findMissingLocks(result);
      const hasAllLocks = result !== undefined && additionalLocks.size === 0;
      // The check may send a lock request, and all of those must precede the validation.
      if (hasAllLocks) failure = await this.checkWatchedExpiry();
      if (failure !== undefined) break;
      if (hasAllLocks && (await this.wholeSlotReader?.validate()) !== false) return this.commit(result);
      if (attempt > ATTEMPTS_BEFORE_DEADLINE && this.deps.env.monotonicMs() > this.deps.deadlineMs)
        return this.releaseAndReturn(singleReply(KEYS_KEEP_CHANGING));
      if (additionalLocks.size === 0) {
        failure = await this.backOff(attempt);
        continue;
      }
      this.requiredLocks = mergeLocks([this.requiredLocks, additionalLocks]);
      if (!(await this.locks.tryAcquireMore(additionalLocks))) failure = await this.lockAll();
    }
    return this.releaseAndReturn(failure);
  }

  /**
   * Waits before a whole-slot read is repeated. Such a read fails while another transaction holds a lock in the
   * slot, and that transaction may in turn be waiting for this one, so the locks are released from time to time.
   */
  private async backOff(attempt: number): Promise<Failure | undefined> {
    const { env } = this.deps;
    if (attempt % ATTEMPTS_PER_RELEASE !== 0) return void (await pause(env, RETRY_DELAY_MS));
    this.releaseAll();
    await pause(env, RETRY_DELAY_MS * (1 + env.random.below(attempt)));
    return this.lockAll();
  }

  private async waitForMemory(attempt: number): Promise<Failure | undefined> {
    const { env, deadlineMs } = this.deps;
    if (env.monotonicMs() > deadlineMs) return TIMED_OUT;
    this.releaseAll();
    this.tables.clearCache();
    await pause(env, MEMORY_RETRY_DELAY_MS * (1 + env.random.below(2 * attempt)));
    return this.lockAll();
  }

  private lockAll(): Promise<Failure | undefined> {
    this.tables.clearCache();
    const fitsAtOnce = this.deps.memory.acquire(this.requiredLocks);
    this.fetchesInBatches = !fitsAtOnce;
    this.timeAndSeed = undefined;
    return this.locks.acquireAll(this.requiredLocks);
  }

  /**
   * The slots checked the watched keys when they locked them, but a locked key can still expire. That must not
   * precede any read of the transaction. A record that was fetched after its lock is subject to its own slot's clock too.
   */
  private async checkWatchedExpiry(): Promise<Failure | undefined> {
    const { deps } = this;
    const expiryMs = firstWatchedExpiryMs(deps.distTxn.watched);
    if (expiryMs === Number.POSITIVE_INFINITY) return undefined;
    if (deps.nowMs() >= expiryMs) return { kind: 'rejected', reason: 'watchConflict' };
    return this.fetchesInBatches ? this.locks.recheckExpiringWatches() : undefined;
  }

  /** A slot that is flushed takes part in the commit even if it has no keys, so it needs an empty lock. */
  private findMissingLocks(result: ExecutionResult | undefined): LocksByGroup {
    const flushed = result?.txns.flushedGroups.filter((groupId) => !this.requiredLocks.has(groupId)) ?? [];
    const emptyLocks: LocksByGroup = new Map(flushed.map((groupId) => [groupId, new Map()]));
    return mergeLocks([emptyLocks, locksForKeys(this.findUnlockedKeys(result), 'exclusive')]);
  }

  /**
   * Returns the keys that the attempt read without a lock, or modified without an exclusive lock. If there
   * are any, the attempt's result is discarded.
   */
  private findUnlockedKeys(result: ExecutionResult | undefined): readonly GroupKey[] {
    const changed = result?.txns.changedKeys ?? [];
    return [...this.tables.takeUnlocked(), ...changed.filter((key) => !this.hasExclusiveLock(key))];
  }

  private hasExclusiveLock({ groupId, key }: GroupKey): boolean {
    return this.locks.lockMode(groupId, toKeyName(key)) === 'exclusive';
  }

  private async executeCommands(): Promise<ExecutionResult | Outcome<Reply>> {
    const { deps, tables } = this;
    const { env, stateMachine, coordinator, keyspaceEventsEnabled, readInternal, distTxn } = deps;
    if (this.fetchesInBatches) await tables.fetchInBatches(this.requiredLocks, deps.memory);
    this.timeAndSeed ??= { nowMs: deps.nowMs(), seed: env.random.u32() };
    this.wholeSlotReader = new WholeSlotReader(
      deps.id,
      (groupId, command) => this.read(groupId, command),
      this.holdWritesMs,
    );
    const executor = new CommandExecutor(tables, this.wholeSlotReader, {
      env,
      stateMachine,
      coordinator,
      keyspaceEventsEnabled,
      readInternal,
      featureLevel: deps.topology.featureLevel,
      accessHistories: deps.accessHistories,
      ...this.timeAndSeed,
    });
    const result = await executor.run(distTxn.commands, this.requiredLocks);
    return 'txns' in result ? result : singleReply(result);
  }

  private async commit({ replies, txns }: ExecutionResult): Promise<Outcome<Reply>> {
    const { coordinator, id } = this.deps;
    const done = { kind: 'done', replies } as const;
    this.endWriteHolds();
    const writeSets = txns.writeSets(this.deps.proposalBytesMax);
    if (writeSets === undefined) return this.releaseAndReturn({ kind: 'rejected', reason: 'tooLarge' });
    if (writeSets.size === 0 && !hasMessages(txns)) return this.finishReadOnly(done, txns);
    const { groups } = this.locks;
    invariant(
      groups.includes(coordinator),
      'a transaction is committing without a lock in its coordinator slot',
      { id, coordinator, groups },
    );
    const lost = [...writeSets.keys()].filter((groupId) => !groups.includes(groupId));
    // Write sets go only to locked slots, so a change in any other slot would be lost while the rest of the
    // transaction commits.
    invariant(lost.length === 0, 'a transaction modified keys in slots that it has not locked', { id, lost });
    const writeSetOf = (groupId: number): Buffer => writeSets.get(groupId) ?? EMPTY_WRITE_SET;
    const participants = groups
      .filter((groupId) => groupId !== coordinator)
      .map((groupId) => ({ groupId, writeSet: writeSetOf(groupId) }));
    const command: CommitCommand = {
      kind: 'commit',
      txnId: id,
      writeSet: writeSetOf(coordinator),
      participants,
    };
    const outcome = await this.deps.commit(command, replies);
    if (outcome.kind === 'rejected') return this.releaseAndReturn(outcome);
    // Keep the locks. The coordinator slot's next leader will either resolve the transaction or release them.
    if (outcome.kind === 'unknown') return outcome;
    const [reply] = outcome.replies;
    if (reply?.kind === 'error') return this.releaseAndReturn(singleReply(reply));
    publishNotices(txns, this.deps.publish);
    this.deps.resolve(participants);
    return { ...done, ...(outcome.logPosition && { logPosition: outcome.logPosition }) };
  }

  /**
   * Completes a transaction that modified nothing, and so needs no commit entry. Its reads are consistent
   * only if it has held its locks throughout, and a slot releases a lock on its own if the coordinator
   * appears to be gone. The `confirm` request rules that out by checking that this node still leads the
   * coordinator slot in the transaction's term.
   */
  private async finishReadOnly(done: Outcome<Reply>, txns: TableTxns): Promise<Outcome<Reply>> {
    const { send, coordinator, id: txnId } = this.deps;
    const confirmation = await send('read', coordinator, internalBatch({ kind: 'confirm', txnId }));
    if (confirmation.kind !== 'done') return this.releaseAndReturn(confirmation);
    const [reply] = confirmation.replies;
    if (reply?.kind === 'error') return this.releaseAndReturn(singleReply(reply));
    publishNotices(txns, this.deps.publish);
    return this.releaseAndReturn(done);
  }

  /** Releases the locks of a transaction that commits nothing, and returns its outcome. */
  private releaseAndReturn(outcome: Outcome<Reply> | Failure): Outcome<Reply> {
    this.releaseAll();
    if (outcome.kind !== 'rejected') return outcome.kind === 'unknown' ? TIMED_OUT : outcome;
    return toRejection(outcome.reason);
  }

  private releaseAll(): void {
    this.endWriteHolds();
    this.locks.releaseAll();
  }

  /** Releasing a lock ends the hold in its slot, so only the slots without a lock need a message. */
  private endWriteHolds(): void {
    const { send, id: txnId } = this.deps;
    const command: InternalCommand = { kind: 'listKeys', txnId, from: 0, count: 0, holdWritesMs: 0 };
    for (const groupId of this.holdingGroups)
      if (!this.locks.groups.includes(groupId)) void send('read', groupId, internalBatch(command));
    this.holdingGroups.clear();
  }

  private async read(groupId: number, command: InternalCommand): Promise<Reply> {
    if (command.kind === 'listKeys' && command.holdWritesMs > 0) this.holdingGroups.add(groupId);
    const outcome = await this.deps.send('read', groupId, internalBatch(command));
    if (outcome.kind === 'rejected' && outcome.reason === 'moved') this.staleRouteFailure = outcome;
    return outcome.kind === 'done' ? outcome.replies[0]! : error('');
  }
}

/**
 * Also used for a lock or read with an unknown outcome, because a transaction that was not committed
 * definitely had no effect.
 */
const TIMED_OUT = { kind: 'rejected', reason: 'timeout' } as const;
const EMPTY_WRITE_SET = Buffer.alloc(0);

/** Returns undefined if the commands must run again, because keys must be locked first or a slot has changed. */
function outcomeOfFailure(failure: unknown): Outcome<Reply> | MemoryContended | undefined {
  if (failure instanceof MemoryContended) return failure;
  if (failure instanceof LocksRequired || failure instanceof SlotsChanged) return undefined;
  if (failure instanceof ReadLimitExceeded) return singleReply(READ_LIMIT_EXCEEDED);
  if (failure instanceof OutOfMemory) return singleReply(error(failure.message));
  if (failure instanceof RowsUnavailable) return TIMED_OUT;
  throw failure;
}

function writeHoldMs(attempt: number): number {
  const earlierHolds = attempt - ATTEMPTS_BEFORE_WRITE_HOLD - 1;
  return earlierHolds < 0 ? 0 : Math.min(WRITE_HOLD_MS.max, WRITE_HOLD_MS.first * 2 ** earlierHolds);
}

/** Returns the transaction's outcome when one of its slots has rejected a request. */
export function toRejection(reason: Extract<RouteOutcome, { kind: 'rejected' }>['reason']): Outcome<Reply> {
  return { kind: 'rejected', reason: reason === 'noLeader' ? 'timeout' : reason };
}

/**
 * Returns whether the transaction publishes Pub/Sub messages. It must then be committed even if it changes no
 * key, because a transaction without a log entry may be run again after a failover.
 */
export function hasMessages({ notices }: TableTxns): boolean {
  return notices.some((table) => table.notices.some((notice) => !('event' in notice)));
}

/** Publishes the transaction's Pub/Sub messages and keyspace events, table by table. */
export function publishNotices({ notices }: TableTxns, publish: TxnCoordinatorDeps['publish']): void {
  for (const { table, notices: tableNotices } of notices)
    if (tableNotices.length > 0) publish(tableNotices, table.groups[0]!.groupId);
}

/** Returns an outcome that has a single reply instead of one reply per command. */
function singleReply(reply: Reply): Outcome<Reply> {
  return { kind: 'done', replies: [reply] };
}
