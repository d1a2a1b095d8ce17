/**
 * Applies one entry to a slot's state: a resumable run, because any access may be a page fault.
 *
 * `go` works as far as memory allows and returns what it lacks; after the load it is called again and goes on at the same
 * command, whose effects begin anew. Commands already published stay published: they are done. Everything here depends
 * on the entry and the state alone, so that every replica ends up the same.
 */

import { RANGE_CHECK_LEVEL } from '../../cluster/features.js';
import { type Random, seededRandom } from '../../runtime/random.js';
import { invariant } from '../../util/assert.js';
import { changesInterval, type Step } from '../model/internal-commands.js';
import { keyOf, nameOf } from '../model/key-encoding.js';
import { argumentsOf, type CommandEntry, decodeEntry } from '../model/log-entry.js';
import { Announcements, type Pace } from '../model/long-running-commands.js';
import { hasKey, textOf } from '../model/position.js';
import { type CommandGroup, type Group, keysOf } from '../model/request-body.js';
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
import type { Due } from '../state/expiry/expiry-window.js';
import { isDue } from '../state/keyspace.js';
import { expiresWithFields, expiryOf } from '../state/pool/cached-record.js';
import { RangeCache } from '../state/scan/scan-index-loader.js';
import type { SlotState } from '../state/slot-state.js';
import { type Lives, WriteTxn } from '../state/write-txn.js';

/** Most expired keys that one entry removes. All replicas must agree on it, and on `dueMost`: a change needs a new feature level. */
const DUE_REMOVED_MAX = 1000;

/** A hook that the replica which proposed an entry runs before each of its groups; other replicas have none. */
export interface RunHost<R> {
  /** Runs right before the group's first command. May throw PageFault: then it is asked again. */
  before(run: EntryRun<R>, group: number): void;
}

export class EntryRun<R> {
  readonly entry: CommandEntry;
  /** Replies so far, one list for each group. */
  readonly replies: R[][];
  /** Messages and events of its commands, in their order; most entries have none. */
  readonly notices: Notice[] = [];
  /** The session that sent these commands, where `before` knows it. */
  writer = '';
  readonly ranges = new RangeCache();
  /** Number of expired keys that were removed. */
  expired = 0;
  /** Number of expired hash fields that were removed. */
  expiredFields = 0;
  /** The run loads the entry's keys, then removes expired keys, then applies the groups. */
  private phase: 'keys' | 'due' | 'groups' = 'keys';
  /** Expiries that were taken out of the index, to be removed. */
  private due: readonly Due[] | undefined;
  /** How many of them are done. */
  private removed = 0;
  /** Fields that this entry may still remove. */
  private fieldsLeft = 0;
  private group = 0;
  /** Commands of the current lone group that are done. */
  private command = 0;
  /** Number of the entry's commands before the current group: a command's position seeds its random numbers. */
  private before = 0;
  private readonly lives: Lives;
  /** Replies of the current lone group so far. */
  private lone: R[] | undefined;
  /** One transaction, used for all commands and groups in turn. */
  private txn: WriteTxn | undefined;
  private readonly announcements: Announcements;
  /** Arguments since the clock was last read. */
  private unclocked = 0;

  constructor(
    private readonly state: SlotState,
    private readonly machine: StateMachine<R>,
    data: Buffer,
    private readonly index: number,
    private readonly pace: Pace = UNHURRIED,
    private readonly host?: RunHost<R>,
    /** Whether any client listens to events of the keys that are changed. */
    private readonly isFollowed = false,
  ) {
    this.announcements = new Announcements(pace, machine.weight);
    this.entry = decodeEntry(data);
    this.replies = new Array(this.entry.groups.length);
    this.lives = { index: index + state.own.livesBefore, made: 0 };
  }

  /**
   * Returns undefined when the whole entry is applied, else what must be loaded before the next call. The list is empty when only the turn
   * of the event loop is used up, or an announcement to peers must be sent first.
   */
  go(): readonly PageNeed[] | undefined {
    try {
      if (this.phase === 'keys') this.needKeys();
      if (this.phase === 'due') this.removeDue();
      const { groups } = this.entry;
      while (this.group < groups.length) {
        if (this.announcements.mustWait(this.group, groups[this.group]!)) return NOTHING;
        this.applyGroup(groups[this.group]!);
        if (this.group < groups.length && this.isTurnSpent()) return NOTHING;
      }
      return undefined;
    } catch (thrown) {
      if (thrown instanceof PageFault) return thrown.needs;
      throw thrown;
    }
  }

  /** Reading the clock costs as much as a tenth of a small command, so it is read after some arguments, whatever commands they belong to. */
  private isTurnSpent(): boolean {
    this.unclocked += this.announcements.weight;
    if (this.unclocked < CLOCKED_ARGUMENTS) return false;
    this.unclocked = 0;
    return this.pace.isTurnSpent();
  }

  /** Names all keys of the entry at once, so that cold ones cost one load and not one each. */
  private needKeys(): void {
    this.phase = 'due';
    if (this.state.holdsAll) return;
    const needs: PageNeed[] = [];
    for (const group of this.entry.groups) {
      for (const key of keysOf(group, this.machine)) {
        if (this.state.find(nameOf(key)) === undefined) needs.push({ kind: 'record', key });
      }
    }
    if (needs.length > 0) throw new PageFault(needs);
  }

  private removeDue(): void {
    this.due ??= this.takeDue();
    for (; this.removed < this.due.length; this.removed++) this.removeOne(this.due[this.removed]!);
    this.phase = 'groups';
  }

  /**
   * Removes an expired key or, if only fields of it have expired, as many of them as this entry may still remove; the others stay due. This
   * doesn't count as a touch for WATCH, whose token already has the time of expiry (state/watches.ts).
   */
  private removeOne(due: Due): void {
    const { name } = due;
    const cached = this.state.find(name);
    if (cached === undefined) throw new PageFault([{ kind: 'record', key: keyOf(name) }]);
    const diesMs = cached === 'absent' ? undefined : expiryOf(cached.record);
    if (isDue(diesMs, this.entry.timeMs)) {
      this.expired++;
      const record = cached === 'absent' ? undefined : cached.record;
      if (typeof record === 'object' && record.kind === 'hash' && expiresWithFields(record)) {
        this.expiredFields += bodyCount(record.body);
        this.notify(name, 'h', 'hexpired');
        this.notify(name, 'g', 'del');
      } else this.notify(name, 'x', 'expired');
      return this.state.publish(name, undefined);
    }
    if (this.fieldsLeft === 0) return this.state.expiry.added(due);
    const txn = this.newTxn();
    const removed = txn.removeDeadFields(keyOf(name), this.fieldsLeft);
    txn.commit(false);
    const { fieldsLeft } = this;
    invariant(removed <= fieldsLeft, 'an entry removes more fields than it may', { removed, fieldsLeft });
    this.fieldsLeft -= removed;
    this.expiredFields += removed;
    if (removed > 0) this.notify(name, 'h', 'hexpired');
  }

  private notify(name: string, eventClass: string, event: string): void {
    if (this.isFollowed) this.notices.push({ key: keyOf(name), eventClass, event });
  }

  private takeDue(): readonly Due[] {
    const { expiry, own, judgeDue } = this.state;
    const { timeMs, groups } = this.entry;
    const [first] = groups;
    const movesKeys = first?.kind === 'step' && changesInterval(first.step);
    if (!this.state.usesExpiry || expiry.nextMs > timeMs || own.mergeTarget !== undefined || movesKeys)
      return [];
    this.fieldsLeft = this.dueMost;
    const { due, unknown, behind } = expiry.takeDue(timeMs, this.fieldsLeft, judgeDue);
    const needs = unknown.map(({ name }): PageNeed => ({ kind: 'record', key: keyOf(name) }));
    if (behind) needs.push({ kind: 'expiries' });
    if (needs.length > 0) throw new PageFault(needs);
    return due;
  }

  /**
   * Most keys that an entry with commands removes. Clients wait for it, so since feature level 2 it removes no more keys than it has arguments. That is
   * more than it can set to expire, so the number of expired keys never grows, however busy the slot is.
   */
  private get dueMost(): number {
    const { rules, groups } = this.entry;
    if (rules < 2 || groups.length === 0) return DUE_REMOVED_MAX;
    const argumentCount = groups.reduce((sum, group) => sum + argumentsOf(group), 0);
    return Math.min(argumentCount, DUE_REMOVED_MAX);
  }

  private applyGroup(group: Group): void {
    if (this.command === 0) {
      if (this.state.own.isLogged && this.entry.rules >= RANGE_CHECK_LEVEL) this.assertInRange(group);
      this.host?.before(this, this.group);
    }
    const replies = this.applied(group);
    if (group.kind !== 'step' && replies.length !== group.commands.length)
      invariant(false, 'commands and replies differ in number', { index: this.index, group: this.group });
    this.replies[this.group] = replies;
    this.before += replies.length;
    this.group++;
    this.command = 0;
    this.lone = undefined;
  }

  /** The leader has checked the same keys (requests/range-check.ts). A write to another slot's key would be acknowledged and then lost. */
  private assertInRange(group: Group): void {
    const { range, own, options } = this.state;
    for (const key of keysOf(group, this.machine)) {
      if (own.mergeTarget === undefined && hasKey(range, key)) continue;
      const fields = { groupId: options.groupId, index: this.index, range: textOf(range) };
      invariant(false, 'a log entry names a key that the slot does not own', fields);
    }
  }

  private applied(group: Group): R[] {
    if (group.kind === 'step') return [this.applyStep(group.step)];
    return group.kind === 'atomic' ? this.applyAtomic(group) : this.applyLone(group);
  }

  private applyStep(step: Step): R {
    const txn = this.newTxn();
    const reply = this.machine.applyStep(txn, step);
    this.publish(txn);
    this.ranges.announcedEntries = 0;
    return reply;
  }

  private applyLone(group: CommandGroup): R[] {
    this.lone ??= new Array<R>(group.commands.length);
    while (this.command < group.commands.length) {
      const txn = this.newTxn();
      const { reply, failed } = this.machine.apply(
        txn,
        group.commands[this.command]!,
        this.context(group, this.command),
      );
      if (!failed) this.publish(txn);
      this.lone[this.command++] = reply;
      this.ranges.announcedEntries = 0;
    }
    return this.lone;
  }

  private applyAtomic(group: CommandGroup): R[] {
    const txn = this.newTxn();
    const replies = runAtomic(txn, group, this.machine, (position) => this.context(group, position));
    this.publish(txn);
    this.ranges.announcedEntries = 0;
    return replies;
  }

  private publish(txn: WriteTxn): void {
    txn.commit();
    if (txn.notices.length > 0) for (const notice of txn.notices) this.notices.push(this.signed(notice));
  }

  private signed(notice: Notice): Notice {
    const isByWriter = this.writer !== '' && 'event' in notice && notice !== ANY_KEY;
    return isByWriter ? { ...notice, writer: this.writer } : notice;
  }

  private newTxn(): WriteTxn {
    this.txn ??= new WriteTxn(this.state, this.entry.timeMs, this.ranges, this.lives, this.isFollowed);
    this.txn.begin();
    return this.txn;
  }

  private context({ users }: CommandGroup, position: number): WriteContext {
    return new CommandContext(this.entry, this.index, this.before + position, users?.[position]);
  }
}

/** Runs all commands on one transaction, which is not published yet. A command that fails leaves no changes in it. */
export function runAtomic<R>(
  txn: WriteTxn,
  { commands }: CommandGroup,
  machine: StateMachine<R>,
  contextOf: (position: number) => WriteContext,
): R[] {
  machine.begin?.(commands.length);
  return commands.map((argv, position) => {
    const back = txn.savepoint();
    const { reply, failed } = machine.apply(txn, argv, contextOf(position));
    if (failed) back();
    return reply;
  });
}

const NOTHING: readonly PageNeed[] = [];
/** The clock is read after this many arguments: some dozen microseconds of work. */
const CLOCKED_ARGUMENTS = 32;
/** The pace when nothing else needs the event loop. */
const UNHURRIED: Pace = { isTurnSpent: () => false, announceBusy: () => {} };

class CommandContext implements WriteContext {
  private dice: Random | undefined;

  constructor(
    private readonly entry: CommandEntry,
    readonly index: number,
    private readonly position: number,
    readonly user: ScriptUser | undefined,
  ) {}

  get nowMs(): number {
    return this.entry.timeMs;
  }

  get rules(): number {
    return this.entry.rules;
  }

  /** Made when it is first used: most commands need no random numbers. */
  get random(): Random {
    const { seedHigh, seedLow } = this.entry;
    this.dice ??= seededRandom(seedHigh, seedLow, this.position);
    return this.dice;
  }
}
