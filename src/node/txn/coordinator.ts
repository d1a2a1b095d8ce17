/**
 * One unit over several slots, driven by the leader of its home (docs/units.md): lock, run, commit.
 *
 * Until its commit is proposed nothing has happened, and whatever goes wrong is a refusal. The commit is one entry in the log of the
 * home: from then on only that log knows whether the unit was done. commit-resolver.ts delivers the effects to the other slots.
 */

import { READ_VALIDATION_LEVEL } from '../../cluster/features.js';
import { error, type Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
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
import { CommandExecutor, type ExecutionResult } from './command-executor.js';
import { DistTxnTables, ReadLimitExceeded, type TableTxns } from './dist-txn-tables.js';
import { type Failure, LockSet } from './lock-set.js';
import { LocksRequired, RowsUnavailable } from './remote-rows-engine.js';
import { SlotsChanged, WholeSlotReader } from './whole-slot-reader.js';

export interface TxnCoordinatorDeps {
  readonly env: Env;
  readonly stateMachine: StateMachine<Reply>;
  readonly id: string;
  readonly coordinator: number;
  /** The topology at the start of the unit. */
  readonly topology: TopologyView;
  readonly distTxn: DistTxn;
  /** The keys that it has declared. */
  readonly locks: LocksByGroup;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  /** Slot time of the home. */
  nowMs(): number;
  /** Reads an internal record of the home slot, such as a script. */
  readInternal(name: string): Buffer | undefined;
  /** Sends a request to a group; requests to one group keep their order. The home accepts them only in the term in which the unit began. */
  send(kind: 'read' | 'write', groupId: number, body: RequestBody): Promise<RouteOutcome>;
  /** Writes the commit to the home, and waits without a deadline for its outcome. */
  commit(command: CommitCommand): Promise<Outcome<Reply>>;
  /** Whether keyspace events must be recorded. */
  readonly keyspaceEventsEnabled: boolean;
  /** Publishes the unit's messages and keyspace events once it is done. `groupId`: any group of the table that they concern. */
  publish(notices: readonly Notice[], groupId: number): void;
  /** Hands the committed unit's effects on other slots to the finisher. */
  resolve(participants: readonly ParticipantWriteSet[]): void;
}

/**
 * A unit that finds it needs more keys locks them and runs again; each run locks more, so this ends. After this many runs the unit's deadline
 * applies as well.
 */
const ATTEMPTS_BEFORE_DEADLINE = 8;
/** Runs of a unit that reads whole slots before it makes other writes wait: one to find the keys to lock, and one with those locks. */
const ATTEMPTS_BEFORE_WRITE_HOLD = 2;
/** Pause before a run is repeated because slots have changed. */
const RETRY_DELAY_MS = 5;
const KEYS_KEEP_CHANGING = error('TRYAGAIN the keys that the command needs keep changing');
const READ_LIMIT_EXCEEDED = error('ERR cross-slot transaction exceeds the 64 MiB read limit');

export class TxnCoordinator {
  private readonly locks: LockSet;
  private readonly tables: DistTxnTables;
  /** The locks known to be needed so far. The home is always among them, even without keys: a commit requires the unit's lock there. */
  private requiredLocks: LocksByGroup;
  /** What the newest run has read of whole slots. */
  private wholeSlotReader: WholeSlotReader | undefined;
  private holdsWrites = false;
  /** Set when a read was refused because its slot was split or merged: the unit must start over with a newer topology. */
  private staleRouteFailure: Failure | undefined;
  /** Time and seed stay the same for all runs under one set of locks; otherwise each run could need other keys. */
  private timeAndSeed: { readonly nowMs: number; readonly seed: number } | undefined;

  constructor(private readonly deps: TxnCoordinatorDeps) {
    this.requiredLocks = mergeLocks([new Map([[deps.coordinator, new Map()]]), deps.locks]);
    this.tables = new DistTxnTables(deps.id, deps.topology, {
      isLocked: (groupId, name) => this.locks.lockMode(groupId, name) !== undefined,
      readRows: (groupId, txnId, rows) => this.read(groupId, { kind: 'readRows', txnId, rows }),
    });
    this.locks = new LockSet(deps.id, {
      watched: deps.distTxn.watched,
      write: (groupId, body) => deps.send('write', groupId, body),
      onRecord: (groupId, key, row) => this.tables.cacheRecord(groupId, key, row),
    });
  }

  async run(): Promise<Outcome<Reply>> {
    let failure = await this.lockAll();
    for (let attempt = 1; failure === undefined; attempt++) {
      this.holdsWrites = attempt > ATTEMPTS_BEFORE_WRITE_HOLD;
      const result = await this.executeCommands();
      if (this.staleRouteFailure !== undefined) return this.releaseAndReturn(this.staleRouteFailure);
      if (result !== undefined && 'kind' in result) return this.releaseAndReturn(result);
      const unlockedKeys = this.findUnlockedKeys(result);
      const hasAllLocks = result !== undefined && unlockedKeys.length === 0;
      if (hasAllLocks && (await this.wholeSlotReader?.validate()) !== false) return this.commit(result);
      if (attempt > ATTEMPTS_BEFORE_DEADLINE && this.deps.env.monotonicMs() > this.deps.deadlineMs)
        return this.releaseAndReturn(singleReply(KEYS_KEEP_CHANGING));
      if (unlockedKeys.length === 0) {
        await pause(this.deps.env, RETRY_DELAY_MS);
        continue;
      }
      const additionalLocks = locksForKeys(unlockedKeys, 'exclusive');
      this.requiredLocks = mergeLocks([this.requiredLocks, additionalLocks]);
      if (!(await this.locks.tryAcquireMore(additionalLocks))) failure = await this.lockAll();
    }
    return this.releaseAndReturn(failure);
  }

  private lockAll(): Promise<Failure | undefined> {
    this.tables.clearCache();
    this.timeAndSeed = undefined;
    return this.locks.acquireAll(this.requiredLocks);
  }

  /** Keys that the run read without a lock, or changed without an exclusive one. If there are any, its result is discarded. */
  private findUnlockedKeys(result: ExecutionResult | undefined): readonly GroupKey[] {
    const changed = result?.txns.changedKeys ?? [];
    return [...this.tables.takeUnlocked(), ...changed.filter((key) => !this.hasExclusiveLock(key))];
  }

  private hasExclusiveLock({ groupId, key }: GroupKey): boolean {
    return this.locks.lockMode(groupId, toKeyName(key)) === 'exclusive';
  }

  /** Runs the commands once. undefined: they must run again, because keys must be locked first or a slot has changed. */
  private async executeCommands(): Promise<ExecutionResult | Outcome<Reply> | undefined> {
    const { deps, tables } = this;
    const { env, stateMachine, coordinator, keyspaceEventsEnabled, readInternal, distTxn } = deps;
    this.timeAndSeed ??= { nowMs: deps.nowMs(), seed: env.random.u32() };
    this.wholeSlotReader = createWholeSlotReader(
      deps.id,
      deps,
      (groupId, command) => this.read(groupId, command),
      this.holdsWrites,
    );
    const executor = new CommandExecutor(tables, this.wholeSlotReader, {
      env,
      stateMachine,
      coordinator,
      keyspaceEventsEnabled,
      readInternal,
      featureLevel: deps.topology.featureLevel,
      ...this.timeAndSeed,
    });
    try {
      const result = await executor.run(distTxn.commands, this.requiredLocks);
      return 'txns' in result ? result : singleReply(result);
    } catch (error) {
      if (error instanceof LocksRequired || error instanceof SlotsChanged) return undefined;
      if (error instanceof ReadLimitExceeded) return singleReply(READ_LIMIT_EXCEEDED);
      if (error instanceof RowsUnavailable) return TIMED_OUT;
      throw error;
    }
  }

  private async commit({ replies, txns }: ExecutionResult): Promise<Outcome<Reply>> {
    const { coordinator, id } = this.deps;
    const done = { kind: 'done', replies } as const;
    const writeSets = txns.writeSets();
    if (writeSets.size === 0) return this.finishReadOnly(done, txns);
    const { groups } = this.locks;
    invariant(
      groups.includes(coordinator),
      'a transaction is committing without a lock in its coordinator slot',
      { id, home: coordinator, groups },
    );
    const lost = [...writeSets.keys()].filter((groupId) => !groups.includes(groupId));
    // Effects go only to locked slots, so a change in any other would be lost while the rest commits.
    invariant(lost.length === 0, 'a transaction modified keys in slots that it has not locked', { id, lost });
    const writeSetOf = (groupId: number): Buffer => writeSets.get(groupId) ?? EMPTY_WRITE_SET;
    const participants = groups
      .filter((groupId) => groupId !== coordinator)
      .map((groupId) => ({ groupId, writeSet: writeSetOf(groupId) }));
    const outcome = await this.deps.commit({
      kind: 'commit',
      txnId: id,
      writeSet: writeSetOf(coordinator),
      participants,
    });
    if (outcome.kind === 'refused') return this.releaseAndReturn(outcome);
    // Keep the locks: the home's next leader finishes the unit or releases them.
    if (outcome.kind === 'unknown') return outcome;
    const [reply] = outcome.replies;
    if (reply?.kind === 'error') return this.releaseAndReturn(singleReply(reply));
    publishNotices(txns, this.deps.publish);
    this.deps.resolve(participants);
    return { ...done, ...(outcome.logPosition && { logPosition: outcome.logPosition }) };
  }

  /**
   * Ends a unit that changed nothing. Its reads are consistent only if none of its locks was released as an orphan, which holds while this node
   * still leads the home in the unit's term.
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

  /** Releases the locks of a unit that commits nothing, and returns its outcome. */
  private releaseAndReturn(outcome: Outcome<Reply> | Failure): Outcome<Reply> {
    this.locks.releaseAll();
    if (outcome.kind !== 'refused') return outcome.kind === 'unknown' ? TIMED_OUT : outcome;
    return toRejection(outcome.reason);
  }

  private async read(groupId: number, command: InternalCommand): Promise<Reply> {
    const outcome = await this.deps.send('read', groupId, internalBatch(command));
    if (outcome.kind === 'refused' && outcome.reason === 'moved') this.staleRouteFailure = outcome;
    return outcome.kind === 'done' ? outcome.replies[0]! : error('');
  }
}

/** Also stands for a lock or read of unknown outcome: without a commit the unit certainly had no effect. */
const TIMED_OUT = { kind: 'refused', reason: 'timeout' } as const;
const EMPTY_WRITE_SET = Buffer.alloc(0);

export function createWholeSlotReader(
  txnId: string | undefined,
  { topology }: Pick<TxnCoordinatorDeps, 'topology'>,
  read: (groupId: number, command: InternalCommand) => Promise<Reply>,
  holdsWrites = false,
): WholeSlotReader | undefined {
  return topology.featureLevel < READ_VALIDATION_LEVEL
    ? undefined
    : new WholeSlotReader(txnId, read, holdsWrites);
}

/** The unit's outcome when a slot that it needs has refused a request. */
export function toRejection(reason: Extract<RouteOutcome, { kind: 'refused' }>['reason']): Outcome<Reply> {
  return { kind: 'refused', reason: reason === 'noLeader' ? 'timeout' : reason };
}

/** Publishes the unit's messages and keyspace events, table by table. */
export function publishNotices({ notices }: TableTxns, publish: TxnCoordinatorDeps['publish']): void {
  for (const { table, notices: tableNotices } of notices)
    if (tableNotices.length > 0) publish(tableNotices, table.groups[0]!.groupId);
}

/** An outcome with one reply in place of those of all commands. */
function singleReply(reply: Reply): Outcome<Reply> {
  return { kind: 'done', replies: [reply] };
}
