/** A participant that this node leads. The transaction reads its buffer pool directly, and pins what it has loaded. */

import { FENCE_RECORD, isClosedBy } from '../../bulk-load/fence.js';
import { RESTORING } from '../../bulk-load/state-machine.js';
import { toKeyName } from '../../slot/model/key-encoding.js';
import { internalBatch, type WatchedKeys } from '../../slot/model/request-body.js';
import { PageFault, type PageNeed, type ScanRange } from '../../slot/model/txn.js';
import type { Generation } from '../../slot/model/value-body.js';
import type { CachedRecord, CompactRecord } from '../../slot/state/pool/cached-record.js';
import type { PageId } from '../../slot/state/pool/page-pool.js';
import type { ScanIndexPage } from '../../slot/state/scan/scan-index.js';
import { LoadProgress } from '../../slot/state/scan/scan-index-loader.js';
import { ReadView } from '../../slot/state/view.js';
import type { PageNumber, TreePage } from '../../slot/tree/tree.js';
import { INTERNALS_LOCK } from '../../slot/txn/part.js';
import type { NodeSlot } from '../node-slot.js';
import {
  AttemptLost,
  Blocked,
  type DeclaredKeys,
  type LoadLimits,
  type Participant,
  Refused,
} from './participant.js';

export class LocalParticipant implements Participant {
  readonly term: number;
  private readonly stateId: number;
  /** Most transactions need only cached records, and so neither of these. */
  private lazyProgress: LoadProgress | undefined;
  private lazyView: ReadView | undefined;
  private hasPins = false;

  /** A transaction that only reads has no grant, and ignores shared locks. */
  constructor(
    readonly slot: NodeSlot,
    private readonly isReadOnly: boolean,
  ) {
    this.term = slot.raft.term;
    this.stateId = slot.state.stateId;
  }

  private get progress(): LoadProgress {
    this.lazyProgress ??= new LoadProgress();
    return this.lazyProgress;
  }

  private get view(): ReadView {
    this.lazyView ??= new ReadView(this.slot.state, 0, this.progress, 0);
    return this.lazyView;
  }

  private get isFenced(): boolean {
    return isClosedBy(this.slot.state.internal.get(FENCE_RECORD));
  }

  /** False after an election, a split or a merge. */
  get isCurrent(): boolean {
    return this.slot.raft.term === this.term && this.slot.state.stateId === this.stateId;
  }

  get stampMs(): number {
    return this.slot.clock.lastStampMs;
  }

  get keyCount(): number | undefined {
    const { locks, keys } = this.slot.state;
    return this.isReadOnly || !locks.hasNoLockHolders || this.isFenced ? undefined : keys;
  }

  hasRecord(name: string, isHeadEnough: boolean): boolean {
    return this.find(name, isHeadEnough) !== undefined;
  }

  record(key: Buffer, name: string, isHeadEnough: boolean): CompactRecord | undefined {
    const cached = this.find(name, isHeadEnough) ?? this.loadOrFault(key, name, isHeadEnough);
    if (cached === 'absent') return undefined;
    this.lazyProgress?.restarts?.onRecord(name, cached.record);
    return cached.record;
  }

  private find(name: string, isHeadEnough: boolean): CachedRecord | 'absent' | undefined {
    const { state } = this.slot;
    if (this.isLocked(name)) return undefined;
    return isHeadEnough ? state.findHead(name) : state.find(name);
  }

  private loadOrFault(key: Buffer, name: string, headOnly: boolean): CachedRecord | 'absent' {
    if (!this.isLocked(name)) this.findMissing([key], headOnly);
    const cached = this.find(name, headOnly);
    if (cached === undefined) throw new PageFault([{ kind: 'record', key, headOnly }]);
    return cached;
  }

  readPage(page: PageId): TreePage {
    return this.view.readPage(page);
  }

  prefetchPages(generation: Generation, pages: readonly PageNumber[]): void {
    this.view.prefetchPages(generation, pages);
  }

  isFullyCached(generation: Generation): boolean {
    return this.view.isFullyCached(generation);
  }

  names(range: ScanRange): ScanIndexPage {
    return this.view.storedNames(range);
  }

  internal(name: string): { readonly value: Buffer | undefined } | undefined {
    const { locks, internal } = this.slot.state;
    const isLocked = this.isFenced || (!locks.isEmpty && locks.blocksRead(INTERNALS_LOCK));
    return isLocked ? undefined : { value: internal.get(name) };
  }

  async loadInternal(name: string): Promise<void> {
    if (this.isFenced) throw new Refused(RESTORING);
    if (this.internal(name) === undefined) throw new Blocked();
  }

  preload({ keys, heads }: DeclaredKeys): Promise<void> | undefined {
    if (this.slot.state.isFullyCached) return undefined;
    const needs = this.findMissing(keys, false).concat(this.findMissing(heads, true));
    // A key that cannot be read fails only the transaction that needs it.
    return needs.length === 0
      ? undefined
      : this.slot.loader.load(needs, new LoadProgress(), this).then(() => {});
  }

  async load(needs: readonly PageNeed[], { weight, readBytesMax }: LoadLimits): Promise<void> {
    const { slot, progress } = this;
    const [first] = needs;
    if (this.isFenced) throw new Refused(RESTORING);
    if (first?.kind === 'record' && this.isLocked(toKeyName(first.key))) throw new Blocked();
    if (first?.kind === 'range' && this.keyCount === undefined) throw new Blocked();
    if (first?.kind === 'range' && first.scanRange.count === 0) return;
    this.hasPins = true;
    progress.readBytesMax = readBytesMax;
    progress.onFault(needs, this, weight);
    const corruption = await slot.loader.load(needs, progress, this);
    if (corruption) {
      slot.unreadable.onReadFailed(corruption);
      throw new Refused(slot.unreadable.rejection);
    }
    if (progress.restarts?.isOverLimit) throw new Refused('replyTooLarge');
    slot.loader.onAttempt(progress);
  }

  endCommand(): void {
    this.progress.recordFaults = 0;
    this.progress.restarts = undefined;
  }

  isUntouched({ token, keys }: WatchedKeys): boolean {
    const names = keys.map(toKeyName);
    if (names.some((name) => this.isLocked(name))) throw new Blocked();
    return this.slot.state.watches.isUntouched(names, token);
  }

  track(nodeId: number, keys: readonly Buffer[]): void {
    this.slot.admission.trackKeys(nodeId, keys);
  }

  unpin(): void {
    if (this.hasPins) this.slot.loader.release(this);
    this.hasPins = false;
  }

  private findMissing(keys: readonly Buffer[], isHeadEnough: boolean): readonly PageNeed[] {
    this.hasPins = true;
    return this.slot.loader.missingRecordsOfEntry(keys, isHeadEnough, this);
  }

  /** A slot that is being restored counts as locked, so that `load` reports it. */
  private isLocked(name: string): boolean {
    const { locks } = this.slot.state;
    if (this.isFenced) return true;
    return !locks.isEmpty && (this.isReadOnly ? locks.blocksRead(name) : locks.blocksWrite(name));
  }
}

const CONFIRM = internalBatch({ kind: 'confirm', txnId: undefined });

/**
 * Confirms that this node has led the slots until now, which takes no round while it holds their leases. Throws or
 * rejects with `AttemptLost` otherwise.
 */
export function confirmLeaders(participants: readonly LocalParticipant[]): Promise<void> | undefined {
  const rounds: Promise<void>[] = [];
  const nowMs = participants[0]?.slot.env.monotonicMs();
  for (const { slot, term } of participants) {
    if (slot.raft.term === term && slot.admission.reads.confirmLease(nowMs)) continue;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const deadlineMs = slot.env.monotonicMs() + slot.settings.requestTimeoutMs;
    const request = {
      session: 'confirm',
      kind: 'read',
      allowFollowerRead: false,
      body: CONFIRM,
      deadlineMs,
    } as const;
    slot.execute(
      { ...request, done: ({ kind }) => (kind === 'done' ? resolve() : reject(new AttemptLost())) },
      term,
    );
    rounds.push(promise);
  }
  return rounds.length === 0 ? undefined : Promise.all(rounds).then(() => {});
}
