/**
 * Paces the background check. A node checks the slots that it leads one at a time, the most overdue first, and pauses after each step for
 * as long as its byte rate demands.
 *
 * A step wakes a quiesced slot, so a slot that nobody wrote to since its last clean pass is checked much less often than others. Between
 * passes the only cost is one scan of the node's replicas now and then.
 */
import { NEW_PASS, type Pass } from '../../cluster/consistency.js';
import type { Timer } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';
import type { CheckerDeps } from './deps.js';

/** How many intervals lie between two passes over an unchanged slot. */
const IDLE_INTERVALS = 24;
/** How often the replicas are scanned for due slots within one interval, as far as the two limits allow. */
const SCANS_PER_INTERVAL = 60;
const SCAN_MS_MIN = 100;
const SCAN_MS_MAX = 60_000;

interface CheckHistory {
  /** The end of the last pass or, before the first, the time when this node first led the slot. */
  readonly sinceMs: number;
  /** The applied index at that time; undefined if the last pass was not clean. */
  readonly index: number | undefined;
  /** The share of the period after which the slot is due. It is random at first, to spread slots that were opened together. */
  readonly periodFraction: number;
  /** The pass in progress. It resumes after an interruption, such as a split. */
  pass: Pass;
}

export class Schedule {
  private readonly histories = new WeakMap<NodeSlot, CheckHistory>();
  /** The slots that were due at the last scan, the most overdue last. */
  private due: NodeSlot[] = [];
  private lastStepMs = Number.NEGATIVE_INFINITY;
  private timer: Timer | undefined;
  private isClosed = false;

  constructor(
    private readonly deps: CheckerDeps,
    /** Returns undefined if the slot cannot be checked now. */
    private readonly step: (slot: NodeSlot, pass: Pass) => Promise<Pass | undefined>,
  ) {}

  start(): void {
    this.runAfter(this.scanIntervalMs);
  }

  close(): void {
    this.isClosed = true;
    this.timer?.cancel();
  }

  /** Called for every finished pass, so that one on request also postpones the next background pass. */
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

  /** Takes a step if one is due, and returns the time until the next call. The rate is read each time, because CONFIG SET changes it. */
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
