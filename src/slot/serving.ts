/**
 * What a replica does for clients: takes their requests, proposes their writes, runs their reads, counts the members that have them on disk.
 *
 * Invariants: a leader takes everything, a follower only reads that are meant for it; a request is answered once, and refused only if
 * nothing came or will come of it.
 * Left out: applying (applier.ts), and when the pump gives the slot its turn (slot.ts).
 */
import { isTurnSpent } from '../env.js';
import { NOBODY } from '../raft/message.js';
import type { RaftStatus } from '../raft/ready.js';
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import type { ApplyListener, LogPlace } from './apply/applier.js';
import type { EntryRun, RunHost } from './apply/apply.js';
import { BlockedClients } from './blocked/clients.js';
import { type Group, keysNamedBy, namesNoKey } from './model/group.js';
import { nameOf } from './model/keys.js';
import type { Interval } from './model/position.js';
import { ANY_KEY, NeedsLog } from './model/txn.js';
import { type AckQuestion, Acks } from './requests/acks.js';
import { areUntouched, diesAtMs } from './requests/guard.js';
import { isHere } from './requests/is-here.js';
import { LockQueue } from './requests/lock-queue.js';
import { PlacedReads } from './requests/placed-reads.js';
import { Proposals } from './requests/proposals.js';
import { Reads } from './requests/reads.js';
import type { SlotRequest } from './requests/request.js';
import { Requests } from './requests/requests.js';
import type { ServedSlot } from './requests/served-slot.js';
import type { SlotChannels } from './slot-parts.js';
import { DueKeys } from './state/due-keys.js';
import { RangeCache } from './state/ranges.js';
import { ReadView } from './state/view.js';
import { Trials } from './trials.js';

/** Most keys that are tracked for client-side caches, over all slots of the node. */
const WATCHED_KEYS_MAX = 1_000_000;

export class Serving<R> implements ApplyListener<R> {
  readonly requests: Requests<R>;
  readonly acks: Acks;
  readonly proposals: Proposals<R>;
  readonly dueKeys: DueKeys;
  /** Undefined when no command of this machine waits for keys. */
  readonly blocked: BlockedClients<R> | undefined;
  private readonly reads: Reads<R>;
  private readonly lockQueue: LockQueue<R>;
  private readonly trials = new Trials();
  private readContext = 0;
  /** The newest term that this replica led. */
  private ledTerm = 0;
  /** The newest entry of that term whose messages were sent. */
  private spokenIndex = 0;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly channels: SlotChannels,
  ) {
    const { env, machine, settings, raft, loader, clock, state } = slot;
    const { figures, duePace } = slot.shared;
    const nowMs = (): number => env.monotonicMs();
    this.requests = new Requests({
      nowMs,
      timeoutMs: settings.requestTimeoutMs,
      seesSlot: (group) => namesNoKey(group, machine),
      letIn: () => slot.wakeToPropose(),
      unguarded: (request, pending) => {
        if (request.group.watched === undefined) return request;
        const { watched, ...group } = request.group;
        if (!areUntouched(watched, state.watches, machine, pending())) return undefined;
        const untilStampMs = diesAtMs(watched);
        return { ...request, untilStampMs, group, done: (outcome) => request.done(outcome) };
      },
      logged: (writes) => {
        for (const { request } of writes) request.followed?.logged();
        this.lockQueue.logged(writes);
      },
      isLocked: (request) => this.lockQueue.isOvertaken(request),
      comeAgain: (request) => this.lockQueue.add(request),
    });
    this.lockQueue = new LockQueue(env, state.locks, machine, {
      isReady: () => slot.isLeader && slot.applier.term === raft.term,
      take: (request) => this.take(request),
    });
    this.reads = new Reads(this.requests, state, clock, machine, loader, {
      isLate: (request) => this.lockQueue.isLate(request),
      seed: () => env.random.u32(),
      wake: () => slot.wake(),
      wantClock: () => this.dueKeys.wantClock(),
      leaseHolds: () => raft.leaseHolds(nowMs()),
      isTurnSpent: () => isTurnSpent(env),
      wakeLast: () => slot.wakeLast(),
      inUse: () => slot.wakeGroup(),
      readBytesMax: settings.readBytesMax,
      figures,
    });
    this.acks = new Acks(raft, slot.descriptor.isAsync === true, settings.outstandingRequestsMax);
    this.proposals = new Proposals(slot, this.requests);
    this.dueKeys = new DueKeys(state, clock, this.proposals, slot, duePace);
    this.blocked = this.newBlockedClients();
    state.watches.waiting = this.blocked?.lines;
  }

  execute(request: SlotRequest<R>, expectedTerm: number): void {
    const { raft } = this.slot;
    const { kind: role, term } = raft;
    const mayRead = request.here && request.kind === 'read' && role === 'follower';
    const serves = role === 'leader' || (mayRead && raft.status.leader !== NOBODY);
    if (this.slot.isClosed || !serves || (expectedTerm !== 0 && expectedTerm !== term)) {
      return request.done({ kind: 'refused', why: 'notLeader' });
    }
    const isOwn = isHere(this.slot.state.own, this.slot.machine, request);
    if (!isOwn && !this.slot.reshaping.holdsMisdirected())
      return request.done({ kind: 'refused', why: 'moved' });
    const { outstandingRequestsMax } = this.slot.settings;
    const isFull = this.requests.outstanding + this.lockQueue.size >= outstandingRequestsMax;
    // The step that releases a unit's locks is admitted beyond the bound: all requests that fill the slot may be waiting for those keys.
    if (isFull && !this.lockQueue.freesKeys(request.group)) {
      return request.done({ kind: 'refused', why: 'busy' });
    }
    if (request.kind === 'write' && this.isTried(request)) return;
    if (request.kind === 'write' && this.slot.hasNoRoomFor(request.group)) {
      return request.done({ kind: 'refused', why: 'diskFull' });
    }
    if (request.waits !== undefined && this.blocked !== undefined) this.blocked.take(request);
    else this.lockQueue.add(request);
  }

  /** Tries a write as a read. True when it changes nothing, and has its answer. */
  private isTried(request: SlotRequest<R>): boolean {
    const { session, group, meant, reader } = request;
    if (group.kind !== 'lone' || group.commands.length !== 1) return false;
    const name = this.slot.machine.mayOnlyRead?.(group.commands[0]!);
    if (name === undefined || !this.trials.isDue(name)) return false;
    try {
      const replies = this.isUpToDateFor(session, group, 0, meant, reader)
        ? this.reads.tried(group, this.slot.peers.featureLevel())
        : undefined;
      if (replies === undefined) return false;
      this.trials.hasRead(name);
      // Answered later, as all other requests are: the caller may still be sending more.
      this.slot.env.defer(() => request.done({ kind: 'done', replies }));
      return true;
    } catch (thrown) {
      if (!(thrown instanceof NeedsLog)) throw thrown;
      this.trials.wouldWrite(name);
      return false;
    }
  }

  private take(request: SlotRequest<R>): void {
    if (request.reader !== undefined && this.isReading(request)) this.remember(request.reader, request.group);
    this.requests.take(request);
    if (request.kind === 'write') this.slot.wakeToPropose();
    else this.slot.wake();
  }

  private isReading({ kind, group }: SlotRequest<R>): boolean {
    const { machine } = this.slot;
    if (kind === 'read' || group.kind === 'atomic') return true;
    return group.kind === 'lone' && group.commands.some((argv) => machine.readsToo?.(argv));
  }

  private newBlockedClients(): BlockedClients<R> | undefined {
    const { slot, channels } = this;
    const { env, machine, state, clock } = slot;
    if (machine.waiting === undefined) return undefined;
    return new BlockedClients(machine.waiting, {
      env,
      read: (request) => {
        const replies = this.readNow(request.session, request.group, 0, undefined, request.reader);
        if (replies === undefined) this.lockQueue.add(request);
        else request.done({ kind: 'done', replies });
      },
      write: (request) => this.lockQueue.add(request),
      view: () => new ReadView(state, clock.nowMs(), new RangeCache(), clock.lastStampMs),
      tell: (waiter) => channels.wakeClient(slot.descriptor.groupId, waiter),
      tellAll: (from) => channels.wakeAllClients(slot.descriptor.groupId, from),
      wake: () => slot.wake(),
      wakeLast: () => slot.wakeLast(),
      isTurnSpent: () => isTurnSpent(env),
    });
  }

  readNow(
    session: string,
    group: Group,
    expectedTerm: number,
    meant?: Interval,
    reader?: number,
  ): readonly R[] | undefined {
    const isUpToDate = this.isUpToDateFor(session, group, expectedTerm, meant, reader);
    return isUpToDate ? this.reads.now(group) : undefined;
  }

  /** Whether this leader has applied everything that the session may expect to see, and the keys aren't locked. */
  private isUpToDateFor(
    session: string,
    group: Group,
    expectedTerm: number,
    meant: Interval | undefined,
    reader: number | undefined,
  ): boolean {
    const { raft } = this.slot;
    const isOthers = expectedTerm !== 0 && expectedTerm !== raft.term;
    const mustWait = this.slot.isClosed || !this.slot.isLeader || isOthers || this.requests.hasOf(session);
    if (mustWait || !isHere(this.slot.state.own, this.slot.machine, { group, meant })) return false;
    if (!this.lockQueue.isFree(session, group)) return false;
    if (reader !== undefined) this.remember(reader, group);
    return this.slot.mayRead() && this.slot.applier.index >= raft.commitIndex;
  }

  /** Registers the keys of a read for client-side caching, before it runs, so that no change is missed. */
  private remember(reader: number, group: Group): void {
    const { machine, shared } = this.slot;
    const names = keysNamedBy(group, machine).map(nameOf);
    this.slot.state.watches.readers.remember(reader, names, WATCHED_KEYS_MAX / shared.slotCount);
  }

  private tellReaders(): void {
    const { readers } = this.slot.state.watches;
    if (readers.hasNews) this.channels.invalidate(readers.takeNews());
  }

  askAcks(question: AckQuestion): void {
    if (this.slot.isClosed || !this.slot.isLeader) return question.answer({ kind: 'refused' });
    this.acks.add(question);
    this.slot.raft.hurry();
    this.slot.wake();
  }

  /** Asks the core for a read index for all reads that have come since the last call. */
  askReadIndex(): void {
    const { requests, slot } = this;
    if (!requests.hasReadsToAsk || requests.readRoundsOut >= slot.settings.readRoundsMax) return;
    const context = ++this.readContext;
    requests.askFor(context);
    this.slot.raft.readIndex(context, slot.env.monotonicMs());
  }

  /** Runs every read that may run now, and answers every question about acknowledgements that can be answered. */
  answer(): void {
    if (this.slot.mayRead()) {
      // Before the reads: some are of blocking commands that have just arrived, and would take elements that earlier clients wait for.
      this.blocked?.serve();
      this.reads.serve(this.slot.applier.index);
    }
    this.acks.look();
    this.tellReaders();
  }

  /** The hook that runs open reads between an entry's commands (placed-reads.ts); undefined when no request here waits for the entry. */
  around(entry: BinlogEntry, isCommitted: boolean): RunHost<R> | undefined {
    const writes = this.requests.writesOf(entry);
    for (const { request } of writes ?? []) request.followed?.applying();
    return writes && new PlacedReads(writes, this.reads, isCommitted, this.slot.state.watches.readers);
  }

  /**
   * An entry was applied: requests that wait for it are answered, and those that wait for a key that it unlocked go on. Its messages to other clients are
   * sent once in the cluster, by the replica that led in the entry's term, and not again while a rolled back state catches up.
   */
  applied(entry: LogPlace, run: EntryRun<R> | undefined): void {
    const { index, term } = entry;
    const speaks = run !== undefined && run.notices.length > 0 && this.speaksFor(entry);
    // Answers are sent first: a client expects them before messages about its own changes.
    this.requests.applied(index, term, run?.replies ?? []);
    this.lockQueue.look();
    this.slot.state.watches.readers.writer = '';
    this.tellReaders();
    if (!speaks) return;
    this.spokenIndex = index;
    this.channels.publish(this.slot.descriptor.groupId, run.notices);
  }

  isFollowed(entry: LogPlace): boolean {
    return this.channels.keysAreFollowed() && this.speaksFor(entry);
  }

  partApplied(): void {
    this.requests.moved();
  }

  private speaksFor({ index, term }: LogPlace): boolean {
    return term === this.ledTerm && index > this.spokenIndex;
  }

  lead({ lastIndex, replacesLost }: RaftStatus): void {
    if (replacesLost) this.slot.shared.figures.elections++;
    this.slot.state.locks.goByState();
    this.ledTerm = this.slot.raft.term;
    this.spokenIndex = 0;
    // The former leader may have died with messages that it had not sent.
    if (this.channels.keysAreFollowed()) this.channels.publish(this.slot.descriptor.groupId, [ANY_KEY]);
    this.slot.state.watches.readers.allChanged();
    this.slot.state.watches.restart(this.slot.env.random.u32());
    this.slot.clock.lead(this.slot.state.expiry.nextMs !== Number.POSITIVE_INFINITY);
    this.proposals.lead(lastIndex);
  }

  /** Grants no unit its first lock here until `openToUnits`. */
  closeToUnits(): void {
    this.lockQueue.close();
  }

  openToUnits(): void {
    this.lockQueue.reopen();
  }

  /** A snapshot has replaced the state. Reads may have waited for keys that it assigns to another slot: they are sent there. */
  replaced(index: number): void {
    this.lockQueue.refuseAll();
    this.requests.refuseOpen();
    this.requests.passed(index);
  }

  /** Called when the slot has other keys than before. */
  moved(): void {
    this.lockQueue.refuseAll('moved');
    this.requests.refuseOpen('moved');
  }

  follow(): void {
    this.slot.state.watches.readers.allChanged();
    this.slot.clock.follow();
    this.proposals.follow();
    this.slot.state.locks.goByState();
    this.lockQueue.refuseAll();
    this.requests.refuseOpen();
    this.acks.refuseAll();
    this.blocked?.end();
  }

  close(): void {
    this.lockQueue.refuseAll();
    this.slot.state.watches.readers.allChanged();
    this.tellReaders();
    this.requests.close();
    this.acks.refuseAll();
    this.blocked?.end();
  }
}
