/**
 * Detects stalled operations, such as splits, merges and replica moves that make no progress. The placement
 * manager (PM) leader samples them once per second and keeps the timestamps in memory, so a newly elected
 * leader starts counting from zero.
 *
 * A long duration alone does not indicate a stall, because copying a large replica can take hours. Progress
 * means a completed step, a new member that gets closer to its leader, or a snapshot that gets further than
 * any previous attempt. Snapshots are queued, so work also counts as progressing while other work on the same
 * nodes progresses. An operator's request progresses when the work on its slots does.
 */
import { maxOf } from '../../util/lists.js';
import { plural } from '../../util/plural.js';
import { allGroups, type State } from '../model.js';
import { isRunning, isSplitOrMergeOperation, type Operation } from '../operations/operation.js';
import { operationView } from '../operations/views.js';
import type { HealthView } from './health-view.js';
import type { Risk } from './risks.js';
import { type SlotWork, unfinishedWork } from './slot-work.js';

export const STALLED_AFTER_MS = 60_000;
/** The limit for splits and merges is shorter, because clients may be waiting for them. */
export const SPLIT_MERGE_STALLED_AFTER_MS = 30_000;
/**
 * A leader counts the keys of a slot before splitting it, and reports no progress during that time. It is
 * assumed to count at least this fast.
 */
const KEYS_COUNTED_PER_MS = 10;
/** How long the furthest offset of a snapshot is remembered after its last attempt. */
const SNAPSHOT_PROGRESS_TTL_MS = 2 * STALLED_AFTER_MS;
/** The maximum number of stalled operations that are listed individually. */
const LISTED_MAX = 16;

interface TrackedWork {
  readonly work: SlotWork;
  /** The fewest log entries that the new members have been missing during the current stage of the work. */
  readonly minBacklog: number;
  /** The monotonic time of the last progress. */
  readonly progressMs: number;
}

interface Stall {
  readonly description: string;
  readonly forMs: number;
}

export class StalledOperations {
  /**
   * The unfinished work on individual slots (splits, merges and membership changes), keyed by kind and group
   * id.
   */
  private tracked = new Map<string, TrackedWork>();
  /** The running operations that operators requested, keyed by operation id. */
  private requests = new Map<number, { readonly stage: number; readonly progressMs: number }>();
  /** For each node, the last time that any work involving the node made progress. */
  private readonly nodeProgressMs = new Map<number, number>();
  /** The furthest offset that each snapshot has reached, keyed by receiving node and group. */
  private readonly snapshots = new Map<string, { readonly bytes: number; readonly seenMs: number }>();
  private stalls: readonly Stall[] = [];

  get count(): number {
    return this.stalls.length;
  }

  /** Whether the last observation found any unfinished work, stalled or not. */
  get hasUnfinishedWork(): boolean {
    return this.tracked.size + this.requests.size > 0;
  }

  risks(): readonly Risk[] {
    const texts = this.stalls
      .slice(0, LISTED_MAX)
      .map(
        ({ description, forMs }) => `${description} has made no progress for ${Math.floor(forMs / 1000)} s`,
      );
    if (this.count > LISTED_MAX)
      texts.push(
        `${plural(this.count - LISTED_MAX, 'more operation is', 'more operations are')} making no progress`,
      );
    return texts.map((text) => ({ kind: 'stalled', text }));
  }

  /** Discards all observations. Called while this PM is not the leader. */
  reset(): void {
    for (const map of [this.tracked, this.requests, this.nodeProgressMs, this.snapshots]) map.clear();
    this.stalls = [];
  }

  observe(state: State, view: HealthView, nowMs: number): void {
    this.observeSnapshots(view, nowMs);
    this.observeWork(unfinishedWork(state, view), nowMs);
    const progress = this.progressOfWork();
    const stalls = [...progress].flatMap(([work, progressMs]) => {
      const description = `table ${work.table.name}, slot ${work.slot}: the ${work.kind}`;
      return nowMs - progressMs >= stallLimitMs(work, view)
        ? [{ description, forMs: nowMs - progressMs }]
        : [];
    });
    this.stalls = [...this.observeRequests(state, progress, view, nowMs), ...stalls];
    if (this.tracked.size === 0) this.nodeProgressMs.clear();
  }

  private observeSnapshots(view: HealthView, nowMs: number): void {
    for (const [nodeId, { incomingSnapshots }] of view.observations)
      for (const { groupId, bytes } of incomingSnapshots) {
        const key = `${nodeId}/${groupId}`;
        const furthest = this.snapshots.get(key)?.bytes ?? 0;
        this.snapshots.set(key, { bytes: Math.max(bytes, furthest), seenMs: nowMs });
        if (bytes > furthest) this.nodesProgressed([nodeId, view.leaderOf(groupId)?.nodeId ?? nodeId], nowMs);
      }
    for (const [key, { seenMs }] of this.snapshots)
      if (nowMs - seenMs > SNAPSHOT_PROGRESS_TTL_MS) this.snapshots.delete(key);
  }

  private observeWork(unfinished: readonly SlotWork[], nowMs: number): void {
    const previous = this.tracked;
    this.tracked = new Map();
    for (const work of unfinished) {
      const key = `${isSplitOrMerge(work) ? work.kind : 'members'}/${work.groupIds[0]}`;
      const before = previous.get(key);
      previous.delete(key);
      const tracked = this.advance(before, work, nowMs);
      if (tracked !== undefined) this.tracked.set(key, tracked);
    }
    for (const { work: finished } of previous.values()) this.nodesProgressed(finished.nodeIds, nowMs);
  }

  private advance(before: TrackedWork | undefined, work: SlotWork, nowMs: number): TrackedWork | undefined {
    // An election does not count as progress. A slot without a leader is not tracked as new work, because it
    // is reported as a separate risk.
    if (work.stage === undefined) return before;
    const isSameStage = before !== undefined && before.work.stage === work.stage;
    if (isSameStage && work.backlog >= before.minBacklog) return { ...before, work };
    if (before !== undefined) this.nodesProgressed(work.nodeIds, nowMs);
    return { work, minBacklog: work.backlog, progressMs: nowMs };
  }

  private nodesProgressed(nodeIds: readonly number[], nowMs: number): void {
    for (const nodeId of nodeIds) this.nodeProgressMs.set(nodeId, nowMs);
  }

  /**
   * Returns the time at which each piece of work last made progress, counting progress in the work that it is
   * waiting for.
   */
  private progressOfWork(): ReadonlyMap<SlotWork, number> {
    const progress = new Map<SlotWork, number>();
    const membersProgressMs = new Map<number, number>();
    for (const { work, progressMs } of this.tracked.values()) {
      if (isSplitOrMerge(work)) continue;
      const nodeTimesMs = work.nodeIds.map((nodeId) => this.nodeProgressMs.get(nodeId) ?? progressMs);
      const latestMs = Math.max(progressMs, maxOf(nodeTimesMs, progressMs));
      progress.set(work, latestMs);
      membersProgressMs.set(work.groupIds[0]!, latestMs);
    }
    // Splits and merges wait for the membership changes of their groups.
    for (const [key, tracked] of this.tracked) {
      const { work, progressMs } = tracked;
      if (!isSplitOrMerge(work)) continue;
      const membershipTimesMs = work.groupIds.map((groupId) => membersProgressMs.get(groupId) ?? progressMs);
      const latestMs = Math.max(progressMs, maxOf(membershipTimesMs, progressMs));
      this.tracked.set(key, { ...tracked, progressMs: latestMs });
      progress.set(work, latestMs);
    }
    return progress;
  }

  private observeRequests(
    state: State,
    progress: ReadonlyMap<SlotWork, number>,
    view: HealthView,
    nowMs: number,
  ): readonly Stall[] {
    const previous = this.requests;
    this.requests = new Map();
    return state.operations.filter(isRunning).flatMap((operation) => {
      const stage = operationStage(operation, state);
      const before = previous.get(operation.id);
      let progressMs = before?.stage === stage ? before.progressMs : nowMs;
      let allowedMs = STALLED_AFTER_MS;
      for (const [work, workProgressMs] of progress) {
        if (!isPartOf(work, operation)) continue;
        progressMs = Math.max(progressMs, workProgressMs);
        allowedMs = Math.max(allowedMs, stallLimitMs(work, view));
      }
      this.requests.set(operation.id, { stage, progressMs });
      if (nowMs - progressMs < allowedMs) return [];
      const { text } = operationView(state, operation, { copies: 0, keys: 0, bytes: 0 });
      return [{ description: `operation ${operation.id} (${text})`, forMs: nowMs - progressMs }];
    });
  }
}

function isSplitOrMerge({ kind }: SlotWork): boolean {
  return kind === 'split' || kind === 'merge';
}

function stallLimitMs(work: SlotWork, view: HealthView): number {
  if (!isSplitOrMerge(work)) return STALLED_AFTER_MS;
  const keys = work.kind === 'split' ? (view.leaderOf(work.groupIds[0]!)?.report.keys ?? 0) : 0;
  return SPLIT_MERGE_STALLED_AFTER_MS + keys / KEYS_COUNTED_PER_MS;
}

function isPartOf(work: SlotWork, { kind, groupId, tableId }: Operation): boolean {
  if (groupId !== undefined) return work.groupIds.includes(groupId);
  return kind === 'slots' ? work.table.tableId === tableId : !isSplitOrMerge(work);
}

/**
 * Returns a number that changes with each step of a request, even if the step finishes between two samples.
 */
function operationStage(operation: Operation, state: State): number {
  if (isSplitOrMergeOperation(operation))
    return state.tables.find(({ tableId }) => tableId === operation.tableId)?.slots ?? 0;
  return allGroups(state)
    .filter(({ groupId }) => groupId === (operation.groupId ?? groupId))
    .reduce((sum, { nextIncarnation = 1 }) => sum + nextIncarnation - 1, 0);
}
