/**
 * Schedules and rate-limits the background consistency check, which compares the replicas of each slot
 * (shard). One complete check of a slot is a *pass*. A pass consists of *steps* that each compare a small
 * range of data, and is *clean* if it found all voters identical. A node checks the slots that it leads one
 * at a time, starting with the most overdue, and pauses after each step to stay within the configured byte
 * rate.
 *
 * A step wakes a quiesced slot, so a slot that has had no writes since its last clean pass is checked much
 * less often. Between passes, the only cost is an occasional scan of the node's replicas.
 */
import { NEW_PASS, type Pass } from '../../cluster/consistency.js';
import type { Timer } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';
import type { CheckerDeps } from './deps.js';

/** Number of check intervals between two passes over an unchanged slot. */
const IDLE_INTERVALS = 24;
/** How many times per check interval the replicas are scanned for due slots, within the two limits below. */
const SCANS_PER_INTERVAL = 60;
const SCAN_MS_MIN = 100;
const SCAN_MS_MAX = 60_000;

interface CheckHistory {
  /** When the last pass ended or, before the first pass, when this node first led the slot. */
  readonly sinceMs: number;
  /** The applied index at that time, or undefined if the last pass was not clean. */
  readonly index: number | undefined;
  /**
   * The fraction of the period after which the slot is due. It is random for the first pass, to spread out
   * slots that were opened together.
   */
  readonly periodFraction: number;
  /** The pass in progress. It resumes after an interruption, such as a split. */
  pass: Pass;
}

export class Schedule {
  private readonly histories = new WeakMap<NodeSlot, CheckHistory>();
  /** The slots that were due at the last scan, with the most overdue last. */
  private due: NodeSlot[] = [];
  private lastStepMs = Number.NEGATIVE_INFINITY;
  private timer: Timer | undefined;
  private isClosed = false;

  constructor(
    private readonly deps: CheckerDeps,
    /** Runs one step of a pass. Returns undefined if the slot cannot be checked right now. */
    private readonly step: (slot: NodeSlot, pass: Pass) => Promise<Pass | undefined>,
  ) {}

  start(): void {
    this.runAfter(this.scanIntervalMs);
  }

  close(): void {
    this.isClosed = true;
    this.timer?.cancel();
  }

  /**
   * Records a completed pass. This includes on-demand passes, which therefore postpone the next background
   * pass.
   */
  passFinished(slot: NodeSlot, isClean: boolean): void {
    const index = isClean ? slot.appliedPosition.index : undefined;
    this.histories.set(slot, {
      sinceMs: this.deps.env.monotonicMs(),
      index,
      periodFraction: 1,
      pass: NEW_PASS,
    });
    this.due = this.due.filter((other) => other !== slot);
  }

  private get scanIntervalMs(): number {
    const { intervalMs } = this.deps.node.settings.verify;
    return Math.min(SCAN_MS_MAX, Math.max(SCAN_MS_MIN, intervalMs / SCANS_PER_INTERVAL));
  }

  private runAfter(delayMs: number): void {
    if (this.isClosed) return;
    const run = (): void => void this.run().then((nextMs) => this.runAfter(nextMs), this.deps.fatal);
    this.timer = this.deps.env.after(delayMs, run);
  }

  /**
   * Runs a step if one is due, and returns the delay until the next call. The rate is read on every call
   * because CONFIG SET can change it.
   */
  private async run(): Promise<number> {
    const { env, node, replicas } = this.deps;
    const { bytesPerSecond, stepBytes } = node.settings.verify;
    if (bytesPerSecond === 0 || replicas.diskLow) {
      this.due = [];
      return this.scanIntervalMs;
    }
    const pauseMs = (1000 * stepBytes) / bytesPerSecond;
    const waitMs = this.lastStepMs + pauseMs - env.monotonicMs();
    if (waitMs >= 1) return Math.min(waitMs, this.scanIntervalMs);
    if (this.due.length === 0) this.due = this.findDue();
    const slot = this.due.at(-1);
    if (slot === undefined) return this.scanIntervalMs;
    this.lastStepMs = env.monotonicMs();
    const history = this.histories.get(slot)!;
    const pass = await this.step(slot, history.pass);
    if (pass !== undefined) history.pass = pass;
    else if (this.due.at(-1) === slot) this.due.pop();
    return pass === undefined && this.due.length === 0 ? this.scanIntervalMs : 0;
  }

  private findDue(): NodeSlot[] {
    const { env, node, replicas } = this.deps;
    const nowMs = env.monotonicMs();
    const due: { readonly slot: NodeSlot; readonly dueMs: number }[] = [];
    for (const slot of replicas.all) {
      if (!slot.isLeaderUpToDate) continue;
      const { index } = slot.appliedPosition;
      const history = this.histories.get(slot);
      if (history === undefined) {
        this.histories.set(slot, {
          sinceMs: nowMs,
          index,
          periodFraction: env.random.float(),
          pass: NEW_PASS,
        });
        continue;
      }
      const periodMs = node.settings.verify.intervalMs * (history.index === index ? IDLE_INTERVALS : 1);
      const dueMs = history.sinceMs + history.periodFraction * periodMs;
      if (dueMs <= nowMs && slot.status.configuration.voters.length > 1) due.push({ slot, dueMs });
    }
    return due.sort((a, b) => b.dueMs - a.dueMs).map(({ slot }) => slot);
  }
}
