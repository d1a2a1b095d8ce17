/**
 * Tracks whether the cluster is being backed up. An incremental backup reads the Raft log that was written
 * since the previous backup, so a node that has seen a backup recently retains as much log as its size limits
 * allow. Other nodes delete their log as soon as no follower needs it.
 *
 * The time of the last backup is stored in `backup.json`, so that the retention survives a restart. The
 * file also records the last backup that completed, for monitoring.
 */
import type { Env } from '../../runtime/env.js';
import type { Files } from '../../storage/files.js';
import { readJson, writeJson } from '../identity/json-files.js';

export const BACKUP_FILE = 'backup.json';

export interface StoredBackupTime {
  /** The wall clock time of the last backup, or 0 if there was none. */
  readonly lastBackupMs: number;
  /** The restore point of the last backup that completed. Absent if none is known. */
  readonly completedBackupMs?: number;
}

const DAY_MS = 86_400_000;
/** The file is rewritten only if its time is off by this much. */
const SAVE_INTERVAL_MS = 600_000;

export class BackupRetention {
  /** The restore point of the last backup that completed, or 0 if none is known. */
  completedBackupMs = 0;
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
    this.completedBackupMs = stored?.completedBackupMs ?? 0;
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

  /** Records that a backup with all writes before `throughMs` has completed. Never rejects. */
  async onBackupCompleted(throughMs: number): Promise<void> {
    this.completedBackupMs = throughMs;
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
    const { lastBackupMs, completedBackupMs } = this;
    const stored: StoredBackupTime = { lastBackupMs, ...(completedBackupMs > 0 && { completedBackupMs }) };
    try {
      await writeJson(this.files, BACKUP_FILE, stored);
      this.savedMs = lastBackupMs;
    } catch (error) {
      this.env.log.warn('failed to record the time of the last backup', { why: String(error) });
    }
  }
}
