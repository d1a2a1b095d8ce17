/** Runs the merges of stored runs as background jobs. Their output goes through the log as it is written. */

import { LOOP_BUDGET_MS, pause } from '../../runtime/env.js';
import type { Job } from '../../runtime/jobs/job.js';
import { Reservation } from '../../runtime/memory/account.js';
import { partitionPoint, sumOf } from '../../util/lists.js';
import { straddles } from '../state/records.js';
import type { WriterId } from '../state/steps.js';
import type { Run } from '../storage/run.js';
import { RunWriter } from '../storage/run-writer.js';
import type { Segment } from '../storage/segment.js';
import { Task } from '../storage/task.js';
import { MERGE_BUFFER_BYTES } from './cell-writer.js';
import { backlogOf, type MergePlan, planCleanup, planGrowth } from './merge-policy.js';
import { KeyWriter } from './run-builder.js';
import { type MergeOutput, merge, type Placer } from './run-merger.js';
import type { SegmentSet } from './segment-set.js';
import type { StepLog } from './step-log.js';

/** With two, small merges continue during a long one. */
const MERGES_MAX = 2;
const MEMORY_POLL_MS = 50;
const FLUSHED_BLOCKS = 64;
/** With this many runs awaiting a merge, merges no longer rest. Beyond it, writes are slowed down. */
const BACKLOG_RUNS = 36;
/** A split is waiting, and is often needed because the node is busy. */
const DIVISION_DEBT = 0.8;
export const DEBT_MAX = 1.8;

export interface MergeOwner {
  readonly id: WriterId;
  /** True if the index has not been written for a while. */
  readonly isIdle: boolean;
  readonly isClosed: boolean;
  onMerged(): void;
}

export class BackgroundMerges {
  /** The outputs of each running merge, whose rows are not garbage. */
  readonly running = new Map<MergePlan, RunWriter[]>();
  /** The bases of the segments that a merge could not read. */
  private readonly unreadable = new WeakSet<Run>();

  constructor(
    private readonly set: SegmentSet,
    private readonly log: StepLog,
    private readonly owner: MergeOwner,
  ) {}

  startDue(): void {
    while (this.running.size < MERGES_MAX) {
      const plan = this.plan();
      if (plan === undefined) return;
      void this.run(plan);
    }
  }

  /**
   * The stored runs of the segments that a merge may take. A segment waits until its first patch is stored, because that may
   * have been carried over from a merge, and delete documents whose new versions are already in other stored segments.
   */
  private get available(): readonly Segment[] {
    const busy = new Set(
      [...this.running.keys()].flatMap(({ segments }) => segments.map(({ base }) => base)),
    );
    return this.set.segments
      .filter(({ base }) => base.isStored && !busy.has(base) && !this.unreadable.has(base))
      .filter(({ runs }) => runs[1]?.isStored !== false)
      .map((segment) =>
        segment.withRuns(
          segment.runs.slice(
            0,
            partitionPoint(segment.runs.length, (at) => segment.runs[at]!.isStored),
          ),
        ),
      );
  }

  private plan(): MergePlan | undefined {
    const {
      available,
      set: { boundary, host },
    } = this;
    const straddling = available.find(({ extent }) => straddles(extent, boundary));
    const division = straddling && { segments: [straddling], firstRun: 0 };
    const growth = host.isDiskLow
      ? undefined
      : planGrowth(
          available,
          boundary,
          this.owner.isIdle && this.running.size === 0 && boundary === undefined,
        );
    return growth ?? division ?? planCleanup(available);
  }

  private get debt(): number {
    const { segments, boundary } = this.set;
    const readable = segments.filter(({ base }) => base.isStored && !this.unreadable.has(base));
    const isDividing = readable.some(({ extent }) => straddles(extent, boundary));
    return Math.max(isDividing ? DIVISION_DEBT : 0, Math.min(DEBT_MAX, backlogOf(readable) / BACKLOG_RUNS));
  }

  private async run(plan: MergePlan): Promise<void> {
    const { set } = this;
    const { env, subject } = set.host;
    const memory = new Reservation(env.memory.searchMerges);
    this.running.set(plan, []);
    try {
      const outputs = await env.jobs.run(
        { kind: 'index-merge', subject, debt: () => this.debt },
        async (job) => {
          const bytes = Math.min(MERGE_BUFFER_BYTES, 4 * sumOf(plan.segments, (segment) => segment.bytes));
          // There is always room for a second merge, or writes would be slowed down for as long as a large one takes.
          while (memory.account.usedBytes > Math.max(memory.account.limitBytes, 1.5 * MERGE_BUFFER_BYTES))
            await job.wait(pause(env, MEMORY_POLL_MS));
          memory.resize(bytes);
          const written = [];
          for (const place of plan.firstRun > 0 ? [set.host.positionOf] : set.placers())
            written.push(await this.write(job, plan, place, memory));
          return written;
        },
      );
      // The job is canceled when the node stops.
      if (outputs === undefined) return;
      await set.exclusive(() => set.install(plan, outputs));
    } catch (error) {
      for (const { base } of plan.segments) this.unreadable.add(base);
      // The runs of a closed writer may have been deleted.
      if (!this.owner.isClosed) set.host.onFailed(error);
    } finally {
      memory.release();
      this.running.delete(plan);
    }
    this.owner.onMerged();
  }

  private async write(
    job: Job,
    plan: MergePlan,
    place: Placer,
    memory: Reservation,
  ): Promise<MergeOutput | undefined> {
    const { host, index, settings, checkOpen } = this.set;
    const out: RunWriter = new RunWriter(settings.blockBytes, () =>
      this.log.nameRun((keys.extent ?? plan.segments[0]!.extent).anchor),
    );
    const keys = new KeyWriter(out);
    this.running.get(plan)!.push(out);
    const flush = (): Promise<void> =>
      job.wait(this.log.putBlocks(this.owner.id, out.requireName(), out.output.splice(0)));
    let stepMs: number | undefined;
    const rest = (): Promise<void> | undefined =>
      out.output.length >= FLUSHED_BLOCKS ? flush() : job.yieldIfDue(stepMs);
    const resume = (): void => {
      checkOpen();
      stepMs = job.debt >= 1 ? LOOP_BUDGET_MS : undefined;
    };
    const task = new Task(host, () => rest()?.then(resume));
    const output = await merge(
      { index, settings, task, out, memory, random: host.env.random },
      plan,
      keys,
      place,
    );
    if (output !== undefined) await flush();
    return output;
  }
}
