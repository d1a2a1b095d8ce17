/**
 * Records how far the consistency check has got in each of the node's slots. Every replica computes the digests, so
 * every replica knows the position, and a pass resumes after a restart whichever node then leads the slot.
 */
import type { RowCursor } from '../../cluster/consistency.js';
import type { Timer } from '../../runtime/env.js';
import { encodeCheckedJson, readJson } from '../identity/json-files.js';
import type { NodeSlot } from '../node-slot.js';
import type { CheckerDeps } from './deps.js';

const HISTORY_FILE = 'verify.json';
/** A crash repeats at most this much of a pass. */
const SAVE_DELAY_MS = 5000;

interface SlotHistory {
  /** The Unix time at which the last pass ended or, before the first pass, at which the replica was first seen. */
  readonly sinceMs: number;
  /** The fraction of the period after which the slot is due. A random one spreads out the first passes. */
  readonly periodFraction: number;
  /** Where the pass in progress continues. The row is in base64. */
  readonly next?: { readonly row: string; readonly page: number };
}

export class CheckHistory {
  private byGroup: Record<number, SlotHistory> = {};
  private timer: Timer | undefined;
  private saved: Promise<void> = Promise.resolve();
  private isClosed = false;

  constructor(private readonly deps: CheckerDeps) {}

  async load(): Promise<void> {
    const advice = 'no action is needed, because the checks start over';
    const stored = await readJson<{ groups: object }>(this.deps.files, HISTORY_FILE, advice).catch(
      this.onFailed,
    );
    this.byGroup = { ...this.byGroup, ...stored?.groups };
  }

  close(): Promise<void> {
    this.isClosed = true;
    if (this.timer !== undefined) this.save();
    return this.saved;
  }

  /** Returns the Unix time at which the slot is due. An interrupted pass is due at once. */
  dueMs(slot: NodeSlot, periodMs: number): number {
    const { sinceMs, periodFraction, next } = this.get(slot);
    return next === undefined ? sinceMs + periodFraction * periodMs : 0;
  }

  cursor(slot: NodeSlot): RowCursor | undefined {
    const { next } = this.get(slot);
    return next && { row: Buffer.from(next.row, 'base64'), page: next.page };
  }

  /** `next` is undefined at the end of a pass. */
  advance(slot: NodeSlot, next: RowCursor | undefined): void {
    const history = { sinceMs: this.deps.env.wallMs(), periodFraction: 1 };
    this.set(
      slot,
      next ? { ...history, next: { row: next.row.toString('base64'), page: next.page } } : history,
    );
  }

  private get(slot: NodeSlot): SlotHistory {
    const { env } = this.deps;
    const nowMs = env.wallMs();
    const history = this.byGroup[slot.descriptor.groupId];
    // A time in the future, from a clock that was wrong, must not postpone the check.
    if (history !== undefined && history.sinceMs <= nowMs) return history;
    return this.set(slot, { periodFraction: env.random.float(), ...history, sinceMs: nowMs });
  }

  private set(slot: NodeSlot, history: SlotHistory): SlotHistory {
    this.byGroup[slot.descriptor.groupId] = history;
    if (!this.isClosed) this.timer ??= this.deps.env.after(SAVE_DELAY_MS, () => this.save());
    return history;
  }

  private save(): void {
    const { files, replicas } = this.deps;
    this.timer?.cancel();
    this.timer = undefined;
    this.byGroup = Object.fromEntries(
      Object.entries(this.byGroup).filter(([id]) => replicas.get(Number(id))),
    );
    const bytes = encodeCheckedJson({ groups: this.byGroup });
    this.saved = this.saved.then(() => files.writeFileAtomic(HISTORY_FILE, bytes)).catch(this.onFailed);
  }

  /** Without the file, passes only start over. */
  private readonly onFailed = (error: unknown): undefined =>
    void this.deps.env.log.warn('failed to keep the position of the consistency check', {
      why: String(error),
    });
}
