/**
 * Runs the consistency check as a background job. One complete check of a slot is a *pass*, which is *clean* if it
 * found all voters identical. A node checks the due slots that it leads one at a time, and then rests.
 *
 * A pass wakes a quiesced slot, so a slot that has had no writes since its last clean pass is checked much less often.
 */
import { NEW_PASS, type Pass } from '../../cluster/consistency.js';
import type { Job } from '../../runtime/jobs/job.js';
import { RecurringJob } from '../../runtime/jobs/recurring-job.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import type { CheckerDeps } from './deps.js';
import type { CheckHistory } from './history.js';

/** Number of check intervals between two passes over an unchanged slot. */
const IDLE_INTERVALS = 24;
/** How many times per check interval the replicas are scanned for due slots, within the two limits below. */
const SCANS_PER_INTERVAL = 60;
const SCAN_MS_MIN = 100;
const SCAN_MS_MAX = 60_000;
/** A node rests this many times as long as it has worked. Otherwise a large node would always have due slots. */
const REST_FACTOR = 4;
const REST_MS_MAX = 7 * 24 * 3_600_000;
/** The start of a pass that another leader began is unknown. This index precedes all findings, and so clears none. */
const UNKNOWN_START_INDEX = 1;

export class Schedule {
  /** The applied index at the end of the last pass, or undefined if that pass was not clean. */
  private readonly cleanIndexes = new WeakMap<NodeSlot, number | undefined>();
  private readonly job: RecurringJob;
  private workedMs = 0;

  constructor(
    private readonly deps: CheckerDeps,
    private readonly history: CheckHistory,
    /** Runs one step of a pass. Returns undefined if the slot cannot be checked right now. */
    private readonly step: (slot: NodeSlot, pass: Pass, bytes: number) => Promise<Pass | undefined>,
  ) {
    const spec = { kind: 'verify', limit: deps.node.settings.verify } as const;
    this.job = new RecurringJob(deps.env, spec, (job) => this.checkDueSlots(job), deps.fatal);
  }

  /** Rests in proportion to the work since the last call, and then looks for due slots. */
  scheduleScan(): void {
    const { intervalMs } = this.deps.node.settings.verify;
    const scanMs = Math.min(SCAN_MS_MAX, Math.max(SCAN_MS_MIN, intervalMs / SCANS_PER_INTERVAL));
    this.job.wakeAfter(
      Math.max(scanMs, Math.min(REST_FACTOR * this.workedMs, IDLE_INTERVALS * intervalMs, REST_MS_MAX)),
    );
    this.workedMs = 0;
  }

  close(): void {
    void this.job.close();
  }

  /** This includes on-demand passes, which therefore postpone the next background pass. */
  passFinished(slot: NodeSlot, { startIndex }: Pass, isClean: boolean): void {
    const isProven = isClean && startIndex !== UNKNOWN_START_INDEX;
    this.cleanIndexes.set(slot, isProven ? slot.appliedPosition.index : undefined);
    this.history.advance(slot, undefined);
  }

  /** A step costs a round of replication, so a node without clients takes larger ones. */
  stepBytes(bytesPerSecond = Number.POSITIVE_INFINITY): number {
    const { stepBytes, idleStepBytes = stepBytes } = this.deps.node.settings.verify;
    return this.deps.env.jobs.isIdle && bytesPerSecond > idleStepBytes ? idleStepBytes : stepBytes;
  }

  private get isEnabled(): boolean {
    return this.deps.node.settings.verify.bytesPerSecond > 0 && !this.deps.replicas.diskLow;
  }

  private async checkDueSlots(job: Job): Promise<void> {
    const due = this.isEnabled ? [...this.deps.replicas.all].filter((slot) => this.isDue(slot)) : [];
    due.sort((a, b) => this.dueMs(a) - this.dueMs(b));
    job.total = due.reduce((keys, { state }) => keys + state.keys, 0);
    for (const slot of due) if (this.isDue(slot)) await this.check(slot, job);
    this.scheduleScan();
  }

  private async check(slot: NodeSlot, job: Job): Promise<void> {
    const { env, node } = this.deps;
    const { done } = job;
    let workedMs = 0;
    for (let pass: Pass | undefined = this.resume(slot); !pass.isDone; await job.yield()) {
      const bytes = this.stepBytes(node.settings.verify.bytesPerSecond);
      const startMs = env.monotonicMs();
      pass = this.isEnabled ? await this.step(slot, pass, bytes) : undefined;
      if (pass === undefined) return;
      workedMs += env.monotonicMs() - startMs;
      job.charge(bytes);
      job.progress(Math.min(job.total, done + Math.min(slot.state.keys, pass.rows)));
    }
    this.workedMs += workedMs;
  }

  private resume(slot: NodeSlot): Pass {
    const cursor = this.history.cursor(slot);
    const checkedNodeIds = slot.status.configuration.voters.map(nodeIdOf);
    return cursor ? { ...NEW_PASS, ...cursor, startIndex: UNKNOWN_START_INDEX, checkedNodeIds } : NEW_PASS;
  }

  private isDue(slot: NodeSlot): boolean {
    const isCheckable = slot.isLeaderUpToDate && slot.status.configuration.voters.length > 1;
    return isCheckable && this.dueMs(slot) <= this.deps.env.wallMs();
  }

  private dueMs(slot: NodeSlot): number {
    const { index } = slot.appliedPosition;
    if (!this.cleanIndexes.has(slot)) this.cleanIndexes.set(slot, index);
    const intervals = this.cleanIndexes.get(slot) === index ? IDLE_INTERVALS : 1;
    return this.history.dueMs(slot, intervals * this.deps.node.settings.verify.intervalMs);
  }
}
