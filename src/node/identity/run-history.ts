/**
 * Detects that the data directory was rolled back to an earlier state, such as a disk snapshot. Start numbers (data-directory.ts) can't: a snapshot of a
 * running node has the number of its latest start.
 *
 * `runs.json` lists the recent starts, each with a tick that grows every few seconds while the node writes. A tick is durable before peers get it,
 * and peers store the last one that they got (rpc/transport/run-marks.ts). There are two signs of a rollback:
 *
 * - A peer has seen a start or a tick that this directory lacks.
 * - `boot.json` is another file than the one that the last process wrote, and that process did not stop cleanly. The directory was then copied from
 *   a running or crashed node, which may have gone on afterwards. This needs no peer, but it misses snapshots below the file system.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Boot } from '../../cluster/topology.js';
import type { RunMark, RunMarks } from '../../rpc/transport/run-marks.js';
import type { Env } from '../../runtime/env.js';
import type { Files } from '../../storage/files.js';
import { BOOT_FILE } from './data-directory.js';
import { readJson, writeJson } from './json-files.js';

export const RUNS_FILE = 'runs.json';
/** How often a node that writes advances its tick, and stores the ticks of its peers. */
export const TICK_INTERVAL_MS = 2000;
const RUNS_MAX = 64;

export interface StoredRuns {
  /** The last mark of each recent start, oldest first. */
  readonly runs: readonly RunMark[];
  /** The last mark seen from each peer, by node id. */
  readonly peers: Readonly<Record<number, RunMark>>;
  /** The identity of `boot.json` in the file system. Absent after a clean stop. */
  readonly bootFileId?: string | undefined;
  /** The start in which a rollback was last detected. Marks of earlier starts are known to be missing. */
  readonly rolledBackIn?: number | undefined;
}

export class RunHistory implements RunMarks {
  own: RunMark | undefined;
  onAdvance: () => void = () => {};
  /** Called with the evidence, at most once for each start. */
  onRollback: (evidence: string) => void = () => {};
  private boot!: Boot;
  private isDirty = false;
  private needsTick = false;
  private saving: Promise<void> | undefined;

  private constructor(
    private readonly files: Files,
    private readonly env: Pick<Env, 'log'>,
    private stored: StoredRuns,
  ) {}

  static async read(files: Files, env: Pick<Env, 'log'>): Promise<RunHistory> {
    return new RunHistory(
      files,
      env,
      (await readJson<StoredRuns>(files, RUNS_FILE)) ?? { runs: [], peers: {} },
    );
  }

  /** Whether the directory was copied from a node that had not stopped cleanly. `last` and `bootFileId` describe `boot.json` before this start. */
  isUncleanCopy(previousBoot: Boot | undefined, bootFileId: string | undefined): boolean {
    const { runs, bootFileId: storedFileId } = this.stored;
    return storedFileId !== undefined && runs.at(-1)?.id === previousBoot?.id && storedFileId !== bootFileId;
  }

  /** Records this start. `bootFileId` identifies the `boot.json` that was just written. */
  recordBoot(boot: Boot, bootFileId: string | undefined, isRolledBack: boolean): Promise<void> {
    this.boot = boot;
    const runs = [...this.stored.runs.slice(1 - RUNS_MAX), { ...boot, tick: 0 }];
    this.update({ runs, bootFileId, ...(isRolledBack && { rolledBackIn: boot.number }) });
    return this.save();
  }

  /** To be called every `TICK_INTERVAL_MS`. `hasWritten`: the log has changed since the last call. An idle cluster writes nothing here. */
  tick(hasWritten: boolean): Promise<void> {
    this.needsTick ||= hasWritten;
    if (this.saving !== undefined) return this.saving;
    if (this.needsTick) {
      const { runs } = this.stored;
      this.update({ runs: [...runs.slice(0, -1), { ...this.boot, tick: runs.at(-1)!.tick + 1 }] });
      this.needsTick = false;
    }
    return this.save();
  }

  /** Records a clean stop, after which the directory may be moved or copied. */
  async recordCleanShutdown(): Promise<void> {
    await this.saving;
    this.update({ bootFileId: undefined });
    await this.save();
  }

  lastSeen(peer: number): RunMark | undefined {
    return this.stored.peers[peer];
  }

  recordSeen(peer: number, mark: RunMark): void {
    const known = this.lastSeen(peer);
    if (known?.id !== mark.id || known.tick < mark.tick)
      this.update({ peers: { ...this.stored.peers, [peer]: mark } });
  }

  checkOwn(peer: number, seen: RunMark): void {
    const { runs, rolledBackIn = 0 } = this.stored;
    if (rolledBackIn === this.boot.number || seen.number < rolledBackIn) return;
    if (runs.length === RUNS_MAX && seen.number < runs[0]!.number) return;
    const run = runs.find(({ id }) => id === seen.id);
    if (run !== undefined && run.tick >= seen.tick) return;
    this.update({ rolledBackIn: this.boot.number });
    this.onRollback(
      `node ${peer} has seen a later state of this data directory (boot ${seen.number}, tick ${seen.tick})`,
    );
  }

  private update(fields: Partial<StoredRuns>): void {
    this.stored = { ...this.stored, ...fields };
    this.isDirty = true;
  }

  /** A failure, such as a full disk, only delays the next mark: the write is retried with the next tick. */
  private save(): Promise<void> {
    if (!this.isDirty) return Promise.resolve();
    this.isDirty = false;
    const { stored } = this;
    const onSaved = (): void => {
      if (this.own === stored.runs.at(-1)) return;
      this.own = stored.runs.at(-1);
      this.onAdvance();
    };
    const onFailed = (error: unknown): void => {
      this.isDirty = true;
      this.env.log.debug(`failed to write ${RUNS_FILE}`, { why: String(error) });
    };
    this.saving = writeJson(this.files, RUNS_FILE, stored)
      .then(onSaved, onFailed)
      .finally(() => {
        this.saving = undefined;
      });
    return this.saving;
  }
}

/** A value that changes when `boot.json` is copied, but not when it is renamed or its owner changes: its creation time, or else its inode number. */
export async function readBootFileId(dataDir: string): Promise<string | undefined> {
  const stats = await stat(join(dataDir, BOOT_FILE), { bigint: true }).catch(() => undefined);
  return stats && (stats.birthtimeMs > 0n ? `created ${stats.birthtimeMs}` : `inode ${stats.ino}`);
}
