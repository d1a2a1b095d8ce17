/**
 * Tracks whether the cluster is being backed up. An incremental backup reads the Raft log that was written
 * since the previous backup, so a node that has seen a backup recently retains as much log as its size limits
 * allow. Other nodes delete their log as soon as no follower needs it.
 *
 * The time of the last backup is stored in `backup.json`, so that the retention survives a restart. The
 * file also records the newest report of a backup, for monitoring.
 */
import { alertingGaps, type BackupReport } from '../../cluster/backup-health.js';
import type { BackupStatus } from '../../cluster/backup-status.js';
import type { Env } from '../../runtime/env.js';
import type { Files } from '../../storage/files.js';
import { readJson, writeJson } from '../identity/json-files.js';

export const BACKUP_FILE = 'backup.json';

export interface StoredBackupTime {
  /** The wall clock time of the last backup, or 0 if there was none. */
  readonly lastBackupMs: number;
  /** The restore point of the last backup that completed. Absent if none is known. */
  readonly completedBackupMs?: number;
  /** Absent in files of releases before 0.3. */
  readonly report?: BackupReport;
}

const DAY_MS = 86_400_000;
/** The file is rewritten only if its time is off by this much. */
const SAVE_INTERVAL_MS = 600_000;

export class BackupRetention {
  report: BackupReport | undefined;
  private lastBackupMs = 0;
  private savedMs = Number.NEGATIVE_INFINITY;
  private saving: Promise<void> | undefined;

  constructor(
    private readonly env: Pick<Env, 'wallMs' | 'log'>,
    private readonly files: Files,
    private readonly retentionDays: number,
  ) {}

  /**
   * Reads the file, or creates it. `hasRunBefore` is true unless this is the node's first start. Earlier
   * releases did not record backups, so a node that has run without the file assumes that one was just taken.
   */
  async load(hasRunBefore: boolean): Promise<void> {
    const stored = await readJson<StoredBackupTime>(this.files, BACKUP_FILE).catch(() => undefined);
    this.lastBackupMs = stored?.lastBackupMs ?? (hasRunBefore ? this.env.wallMs() : 0);
    const throughMs = stored?.completedBackupMs;
    this.report =
      stored?.report ??
      (throughMs ? { throughMs, intervalMs: 0, gaps: [], receivedMs: throughMs } : undefined);
    if (stored === undefined) await this.save();
    else this.savedMs = this.lastBackupMs;
  }

  readonly needsLog = (): boolean => this.env.wallMs() < this.lastBackupMs + this.retentionDays * DAY_MS;

  /** Records a backup. It takes effect immediately, and the promise resolves when it is saved. Never rejects. */
  async onBackup(): Promise<void> {
    this.lastBackupMs = this.env.wallMs();
    if (Math.abs(this.lastBackupMs - this.savedMs) < SAVE_INTERVAL_MS) return;
    await this.startOrJoinSave();
  }

  /** The newest restore point, or 0 if none is known. */
  get completedBackupMs(): number {
    return this.report?.throughMs ?? 0;
  }

  get alertingGapCount(): number {
    return this.report === undefined ? 0 : alertingGaps(this.report, this.env.wallMs()).length;
  }

  /** Records what a backup process reports. Never rejects. */
  readonly onStatus = ({ throughMs, intervalMs, gaps }: BackupStatus): Promise<void> => {
    // The previous report may come from a node whose clock is ahead.
    const receivedMs = Math.max(Math.floor(this.env.wallMs()), (this.report?.receivedMs ?? 0) + 1);
    return this.adopt({ throughMs: throughMs || this.completedBackupMs, intervalMs, gaps, receivedMs });
  };

  /** Keeps the report if it is the newest, and retains the log as if its backup had called. Never rejects. */
  async adopt(report: BackupReport): Promise<void> {
    if (report.receivedMs <= (this.report?.receivedMs ?? 0)) return;
    this.report = report;
    this.lastBackupMs = Math.max(this.lastBackupMs, Math.min(report.receivedMs, this.env.wallMs()));
    // A save that is already running writes the previous value.
    await this.saving;
    await this.startOrJoinSave();
  }

  private startOrJoinSave(): Promise<void> {
    this.saving ??= this.save().finally(() => {
      this.saving = undefined;
    });
    return this.saving;
  }

  /** A failure, such as a full disk, must not fail a backup or the startup. The next backup tries again. */
  private async save(): Promise<void> {
    const { lastBackupMs, completedBackupMs, report } = this;
    const stored: StoredBackupTime = { lastBackupMs, ...(report && { completedBackupMs, report }) };
    try {
      await writeJson(this.files, BACKUP_FILE, stored);
      this.savedMs = lastBackupMs;
    } catch (error) {
      this.env.log.warn('failed to record the time of the last backup', { why: String(error) });
    }
  }
}
