/** Takes one backup, or takes backups at an interval and follows the logs in between. */
import type { BackupStatus } from '../../cluster/backup-status.js';
import { pause } from '../../runtime/env.js';
import type { Cleanup } from '../catalog/cleanup.js';
import { awaitTurn, Displaced } from '../catalog/fence.js';
import { backupName } from '../catalog/records.js';
import type { ClusterSource } from './cluster-source.js';
import { BackupSession, type SessionOptions } from './session.js';

export interface BackupRequest extends SessionOptions {
  /** Replaces all snapshots, in the first backup. */
  readonly isFull: boolean;
  /** Connects to the cluster for the duration of `use`. Called again after each failure. */
  withSource(use: (source: ClusterSource) => Promise<void>): Promise<void>;
  onProgress(progress: BackupProgress): void;
  onBackup(result: BackupResult): void;
}

export interface BackupProgress {
  readonly slots: number;
  readonly slotsDone: number;
  /** The data that was stored since the previous backup. */
  readonly bytes: number;
}

export interface BackupResult extends BackupProgress {
  readonly name: string;
  /** The backup contains every write that was acknowledged before this time. */
  readonly timeMs: number;
  readonly tables: readonly string[];
  readonly gaps: BackupStatus['gaps'];
}

const RETRY_MS = 200;
const RECONNECT_MS = 5000;
/** After this long, the tables that are ready get their restore point without the others. */
const STRAGGLER_MS_MAX = 10_000;

/** Resolves after a single backup. With an interval, it rejects if the first backup fails or failures persist. */
export async function runBackups(request: BackupRequest): Promise<void> {
  const { env, store, intervalMs, limits, note } = request;
  let hasSucceeded = false;
  let failingSinceMs: number | undefined;
  const onBackup = (result: BackupResult): void => {
    hasSucceeded = true;
    failingSinceMs = undefined;
    request.onBackup(result);
  };
  for (;;) {
    try {
      const remaining = { ...request, onBackup, isFull: request.isFull && !hasSucceeded };
      return await request.withSource(async (source) =>
        new BackupLoop(remaining, await BackupSession.open(request, source)).run(),
      );
    } catch (error) {
      const { message } = error as Error;
      if (error instanceof Displaced) {
        if (hasSucceeded && intervalMs === 0) return;
        note(`${message}; waiting for it to finish`);
        await awaitTurn(store, env, intervalMs > 0);
        continue;
      }
      failingSinceMs ??= env.monotonicMs();
      if (!hasSucceeded || intervalMs === 0) throw error;
      if (env.monotonicMs() >= failingSinceMs + limits.failingMsMax)
        throw new Error(`every backup has failed for ${limits.failingMsMax / 1000} seconds: ${message}`);
      note(`${message}; retrying`);
      await pause(env, RECONNECT_MS);
    }
  }
}

class BackupLoop {
  private reportedBytes = 0;
  private cleanup: Cleanup | undefined;

  constructor(
    private readonly request: BackupRequest,
    private readonly session: BackupSession,
  ) {}

  async run(): Promise<void> {
    const { session, request } = this;
    try {
      // The backup may need the space.
      for await (const _ of session.prune());
      if (request.isFull) session.requestFull();
      do {
        await this.backUp();
        this.cleanup ??= session.prune();
        await this.followUntil(request.env.monotonicMs() + request.intervalMs);
      } while (request.intervalMs > 0);
      for await (const _ of this.cleanup ?? []);
    } finally {
      await session.close().catch(() => {});
    }
  }

  private get progress(): BackupProgress {
    const { slots, required, hopeless } = this.session.backlog;
    return {
      slots,
      slotsDone: slots - required - hopeless,
      bytes: this.session.storedBytes - this.reportedBytes,
    };
  }

  private async backUp(): Promise<void> {
    const { session, request } = this;
    const { env, intervalMs, limits } = request;
    let deadlineMs = env.monotonicMs() + limits.stallMsMax;
    let partialDueMs = intervalMs > 0 ? env.monotonicMs() + STRAGGLER_MS_MAX : Number.POSITIVE_INFINITY;
    for (let isFirst = true; ; isFirst = false) {
      const wasCopying = session.copier.isCopying;
      await session.follow();
      request.onProgress(this.progress);
      const nowMs = env.monotonicMs();
      if (isFirst || wasCopying) deadlineMs = nowMs + limits.stallMsMax;
      const { required, useful, hopeless } = session.backlog;
      // A single backup has no later opportunity to finish the snapshots that are only useful.
      const isWaiting = required + (intervalMs > 0 ? 0 : useful) > 0;
      const isLast = nowMs >= deadlineMs || (hopeless > 0 && !isWaiting);
      const mayBePartial = isLast || nowMs >= partialDueMs;
      if (mayBePartial || !isWaiting) {
        const problem = await this.tryBackup(mayBePartial);
        if (problem === undefined) return;
        if (isLast) throw new Error(`backup failed: ${problem}`);
        if (mayBePartial) partialDueMs = nowMs + intervalMs;
      }
      await this.rest(isWaiting ? limits.pollMs : RETRY_MS);
    }
  }

  /** Returns the reason if the backup is not complete. */
  private async tryBackup(mayBePartial: boolean): Promise<string | undefined> {
    const { session } = this;
    const { points, problem } = await session.attempt();
    if (points.length === 0 || (problem !== undefined && !mayBePartial))
      return problem ?? 'there is no table to back up';
    const timeMs = await session.publish(points);
    if (problem !== undefined) return problem;
    const tables = points.map(({ table }) => table.settings.name);
    this.request.onBackup({ ...this.progress, name: backupName(timeMs), timeMs, tables, gaps: session.gaps });
    this.reportedBytes = session.storedBytes;
    return undefined;
  }

  private async followUntil(endMs: number): Promise<void> {
    const { env, limits } = this.request;
    while (env.monotonicMs() < endMs) {
      const pollAtMs = Math.min(endMs, env.monotonicMs() + limits.pollMs);
      while (this.cleanup !== undefined && env.monotonicMs() < pollAtMs)
        if ((await this.cleanup.next()).done) this.cleanup = undefined;
      await pause(env, Math.max(0, pollAtMs - env.monotonicMs()));
      if (pollAtMs === endMs) return;
      await this.session.follow();
    }
  }

  /** Ends early when the snapshots are done. */
  private rest(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.request.env.after(delayMs, resolve);
      this.session.copier.onIdle = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}
