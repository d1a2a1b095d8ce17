/**
 * The node's side of SAVE, BGSAVE and LASTSAVE. A save completes once the storage engine has every committed
 * entry that the node's replicas had applied when the save started.
 *
 * Ordinary checkpoints do not advance LASTSAVE. They run every few seconds, so a script that waits for
 * LASTSAVE to change would often mistake an earlier checkpoint for the one that it requested.
 */
import type { SavesView } from '../../commands/server/node-admin.js';
import type { Env, Timer } from '../../runtime/env.js';

interface SavedReplica {
  readonly status: { readonly appliedIndex: number; readonly commitIndex: number };
  readonly stored: { readonly meta: { readonly appliedIndex: number } } | undefined;
}

/** The components of a node that a save uses. */
export interface SavedNode {
  readonly stopping: boolean;
  readonly checkpointer: { runRound(): Promise<void> };
  readonly replicas: { readonly all: Iterable<SavedReplica> };
}

/** A round skips a replica that is in the middle of an entry, so a save may need several. */
const ROUNDS_MAX = 100;
const ROUND_PAUSE_MS = 100;
/** Redis' default save point. It keeps alerts on the age of `rdb_last_save_time` from firing. */
const PERIODIC_SAVE_INTERVAL_MS = 3_600_000;

export class Saves implements SavesView {
  /** As in Redis, this is the node's start time until the first save. */
  lastSaveSeconds: number;
  private backgroundStartMs: number | undefined;
  private lastBackgroundSeconds = -1;
  private hasFailed = false;
  private count = 0;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'log' | 'monotonicMs' | 'wallMs'>,
    /** Returns undefined while the node is loading its data. */
    private readonly node: () => SavedNode | undefined,
  ) {
    this.lastSaveSeconds = this.nowSeconds();
  }

  get isBackgroundSaveRunning(): boolean {
    return this.backgroundStartMs !== undefined;
  }

  async save(): Promise<boolean> {
    const isSaved = await this.checkpoint();
    // A client may be waiting for LASTSAVE to report the end of a background save that started later.
    if (!this.isBackgroundSaveRunning) this.recordOutcome(isSaved);
    return isSaved;
  }

  async saveInBackground(): Promise<void> {
    const startMs = this.env.monotonicMs();
    this.backgroundStartMs = startMs;
    const isSaved = await this.checkpoint();
    // LASTSAVE has a resolution of one second, and scripts poll until it changes.
    while (isSaved && this.nowSeconds() === this.lastSaveSeconds)
      await this.sleep(1000 - (this.env.wallMs() % 1000));
    this.recordOutcome(isSaved);
    this.lastBackgroundSeconds = this.secondsSince(startMs);
    this.backgroundStartMs = undefined;
  }

  startPeriodicSaves(): void {
    this.timer = this.env.after(PERIODIC_SAVE_INTERVAL_MS, () => {
      void this.save();
      this.startPeriodicSaves();
    });
  }

  stopPeriodicSaves(): void {
    this.timer?.cancel();
  }

  /** Returns the fields for INFO persistence. */
  infoFields(): readonly (readonly [string, string])[] {
    const { backgroundStartMs: startMs } = this;
    return [
      ['rdb_bgsave_in_progress', startMs === undefined ? '0' : '1'],
      ['rdb_last_save_time', String(this.lastSaveSeconds)],
      ['rdb_last_bgsave_status', this.hasFailed ? 'err' : 'ok'],
      ['rdb_last_bgsave_time_sec', String(this.lastBackgroundSeconds)],
      ['rdb_current_bgsave_time_sec', String(startMs === undefined ? -1 : this.secondsSince(startMs))],
      ['rdb_saves', String(this.count)],
    ];
  }

  private async checkpoint(): Promise<boolean> {
    const node = this.node();
    if (node === undefined) return false;
    const targets = new Map<SavedReplica, number>();
    for (const replica of node.replicas.all)
      targets.set(replica, Math.min(replica.status.appliedIndex, replica.status.commitIndex));
    const isBehind = (replica: SavedReplica): boolean =>
      (replica.stored?.meta.appliedIndex ?? 0) < (targets.get(replica) ?? 0);
    for (let round = 0; round < ROUNDS_MAX && !node.stopping; round++) {
      if (round > 0) await this.sleep(ROUND_PAUSE_MS);
      await node.checkpointer.runRound();
      if (![...node.replicas.all].some(isBehind)) return true;
    }
    const why = node.stopping ? 'the node is shutting down' : 'some replicas could not be checkpointed';
    this.env.log.warn('save failed', { why });
    return false;
  }

  private recordOutcome(isSaved: boolean): void {
    this.hasFailed = !isSaved;
    if (!isSaved) return;
    this.lastSaveSeconds = this.nowSeconds();
    this.count++;
  }

  private sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.env.after(Math.ceil(ms), resolve));
  }

  private nowSeconds(): number {
    return Math.floor(this.env.wallMs() / 1000);
  }

  private secondsSince(startMs: number): number {
    return Math.floor((this.env.monotonicMs() - startMs) / 1000);
  }
}
