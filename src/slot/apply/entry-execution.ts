/**
 * Applies one Raft log entry to the state of a slot (a shard). An entry holds a timestamp and a list of
 * *request bodies*. A body is a pipeline of client commands (`'pipelined'`), a transaction (`'atomic'`), or
 * one internal command (`'step'`), such as a split or the part of a transaction. The phase name
 * `'groups'` and the log field `group` also refer to request bodies, whereas `groupId` is the slot's Raft
 * group. The entry also has a *feature level*, the version of the command behavior that every replica must
 * use for it.
 *
 * The execution is resumable, because only part of the state is in memory, and an access to any other part
 * throws a `PageFault`. `resume` runs as far as the data in memory allows and returns what is missing. After
 * the load it is called again, and restarts the interrupted command from its beginning. A command buffers its
 * changes in a `WriteTxn`, and *publishes* them to the state only when it completes. Commands that have
 * already published their changes are not repeated.
 *
 * The result depends only on the entry and the state, so every replica reaches the same state.
 */

import { PARTS_LEVEL, RANGE_CHECK_LEVEL } from '../../cluster/features.js';
import { type Random, seededRandom } from '../../runtime/random.js';
import { invariant } from '../../util/assert.js';
import { pushAll, sumOf } from '../../util/lists.js';
import type { EvictCommand, InternalCommand } from '../model/internal-commands.js';
import { type InternalRecords, SALVAGE_RECORD } from '../model/internal-records.js';
import { fromKeyName, toKeyName } from '../model/key-encoding.js';
import {
  argumentCountOf,
  type CommandEntry,
  ENTRY_ARGUMENTS_TARGET,
  keepsExpiredKeys,
} from '../model/log-entry.js';
import { type LoopControl, StallAnnouncer } from '../model/long-running-commands.js';
import { containsKey, formatInterval } from '../model/position.js';
import { type CommandBatch, keysOfBody, type RequestBody } from '../model/request-body.js';
import { INDEX_RECORD } from '../model/secondary-index.js';
import type { StateMachine } from '../model/state-machine.js';
import {
  ANY_KEY,
  type Notice,
  PageFault,
  type PageNeed,
  type ScriptUser,
  type WriteContext,
} from '../model/txn.js';
import { bodyCount } from '../model/value-body.js';
import type { ExpiryEntry } from '../state/expiry/expiry-window.js';
import { hasExpired } from '../state/keyspace.js';
import { type CachedRecord, expiresWithFields, expiryOf } from '../state/pool/cached-record.js';
import type { Loader } from '../state/pool/loader.js';
import { signatureOfNeeds } from '../state/pool/pins.js';
import { LoadProgress } from '../state/scan/scan-index-loader.js';
import type { SlotState } from '../state/slot-state.js';
import { type GenerationCounter, WriteTxn } from '../state/write-txn.js';
import { changesAppliedBy, keysOfWriteSet, weightInState } from '../txn/part.js';
import { IndexUpdater } from './index-updates.js';

/**
 * Maximum number of expired keys that one entry removes. All replicas must agree on this and on
 * `expiryLimit`, so changing either requires a new feature level.
 */
const EXPIRED_PER_ENTRY_MAX = 1000;

/** Hooks that run only on the replica that proposed the entry. */
export interface ExecutionHooks<R> {
  /** The entry before it was encoded, if decoding would yield an equal one. */
  readonly proposed?: CommandEntry | undefined;
  /**
   * Runs immediately before the first command of each request body. It may throw `PageFault`, in which case
   * it is called again after the load.
   */
  beforeBody(execution: EntryExecution<R>, bodyIndex: number): void;
}

type RecordFinder = Pick<Loader, 'missingRecordsOfEntry' | 'onAttempt'>;

export class EntryExecution<R> {
  /** The replies so far, with one list per request body. */
  readonly replies: R[][];
  /** The Pub/Sub messages and keyspace events of the commands, in order. Most entries have none. */
  readonly notices: Notice[] = [];
  /** The session that sent the current commands, if `beforeBody` has set it. */
  writer = '';
  /**
   * Tracks the loads of the current command across its restarts. A command that reads many collection
   * elements blocks the event loop, so the node first announces the stall to its peers. `announcedEntries` is
   * the number of elements that the announcement covers. It is reset to 0 after each command or transaction,
   * so that the next long read makes its own announcement.
   */
  readonly progress = new LoadProgress();
  /** Number of expired keys that were removed. */
  expiredKeys = 0;
  /** Number of expired hash fields that were removed. */
  expiredFields = 0;
  evictedKeys = 0;
  hasSkippedCommand = false;
  hasResolvedPart = false;
  /** True once failed loads are being repeated. That is no progress, so it must not postpone timeouts. */
  isRetrying = false;
  /**
   * The execution first loads the entry's keys (`'keys'`), then removes expired keys (`'due'`), and then
   * applies the request bodies (`'groups'`).
   */
  private phase: 'keys' | 'due' | 'groups' = 'keys';
  /** The expiries that were taken from the expiry index for removal. */
  private due: readonly ExpiryEntry[] | undefined;
  /** Number of items in `due` that have been processed. */
  private removed = 0;
  /** Number of expired hash fields that this entry may still remove. */
  private fieldsLeft = 0;
  private bodyIndex = 0;
  /** Number of completed commands in the current pipelined batch. */
  private commandIndex = 0;
  /**
   * Number of commands in the entry before the current body. A command's position in the entry seeds its
   * random numbers.
   */
  private commandsBefore = 0;
  /**
   * Allocates the generations that this entry creates. A generation identifies one incarnation of a large
   * key, from creation to deletion, and is part of the storage key of each of its pages. It is derived from
   * the entry's log index plus `generationOffset`. A merge raises that offset, so that new generations cannot
   * collide with those that the merged slot derived from its own log.
   */
  private readonly generations: GenerationCounter;
  /** The replies of the current pipelined batch so far. */
  private pipelinedReplies: R[] | undefined;
  /** A single transaction object that is reused for all commands. */
  private txn: WriteTxn | undefined;
  private lazyIndexUpdater: IndexUpdater<R> | undefined;
  /** Warns the other nodes before a large request body blocks the event loop. */
  private readonly stallAnnouncer: StallAnnouncer;
  /** Number of arguments processed since the clock was last read. */
  private argumentsSinceClockCheck = 0;
  /** The loads that have met corruption, by `signatureOfNeeds`. */
  private failedLoads: Map<string, Error> | undefined;
  /** The unreadable keys that this entry neither expires nor evicts. */
  private skippedKeys: ReadonlySet<string> | undefined;

  constructor(
    private readonly state: SlotState,
    private readonly stateMachine: StateMachine<R>,
    readonly entry: CommandEntry,
    private readonly index: number,
    private readonly loopControl: LoopControl = NEVER_YIELD,
    private readonly hooks?: ExecutionHooks<R>,
    /** Whether to generate keyspace events for the changed keys. */
    private readonly keyspaceEventsEnabled = false,
  ) {
    this.stallAnnouncer = new StallAnnouncer(loopControl, stateMachine.weight, (command) =>
      weightInState(command, state.internal),
    );
    this.replies = new Array(this.entry.bodies.length);
    this.generations = { index: index + state.ownership.generationOffset, allocated: 0 };
  }

  /**
   * Continues applying the entry. Returns undefined once the entry is fully applied, and otherwise the data
   * to load before the next call. The list is empty if the execution only needs to yield the event loop, or
   * to wait until a stall announcement is sent. With a `loader`, some records may be loaded inline.
   */
  resume(loader?: RecordFinder): readonly PageNeed[] | undefined {
    loader?.onAttempt(this.progress);
    // The read that set this limit may have timed out during the load.
    this.progress.readBytesMax = undefined;
    try {
      if (this.phase === 'keys') this.prefetchKeys(loader);
      if (this.phase === 'due') this.removeExpired();
      const { bodies } = this.entry;
      while (this.bodyIndex < bodies.length) {
        if (this.stallAnnouncer.mustWait(this.bodyIndex, bodies[this.bodyIndex]!)) return NO_NEEDS;
        this.applyBody(bodies[this.bodyIndex]!);
        if (this.bodyIndex < bodies.length && this.shouldYield()) return NO_NEEDS;
      }
      return undefined;
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      this.progress.onFault(error.needs, this, this.currentWeight);
      return error.needs;
    }
  }

  /** True for a full entry that this replica proposed. Its replies are sent before the next entry is applied. */
  get endsIteration(): boolean {
    return this.hooks !== undefined && sumOf(this.entry.bodies, argumentCountOf) >= ENTRY_ARGUMENTS_TARGET;
  }

  /** The number of arguments that a restart processes again. */
  private get currentWeight(): number {
    const body = this.entry.bodies[this.bodyIndex];
    return body?.kind === 'pipelined'
      ? (body.commands[this.commandIndex]?.length ?? 0)
      : this.stallAnnouncer.weight;
  }

  /** Called after each command or transaction, and after each read that runs before one. */
  resetProgress(): void {
    this.progress.readBytesMax = undefined;
    this.progress.announcedEntries = 0;
    this.progress.recordFaults = 0;
    this.progress.restarts = undefined;
  }

  onLoadFailed(needs: readonly PageNeed[], corruption: Error): void {
    this.failedLoads ??= new Map();
    this.failedLoads.set(signatureOfNeeds(needs), corruption);
  }

  forgetFailedLoads(): void {
    this.isRetrying = true;
    this.failedLoads = undefined;
  }

  /** Returns the corruption that has already kept this data from being loaded, if any. */
  corruptionOf(needs: readonly PageNeed[]): Error | undefined {
    return this.failedLoads?.get(signatureOfNeeds(needs));
  }

  /** Skips the work that has just faulted on corrupt data. Returns false if that is unsafe. */
  trySkip(needs: readonly PageNeed[], isUnreadable: (name: string) => boolean): boolean {
    if (this.phase === 'due') return this.trySkipExpiry(needs, isUnreadable);
    const body = this.entry.bodies[this.bodyIndex];
    if (body?.kind !== 'step' || body.command.kind !== 'evict') return this.trySkipCommand();
    const hasSkipped = this.skipKeys(body.command.keys.map(toKeyName).filter(isUnreadable));
    this.hasSkippedCommand ||= hasSkipped;
    return hasSkipped;
  }

  private skipKeys(names: readonly string[]): boolean {
    const earlier = this.skippedKeys ?? new Set<string>();
    this.skippedKeys = new Set([...earlier, ...names]);
    return this.skippedKeys.size > earlier.size;
  }

  /** An expired key is invisible even if it is not removed. Its expiry row stays, so a restart tries again. */
  private trySkipExpiry(needs: readonly PageNeed[], isUnreadable: (name: string) => boolean): boolean {
    if (this.due !== undefined) {
      this.removed++;
      return true;
    }
    return this.skipKeys(
      needs.flatMap((need) => (need.kind === 'record' ? toKeyName(need.key) : [])).filter(isUnreadable),
    );
  }

  /**
   * Skips a command, a whole transaction, or the locking of a cross-slot one, which then aborts. Its client must still be
   * waiting, so that no acknowledged write is dropped. If it concerns several keys, a replay on intact data would differ
   * in intact keys, so backups must not use the log.
   */
  private trySkipCommand(): boolean {
    const { stateMachine, pipelinedReplies } = this;
    const { corruptReply } = stateMachine;
    const body = this.entry.bodies[this.bodyIndex];
    if (this.hooks === undefined || corruptReply === undefined) return false;
    let hasOneKey = false;
    if (body?.kind === 'atomic') this.finishBody(body.commands.map(() => corruptReply));
    else if (body?.kind === 'step' && body.command.kind === 'lock') this.finishBody([corruptReply]);
    else if (body?.kind === 'pipelined' && pipelinedReplies !== undefined) {
      const argv = body.commands[this.commandIndex]!;
      hasOneKey = stateMachine.keys(argv).length === 1 && stateMachine.undeclaredKeys?.(argv) === undefined;
      pipelinedReplies[this.commandIndex++] = corruptReply;
    } else return false;
    if (!hasOneKey)
      this.state.publishInternal(new Map([[SALVAGE_RECORD, Buffer.from(String(this.entry.timeMs))]]));
    this.hasSkippedCommand = true;
    return true;
  }

  /**
   * Returns true if the time slice is used up. Reading the clock costs a tenth of a small command, so it is
   * read only once per `ARGUMENTS_PER_CLOCK_CHECK` arguments.
   */
  private shouldYield(): boolean {
    this.argumentsSinceClockCheck += this.stallAnnouncer.weight;
    if (this.argumentsSinceClockCheck < ARGUMENTS_PER_CLOCK_CHECK) return false;
    this.argumentsSinceClockCheck = 0;
    return this.loopControl.shouldYield();
  }

  /**
   * Requests all keys of the entry at once, so that uncached keys cost one load in total instead of one each.
   */
  private prefetchKeys(loader: RecordFinder | undefined): void {
    this.phase = 'due';
    if (this.state.isFullyCached) return;
    const { keys, overwrittenKeys } = keysOfEntry(this.entry, this.stateMachine, this.state.internal);
    const needs =
      loader === undefined
        ? uncachedRecords(this.state, keys.concat(overwrittenKeys))
        : loader
            .missingRecordsOfEntry(keys, false, this)
            .concat(loader.missingRecordsOfEntry(overwrittenKeys, true, this));
    if (needs.length > 0) throw new PageFault(needs);
  }

  private removeExpired(): void {
    this.due ??= this.takeExpired();
    for (; this.removed < this.due.length; this.removed++) this.expireKey(this.due[this.removed]!);
    this.resetProgress();
    this.phase = 'groups';
  }

  /**
   * Removes an expired key. If only some hash fields have expired, it removes as many as this entry's limit
   * allows, and the rest remain due. `record` is the key's stored value, and `record.body` holds the fields
   * of a hash; it is unrelated to request bodies.
   *
   * `commit(false)` publishes the removal without counting it as a change for WATCH, because the state that
   * WATCH compares already contains the expiry time (`slot/state/watches.ts`).
   */
  private expireKey(due: ExpiryEntry): void {
    const { name } = due;
    const cached = this.state.findHead(name);
    if (cached === undefined) throw new PageFault([expiringRecord(due)]);
    if (cached !== 'absent' && hasExpired(expiryOf(cached.record), this.entry.timeMs)) {
      if (this.state.internal.get(INDEX_RECORD) !== undefined) this.indexUpdater.onDelete(name);
      this.onKeyExpired(cached);
      return this.state.publish(name, undefined);
    }
    if (this.fieldsLeft === 0) return this.state.expiry.add(due);
    const txn = this.resetTxn();
    const removed = txn.removeExpiredFields(fromKeyName(name), this.fieldsLeft);
    this.updateIndexes(txn);
    txn.commit(false);
    const { fieldsLeft } = this;
    invariant(removed <= fieldsLeft, 'entry removed more expired hash fields than its limit', {
      removed,
      fieldsLeft,
    });
    this.fieldsLeft -= removed;
    this.expiredFields += removed;
    if (removed > 0) this.notify(name, 'h', 'hexpired');
  }

  private onKeyExpired({ name, record }: CachedRecord): void {
    this.expiredKeys++;
    if (typeof record === 'object' && record.kind === 'hash' && expiresWithFields(record)) {
      this.expiredFields += bodyCount(record.body);
      this.notify(name, 'h', 'hexpired');
      this.notify(name, 'g', 'del');
    } else this.notify(name, 'x', 'expired');
  }

  private notify(name: string, eventClass: string, event: string): void {
    if (this.keyspaceEventsEnabled) this.notices.push({ key: fromKeyName(name), eventClass, event });
  }

  private takeExpired(): readonly ExpiryEntry[] {
    const { expiry, ownership, classifyExpiry } = this.state;
    const { timeMs } = this.entry;
    if (!this.state.usesExpiry || expiry.nextMs > timeMs || ownership.mergeTarget !== undefined) return [];
    if (keepsExpiredKeys(this.entry)) return [];
    this.fieldsLeft = this.expiryLimit;
    const { due, unknown, needsLoad } = expiry.takeDue(timeMs, this.fieldsLeft, (entry) =>
      this.skippedKeys?.has(entry.name) ? 'stale' : classifyExpiry(entry),
    );
    const needs = unknown.map(expiringRecord);
    if (needsLoad) needs.push({ kind: 'expiries' });
    if (needs.length > 0) throw new PageFault(needs);
    return due;
  }

  /**
   * Maximum number of expired keys that this entry removes. Clients wait for an entry with commands, so since
   * feature level 2 such an entry removes no more keys than it has arguments. That is more than the number of
   * expiries it can set without a script. The `expiry` job removes the rest.
   */
  private get expiryLimit(): number {
    const { featureLevel, bodies } = this.entry;
    if (featureLevel < 2 || bodies.length === 0) return EXPIRED_PER_ENTRY_MAX;
    return Math.min(sumOf(bodies, argumentCountOf), EXPIRED_PER_ENTRY_MAX);
  }

  private applyBody(body: RequestBody): void {
    if (this.commandIndex === 0) {
      if (this.state.ownership.isLogged && this.entry.featureLevel >= RANGE_CHECK_LEVEL)
        this.assertInRange(body);
      this.hooks?.beforeBody(this, this.bodyIndex);
    }
    const replies = this.executeBody(body);
    if (body.kind !== 'step' && replies.length !== body.commands.length)
      invariant(false, 'number of replies does not match number of commands', {
        index: this.index,
        group: this.bodyIndex,
      });
    this.finishBody(replies);
  }

  private finishBody(replies: R[]): void {
    this.replies[this.bodyIndex] = replies;
    this.commandsBefore += replies.length;
    this.bodyIndex++;
    this.commandIndex = 0;
    this.pipelinedReplies = undefined;
  }

  /**
   * Asserts that the slot owns the body's keys, which the leader has already checked
   * (`slot/requests/range-check.ts`). A write to another slot's key would be acknowledged and then lost.
   */
  private assertInRange(body: RequestBody): void {
    const { range, ownership, options } = this.state;
    for (const key of keysOfBody(body, this.stateMachine)) {
      if (ownership.mergeTarget === undefined && containsKey(range, key)) continue;
      const fields = { groupId: options.groupId, index: this.index, range: formatInterval(range) };
      invariant(false, 'log entry contains a key that the slot does not own', fields);
    }
  }

  private executeBody(body: RequestBody): R[] {
    if (body.kind === 'step') return [this.applyInternal(body.command)];
    return body.kind === 'atomic' ? this.applyAtomic(body) : this.applyPipelined(body);
  }

  private applyInternal(command: InternalCommand): R {
    const txn = this.resetTxn();
    const eviction = command.kind === 'evict' ? this.withEvictableKeys(command) : undefined;
    const reply =
      command.kind === 'index'
        ? this.indexUpdater.apply(command.message, this.entry.featureLevel)
        : this.stateMachine.applyInternal(txn, eviction ?? this.withoutLockedKeys(command));
    this.hasResolvedPart ||= command.kind === 'resolve';
    const expired = eviction?.keys.flatMap((key) => this.findExpired(key) ?? []) ?? [];
    this.publish(txn);
    if (eviction && eviction.indexId === undefined) this.evictedKeys += txn.notices.length;
    for (const cached of expired) this.onKeyExpired(cached);
    this.resetProgress();
    return reply;
  }

  private findExpired(key: Buffer): CachedRecord | undefined {
    const cached = this.state.lookUp(toKeyName(key));
    return typeof cached === 'object' && hasExpired(expiryOf(cached.record), this.entry.timeMs)
      ? cached
      : undefined;
  }

  /** The write set of an unresolved part refers to the pages where they are now. */
  private withoutLockedKeys(command: InternalCommand): InternalCommand {
    if (command.kind !== 'copyPages' || this.entry.featureLevel < PARTS_LEVEL) return command;
    return { ...command, keys: command.keys.filter((key) => !this.state.locks.isHeld(toKeyName(key))) };
  }

  private withEvictableKeys(command: EvictCommand): EvictCommand {
    const mustStay = (name: string): boolean =>
      this.state.locks.isHeld(name) || this.skippedKeys?.has(name) === true;
    return { ...command, keys: command.keys.filter((key) => !mustStay(toKeyName(key))) };
  }

  private applyPipelined(batch: CommandBatch): R[] {
    this.pipelinedReplies ??= new Array<R>(batch.commands.length);
    while (this.commandIndex < batch.commands.length) {
      const txn = this.resetTxn();
      const { reply, failed } = this.stateMachine.apply(
        txn,
        batch.commands[this.commandIndex]!,
        this.context(batch, this.commandIndex),
      );
      if (!failed) this.publish(txn);
      this.pipelinedReplies[this.commandIndex++] = reply;
      this.resetProgress();
    }
    return this.pipelinedReplies;
  }

  private applyAtomic(batch: CommandBatch): R[] {
    const txn = this.resetTxn();
    const replies = runAtomic(txn, batch, this.stateMachine, (position) => this.context(batch, position));
    this.publish(txn);
    this.resetProgress();
    return replies;
  }

  private get indexUpdater(): IndexUpdater<R> {
    const { indexer } = this.stateMachine;
    invariant(indexer !== undefined, 'slot has secondary indexes, but its state machine has no indexer');
    this.lazyIndexUpdater ??= new IndexUpdater(this.state, indexer, this.progress);
    return this.lazyIndexUpdater;
  }

  private updateIndexes(txn: WriteTxn): void {
    if (this.state.internal.get(INDEX_RECORD) !== undefined) this.indexUpdater.onCommit(txn);
  }

  private publish(txn: WriteTxn): void {
    this.updateIndexes(txn);
    txn.commit();
    if (txn.notices.length > 0) for (const notice of txn.notices) this.notices.push(this.withWriter(notice));
  }

  private withWriter(notice: Notice): Notice {
    const isByWriter = this.writer !== '' && 'event' in notice && notice !== ANY_KEY;
    return isByWriter ? { ...notice, writer: this.writer } : notice;
  }

  private resetTxn(): WriteTxn {
    this.txn ??= new WriteTxn(
      this.state,
      this.entry.timeMs,
      this.progress,
      this.generations,
      this.keyspaceEventsEnabled,
      this.entry.featureLevel,
    );
    this.txn.reset();
    return this.txn;
  }

  private context({ users, flags }: CommandBatch, position: number): WriteContext {
    return new CommandContext(
      this.entry,
      this.index,
      this.commandsBefore + position,
      users?.[position],
      flags,
    );
  }
}

/**
 * Runs all commands in one transaction, without committing it. The changes of a failed command are rolled
 * back.
 */
export function runAtomic<R>(
  txn: WriteTxn,
  { commands }: CommandBatch,
  stateMachine: StateMachine<R>,
  contextOf: (position: number) => WriteContext,
): R[] {
  stateMachine.beginTransaction?.(commands.length);
  return commands.map((argv, position) => {
    const savepoint = txn.savepoint();
    const { reply, failed } = stateMachine.apply(txn, argv, contextOf(position));
    if (failed) savepoint.rollBack();
    else savepoint.release();
    return reply;
  });
}

/** Returns the declared keys. The entry does not need the old values of `overwrittenKeys`. */
export function keysOfEntry<R>(
  entry: CommandEntry,
  stateMachine: StateMachine<R>,
  internal: InternalRecords,
): Record<'keys' | 'overwrittenKeys', readonly Buffer[]> {
  const keys: Buffer[] = [];
  const overwrittenKeys: Buffer[] = [];
  for (const body of entry.bodies) {
    const changes = body.kind === 'step' ? changesAppliedBy(body.command, internal) : undefined;
    if (changes !== undefined) {
      pushAll(overwrittenKeys, keysOfWriteSet(changes.writeSet));
      for (const { key } of changes.effects) keys.push(key);
    } else if (body.kind === 'step')
      pushAll(ignoresValues(body.command) ? overwrittenKeys : keys, keysOfBody(body, stateMachine));
    else
      for (const argv of body.commands)
        pushAll(stateMachine.isBlind?.(argv) ? overwrittenKeys : keys, stateMachine.keys(argv));
  }
  return { keys, overwrittenKeys };
}

function ignoresValues(command: InternalCommand): boolean {
  return command.kind === 'evict' || (command.kind === 'lock' && command.omitsRecords === true);
}

function expiringRecord({ name }: ExpiryEntry): PageNeed {
  return { kind: 'record', key: fromKeyName(name), headOnly: true };
}

function uncachedRecords(state: SlotState, keys: readonly Buffer[]): PageNeed[] {
  return keys
    .filter((key) => state.find(toKeyName(key)) === undefined)
    .map((key) => ({ kind: 'record', key }));
}

const NO_NEEDS: readonly PageNeed[] = [];
/** The clock is read after this many arguments, which is a few dozen microseconds of work. */
const ARGUMENTS_PER_CLOCK_CHECK = 32;
/** The default for callers that do not share the event loop. */
const NEVER_YIELD: LoopControl = { shouldYield: () => false, announceStall: () => {} };

class CommandContext implements WriteContext {
  private rng: Random | undefined;

  constructor(
    private readonly entry: CommandEntry,
    readonly index: number,
    private readonly position: number,
    readonly user: ScriptUser | undefined,
    readonly flags: number | undefined,
  ) {}

  get nowMs(): number {
    return this.entry.timeMs;
  }

  get featureLevel(): number {
    return this.entry.featureLevel;
  }

  /** Created on first use, because most commands need no random numbers. */
  get random(): Random {
    const { seedHigh, seedLow } = this.entry;
    this.rng ??= seededRandom(seedHigh, seedLow, this.position);
    return this.rng;
  }
}
