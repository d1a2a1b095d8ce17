/**
 * Detects that the data directory was rolled back to an earlier state, for example from a disk snapshot, in
 * which case the node has forgotten Raft votes and acknowledgments. A *boot* is one start of the node's
 * process, and `boot.json` counts the boots (`node/identity/data-directory.ts`). That counter cannot detect a
 * rollback, because a snapshot of a running node contains its latest boot number.
 *
 * `runs.json` lists the recent boots, each with a tick counter that increases every few seconds while the
 * node is writing. A boot together with its tick is called a run mark. A tick is persisted before it is sent
 * to peers, and peers store the last mark that they received (`rpc/transport/run-marks.ts`). There are two
 * signs of a rollback:
 *
 * - A peer has seen a boot or a tick that this directory does not contain.
 * - `boot.json` is not the same file that the previous process wrote, and that process did not shut down
 *   cleanly. The directory was then copied from a running or crashed node, which may have continued
 *   afterward. This check needs no peer, but it misses snapshots taken below the file system.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Boot } from '../../cluster/topology.js';
import type { RunMark, RunMarks } from '../../rpc/transport/run-marks.js';
import type { Env } from '../../runtime/env.js';
import { catchCorruption } from '../../storage/corruption.js';
import type { Files } from '../../storage/files.js';
import { BOOT_FILE } from './data-directory.js';
import { readJson, writeJson } from './json-files.js';

export const RUNS_FILE = 'runs.json';
/** How often a node that is writing advances its tick and persists the ticks of its peers. */
export const TICK_INTERVAL_MS = 2000;
const RUNS_MAX = 64;

export interface StoredRuns {
  /** The last mark of each recent boot, oldest first. */
  readonly runs: readonly RunMark[];
  /** The last mark received from each peer, by node id. */
  readonly peers: Readonly<Record<number, RunMark>>;
  /** The identity of `boot.json` in the file system. Absent after a clean shutdown. */
  readonly bootFileId?: string | undefined;
  /**
   * The number of the boot in which a rollback was last detected. Marks of earlier boots are known to be
   * missing.
   */
  readonly rolledBackIn?: number | undefined;
}

export class RunHistory implements RunMarks {
  /** This node's latest persisted mark, which may be sent to peers. */
  own: RunMark | undefined;
  /** Called when `own` has changed. */
  onAdvance: () => void = () => {};
  /** Called with the evidence of a rollback, at most once per boot. */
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
    // Without its history, the node takes the first mark from a peer for evidence of a rollback, which is safe.
    const stored = await readJson<StoredRuns>(files, RUNS_FILE).catch((error) => void catchCorruption(error));
    return new RunHistory(files, env, stored?.runs && stored.peers ? stored : { runs: [], peers: {} });
  }

  /**
   * Returns whether the directory was copied from a node that had not shut down cleanly. `previousBoot` and
   * `bootFileId` describe `boot.json` as it was before this boot.
   */
  isUncleanCopy(previousBoot: Boot | undefined, bootFileId: string | undefined): boolean {
    const { runs, bootFileId: storedFileId } = this.stored;
    return storedFileId !== undefined && runs.at(-1)?.id === previousBoot?.id && storedFileId !== bootFileId;
  }

  /** Records this boot. `bootFileId` identifies the `boot.json` that was just written. */
  recordBoot(boot: Boot, bootFileId: string | undefined, isRolledBack: boolean): Promise<void> {
    this.boot = boot;
    const runs = [...this.stored.runs.slice(1 - RUNS_MAX), { ...boot, tick: 0 }];
    this.update({ runs, bootFileId, ...(isRolledBack && { rolledBackIn: boot.number }) });
    return this.save();
  }

  /**
   * Must be called every `TICK_INTERVAL_MS`. `hasWritten` is whether the binlog has changed since the
   * previous call, so an idle cluster does not write this file.
   */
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

  /** Records a clean shutdown, after which the directory may be moved or copied. */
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

  /**
   * Persists any changes. A failure, such as a full disk, only delays the next mark, because the write is
   * retried at the next tick.
   */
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

/**
 * Returns a value that changes when `boot.json` is copied, but not when it is renamed or its owner changes:
 * its creation time or, failing that, its inode number.
 */
export async function readBootFileId(dataDir: string): Promise<string | undefined> {
  const stats = await stat(join(dataDir, BOOT_FILE), { bigint: true }).catch(() => undefined);
  return stats && (stats.birthtimeMs > 0n ? `created ${stats.birthtimeMs}` : `inode ${stats.ino}`);
}
