/**
 * Maintains one index on the slot's leader. Writes collect in memory. A *refresh* turns them into runs when a query needs
 * them, and a *commit* replicates those runs and shortens the journal. A new leader starts from the latest commit, and
 * reads the documents in the journal again.
 */

import { LOOP_BUDGET_MS, pause, type Timer } from '../../runtime/env.js';
import { Reservation } from '../../runtime/memory/account.js';
import type { Position } from '../../slot/model/position.js';
import { type IndexedState, type IndexHost, StateReplaced } from '../../slot/model/secondary-index.js';
import type { ConcurrencyLimiter } from '../concurrency-limiter.js';
import { coversKey, type IndexDefinition } from '../index/definition.js';
import { Journal } from '../state/journal.js';
import {
  type Manifest,
  readManifest,
  type ScanProgress,
  type SegmentEntry,
  straddles,
} from '../state/records.js';
import type { WriterId } from '../state/steps.js';
import type { Run } from '../storage/run.js';
import type { Segment } from '../storage/segment.js';
import { timeSlices } from '../storage/task.js';
import { BackgroundMerges, DEBT_MAX, type MergeOwner } from './background-merges.js';
import type { Change } from './content.js';
import { PendingChanges } from './pending-changes.js';
import { SegmentSet } from './segment-set.js';
import { INDEX_SETTINGS } from './settings.js';
import type { StepLog } from './step-log.js';

const KEYS_PER_STEP = 128;
const BYTES_PER_STEP = 512 * 1024;
/** Writes are slowed down once this many batches await a commit. */
const BATCHES_MAX = 2;
/** A new leader reads a document for each entry of the journal, even if the write changed nothing in the index. */
const COST_PER_JOURNAL_BYTE = 16;
/** A split that has not asked for this long has been abandoned. */
const BOUNDARY_MS = 120_000;
const SCAN_JOB = { kind: 'indexing', urgentAfterMs: 60_000 } as const;

/** A running query. */
export interface SnapshotHolder {
  /** The runs of these segments must not be deleted. */
  segments: readonly Segment[];
  /** Called before a document changes. May throw `PageFault`. */
  beforeWrite(slot: IndexedState, key: string): void;
}

export interface WriterOwner {
  readonly host: IndexHost;
  readonly log: StepLog;
  readonly commits: Pick<ConcurrencyLimiter, 'run'>;
  collectGarbage(): void;
  onWriterFailed(writer: IndexWriter, error: unknown): void;
}

export class IndexWriter implements MergeOwner {
  readonly id: WriterId;
  readonly set: SegmentSet;
  readonly changes: PendingChanges;
  readonly queries = new Set<SnapshotHolder>();
  /** Resolves when the journal has been read. */
  readonly ready: Promise<void>;
  isIdle = false;
  isClosed = false;
  private readonly host: IndexHost;
  private readonly journal: Journal;
  private readonly merges: BackgroundMerges;
  private readonly memory: Reservation;
  /** The runs that may have blocks in the cache. */
  private readonly storedRuns = new Set<Run>();
  private unopened: readonly SegmentEntry[];
  private scan: ScanProgress | undefined;
  /** What the latest commit covered. */
  private committed: { readonly journalFrom: number; readonly bytes: number };
  private committing: Promise<void> | undefined;
  private committingSegments: readonly Segment[] = [];
  private isCommitWanted = false;
  private timer: Timer | undefined;
  private boundaryUntilMs = 0;
  private hasRecentWrites = false;

  constructor(
    private readonly owner: WriterOwner,
    index: IndexDefinition,
    manifest: Manifest,
  ) {
    const { host, log } = owner;
    this.host = host;
    this.id = { indexId: index.id, epoch: manifest.epoch };
    this.set = new SegmentSet(host, index, host.settings ?? INDEX_SETTINGS, () => this.checkOpen());
    this.journal = new Journal(host.records, index.id);
    this.changes = new PendingChanges(index, this.journal.read(manifest.journalFrom));
    this.merges = new BackgroundMerges(this.set, log, this);
    this.memory = new Reservation(host.env.memory.searchBuffer);
    this.scan = manifest.scan;
    this.unopened = manifest.segments;
    this.committed = { journalFrom: manifest.journalFrom, bytes: 0 };
    this.ready = this.set.exclusive(() => this.recover());
    this.ready.then(() => this.backfill()).catch(this.fail);
  }

  onWrite(key: string, change: Change | undefined): void {
    if (change !== undefined) this.changes.add(key, change);
    this.onChanged();
  }

  /** Gives the query the segments as of this call, which must follow `ready`. The caller must `release` it. */
  acquire(query: SnapshotHolder): Promise<void> {
    const changes = this.changes.take();
    this.queries.add(query);
    const refreshed = this.set.exclusive(async () => {
      await this.set.refresh(changes);
      query.segments = this.set.segments;
    });
    refreshed.catch(this.fail);
    return refreshed;
  }

  release(query: SnapshotHolder): void {
    this.queries.delete(query);
    if (query.segments !== this.set.segments) this.owner.collectGarbage();
    if (this.isClosed) this.close();
  }

  /** Works toward segments that are all on one side of a split key. Returns true once they are. */
  divideAt(boundary: Position): boolean {
    this.set.boundary = boundary;
    this.boundaryUntilMs = this.host.env.monotonicMs() + BOUNDARY_MS;
    this.merges.startDue();
    return ![...this.set.segments, ...this.committingSegments].some(({ extent }) =>
      straddles(extent, boundary),
    );
  }

  onMerged(): void {
    if (this.isClosed) return;
    this.trackRuns();
    void this.commit();
  }

  /** Returns the names of the runs that are in use, and removes all others from the cache. */
  retainUsedRuns(): readonly (string | undefined)[] {
    const holders = [
      this.set,
      { segments: this.committingSegments },
      ...this.queries,
      ...this.merges.running.keys(),
    ];
    const used = new Set(holders.flatMap(({ segments }) => segments.flatMap(({ runs }) => runs)));
    for (const run of this.storedRuns)
      if (!used.has(run) && this.storedRuns.delete(run)) this.set.cache.discard(run.cached);
    return [...used, ...[...this.merges.running.values()].flat()]
      .map(({ name }) => name)
      .concat(this.unopened.flatMap(({ runs }) => runs));
  }

  close(): void {
    this.isClosed = true;
    this.timer?.cancel();
    this.memory.release();
    for (const run of this.storedRuns) this.set.cache.discard(run.cached);
  }

  private checkOpen(): void {
    this.host.checkState();
    if (this.isClosed || readManifest(this.host.records, this.id.indexId)?.epoch !== this.id.epoch)
      throw new StateReplaced();
  }

  private readonly fail = (error: unknown): void => {
    if (!this.isClosed) this.owner.onWriterFailed(this, error);
  };

  private trackRuns(): void {
    for (const { runs } of this.set.segments)
      for (const run of runs) if (run.name !== undefined) this.storedRuns.add(run);
  }

  private async recover(): Promise<void> {
    const { host, changes, set } = this;
    const [keys, slices] = [changes.unreadKeys, timeSlices(host.env, LOOP_BUDGET_MS)];
    await set.open(this.unopened);
    this.unopened = [];
    this.trackRuns();
    for (let [at, count, refreshedBytes] = [0, 8, 0]; at < keys.length; await slices()) {
      const { totalBytes } = changes;
      await changes.load(host, keys.slice(at, at + count));
      this.checkOpen();
      at += count;
      count = Math.min(
        KEYS_PER_STEP,
        Math.ceil((count * BYTES_PER_STEP) / Math.max(1, changes.totalBytes - totalBytes)),
      );
      if (changes.totalBytes - refreshedBytes < set.settings.batchBytes) continue;
      refreshedBytes = changes.totalBytes;
      await set.refresh(changes.take());
    }
    this.onChanged();
  }

  private async backfill(): Promise<void> {
    const { host, set } = this;
    if (this.scan === undefined) return;
    await host.env.jobs.run(
      { ...SCAN_JOB, subject: host.subject, isNeeded: () => !this.isClosed },
      async (job) => {
        for (; this.scan !== undefined; await job.yield()) {
          if (host.isDiskLow) await job.wait(pause(host.env, set.settings.commitDelayMs));
          const batch = host.isDiskLow ? undefined : await host.listKeys(this.scan.from, KEYS_PER_STEP);
          if (batch === undefined) continue;
          for (
            const covered = batch.keys.filter(({ name }) => coversKey(set.index, name));
            covered.length > 0;
          ) {
            let count = 0;
            for (let bytes = 0; count < covered.length && bytes < BYTES_PER_STEP; count++)
              bytes += covered[count]!.bytes;
            await this.changes.load(
              host,
              covered.splice(0, count).map(({ name }) => name),
            );
            if (this.fill >= 1) await this.commit();
          }
          const done = this.scan.done + batch.keys.length;
          this.scan = batch.next === undefined ? undefined : { from: batch.next, done };
          job.progress(done, Math.max(done, host.keyCount));
          this.onChanged();
        }
        await this.commit();
      },
    );
  }

  private get uncommittedBytes(): number {
    return this.changes.totalBytes - this.committed.bytes;
  }

  /** A commit is due at 1. When the node's indexes together have too many changes, their batches become smaller. */
  private get fill(): number {
    const { usedBytes, limitBytes } = this.memory.account;
    const bytes = Math.max(
      this.uncommittedBytes,
      COST_PER_JOURNAL_BYTE * (this.journal.end - this.committed.journalFrom),
    );
    return (bytes / this.set.settings.batchBytes) * Math.max(1, usedBytes / limitBytes) ** 4;
  }

  private onChanged(): void {
    if (this.isClosed) return;
    this.memory.resize(this.uncommittedBytes);
    [this.hasRecentWrites, this.isIdle] = [true, false];
    if (this.timer === undefined) this.startTimer();
    if (this.committing === undefined && this.fill >= 1) void this.commit();
  }

  private startTimer(): void {
    const { committed } = this;
    this.hasRecentWrites = false;
    this.timer = this.host.env.after(this.set.settings.commitDelayMs, () => {
      if (this.host.env.monotonicMs() > this.boundaryUntilMs) this.set.boundary = undefined;
      const hasWork = this.fill > 0 || this.scan !== undefined;
      if (hasWork && this.committed === committed && this.committing === undefined) void this.commit();
      if (this.hasRecentWrites || hasWork) return this.startTimer();
      [this.timer, this.isIdle] = [undefined, true];
      this.merges.startDue();
    });
  }

  /** Requests a commit. Resolves when one has ended, which may be an earlier one. */
  private commit(): Promise<void> {
    this.isCommitWanted = true;
    this.committing ??= this.runCommit()
      .catch(this.fail)
      .then(() => {
        this.committing = undefined;
        if (!this.isClosed && (this.isCommitWanted || this.fill >= 1)) void this.commit();
      });
    return this.committing;
  }

  private async runCommit(): Promise<void> {
    const { owner } = this;
    const { env, subject } = this.host;
    // Like a checkpoint, a commit is never paced. The job only turns its backlog into backpressure.
    const job = env.jobs.open({
      kind: 'index-commit',
      subject,
      debt: () => Math.min(DEBT_MAX, this.fill / BATCHES_MAX),
    });
    try {
      await this.ready;
      await owner.commits.run(() => this.storeChanges());
    } finally {
      job.end();
    }
    this.memory.resize(this.uncommittedBytes);
    this.merges.startDue();
    owner.collectGarbage();
  }

  private async storeChanges(): Promise<void> {
    const { set, changes, owner, id } = this;
    this.isCommitWanted = false;
    const [batch, journalFrom, bytes, scan] = [
      changes.take(),
      this.journal.end,
      changes.totalBytes,
      this.scan,
    ];
    await set.exclusive(async () => {
      await set.refresh(batch, true);
      this.committingSegments = set.segments;
      for (const { runs, extent } of set.segments)
        for (const run of runs) run.name ??= owner.log.nameRun(extent.anchor);
      this.trackRuns();
    });
    const unstored = this.committingSegments.flatMap(({ runs }) => runs).filter(({ isStored }) => !isStored);
    await Promise.all(
      unstored.map(({ name, blocks }) => owner.log.putBlocks(id, name!, [...blocks!.entries()])),
    );
    const segments = this.committingSegments.map(({ extent, runs }) => ({
      ...extent,
      runs: runs.map(({ name }) => name!),
    }));
    await owner.log.append({ kind: 'commit', ...id, segments, journalFrom, scan }, set.checkOpen);
    this.checkOpen();
    for (const run of unstored) run.blocks = undefined;
    [this.committed, this.committingSegments] = [{ journalFrom, bytes }, []];
  }
}
