/**
 * Copies snapshots in the background, a few at a time, while the logs are being followed.
 *
 * The catalog lists the unfinished snapshots, so that the next writer can resume or delete them. For that reason,
 * packs are deleted only after a committed record has marked their snapshot as abandoned.
 */
import { NotReadable } from '../../rpc/services/backup-service.js';
import { removeAll } from '../catalog/cleanup.js';
import type { GroupHistory, TableHistory, UnfinishedSnapshot } from '../catalog/history.js';
import type { Journal } from '../catalog/journal.js';
import {
  ignoreCorrupt,
  PackReader,
  parsePackName,
  snapshotPackName,
  snapshotPrefix,
} from '../catalog/packs.js';
import { StoredLog } from '../catalog/stored-log.js';
import type { BackupNode, Survey } from './cluster-source.js';
import type { FollowLimits } from './limits.js';
import type { LogPacker } from './log-packer.js';
import { SnapshotCopy } from './snapshot-copy.js';
import { shareSnapshotCost } from './table-events.js';

const COPIES_MAX = 3;
/** A group is given up when this many copies in a row have failed after storing data. */
const FAILURES_MAX = 10;

export interface SnapshotJob {
  readonly table: TableHistory;
  readonly group: GroupHistory;
  /** The leader or, to resume a copy, the nodes that may have its transfer. */
  readonly nodes: readonly BackupNode[];
  readonly resumed?: { readonly entry: UnfinishedSnapshot; readonly packs: number };
}

export interface CopyFailure {
  readonly message: string;
  readonly attemptsLeft: number;
}

interface Running extends SnapshotJob {
  readonly copy: SnapshotCopy;
  isRecorded: boolean;
  base?: Awaited<ReturnType<SnapshotCopy['run']>>;
}

export class SnapshotCopier {
  /** Keyed by group id. */
  readonly failures = new Map<number, CopyFailure>();
  /** The groups that have received a snapshot. */
  readonly copied = new WeakSet<GroupHistory>();
  /** Called when the last copy has ended. */
  onIdle = (): void => {};
  private queue: SnapshotJob[] = [];
  /** Keyed by group id. Includes the finished copies that are not in the catalog yet. */
  private readonly running = new Map<number, Running>();
  private interrupted: readonly UnfinishedSnapshot[];
  /** The abandoned snapshots whose packs have been deleted once. */
  private readonly deleted = new Set<UnfinishedSnapshot>();
  private workers = 0;
  private collectedBytes = 0;
  private storeError: unknown;

  constructor(
    private readonly journal: Journal,
    private readonly packer: LogPacker,
    private readonly limits: FollowLimits,
  ) {
    this.interrupted = journal.catalog.copying.filter(({ isAbandoned }) => !isAbandoned);
  }

  get storedBytes(): number {
    return [...this.running.values()].reduce((sum, { copy }) => sum + copy.storedBytes, this.collectedBytes);
  }

  get isCopying(): boolean {
    return [...this.running.values()].some(({ copy }) => copy.logCost !== undefined);
  }

  has(groupId: number): boolean {
    return this.running.has(groupId);
  }

  hasGivenUp(groupId: number): boolean {
    return this.failures.get(groupId)?.attemptsLeft === 0;
  }

  /** Continues the copies of the previous writer. Must be called before `schedule`. */
  async resume(tables: readonly TableHistory[], { copies }: Survey): Promise<void> {
    for (const entry of this.interrupted) {
      const table = Object.values(this.journal.catalog.tables).find(({ groups }) => entry.groupId in groups);
      // A backup of other tables leaves the copy to its owner.
      if (table !== undefined && !tables.includes(table)) continue;
      const nodes = copies.get(entry.groupId)?.map(({ node }) => node) ?? [];
      const packs = await this.countIntactPacks(entry);
      if (table === undefined || packs === 0 || nodes.length === 0) entry.isAbandoned = true;
      else void this.work({ table, group: table.groups[entry.groupId]!, nodes, resumed: { entry, packs } });
    }
    this.interrupted = [];
  }

  /** Replaces the jobs that have not started yet. */
  schedule(jobs: readonly SnapshotJob[]): void {
    this.queue = jobs.filter(({ group: { groupId } }) => !this.has(groupId) && !this.hasGivenUp(groupId));
    while (this.workers < COPIES_MAX && this.queue.length > 0) void this.work(this.queue.shift());
  }

  /** Commits the copies that have begun, finished or failed. */
  async commitProgress(): Promise<void> {
    if (this.storeError !== undefined) throw this.storeError;
    if (!this.hasProgress) return;
    await this.packer.flush();
    for (const running of [...this.running.values()]) {
      running.isRecorded = true;
      if (running.base !== undefined) await this.collect(running, running.base);
    }
    const { abandoned } = this;
    await this.packer.commit();
    for (const entry of abandoned) {
      await this.removePacks(entry);
      this.deleted.add(entry);
    }
  }

  /** Deletes the abandoned snapshots once more, because an upload of the previous writer may have arrived late. */
  async forgetAbandoned(): Promise<void> {
    for (const entry of this.deleted) {
      await this.removePacks(entry);
      this.forget(entry);
    }
    this.deleted.clear();
  }

  private get abandoned(): UnfinishedSnapshot[] {
    return this.journal.catalog.copying.filter((entry) => entry.isAbandoned && !this.deleted.has(entry));
  }

  private async removePacks(entry: UnfinishedSnapshot): Promise<void> {
    const { store } = this.journal;
    for await (const _ of removeAll(store, await store.list(snapshotPrefix(entry))));
  }

  private async countIntactPacks(entry: UnfinishedSnapshot): Promise<number> {
    const { store } = this.journal;
    const names = new Set(await store.list(snapshotPrefix(entry)));
    let packs = 0;
    while (names.delete(snapshotPackName(entry, packs))) packs++;
    // An interrupted upload leaves a temporary file in a directory, and a partial object in some S3 servers.
    for (const name of names) if (name.endsWith('.tmp')) await store.remove(name);
    if (packs === 0) return 0;
    const rows = await new PackReader(store)
      .snapshotPack(snapshotPackName(entry, packs - 1))
      .catch(ignoreCorrupt);
    return rows === undefined ? packs - 1 : packs;
  }

  private get hasProgress(): boolean {
    const isNews = ({ base, copy, isRecorded }: Running): boolean =>
      base !== undefined || (copy.packs > 0 && !isRecorded);
    return [...this.running.values()].some(isNews) || this.abandoned.length > 0;
  }

  private async collect({ table, group, copy }: Running, base: NonNullable<Running['base']>): Promise<void> {
    this.running.delete(group.groupId);
    copy.entry.isAbandoned = table.groups[group.groupId] !== group || !copy.isUsable;
    if (copy.entry.isAbandoned) return;
    const [next] = await new StoredLog(new PackReader(this.journal.store), group).ranges(base.index);
    group.bases.push({ ...base, logOffset: next && parsePackName(next.entries[0]!.pack)!.number });
    group.logOffset = undefined;
    shareSnapshotCost(table, group, base.index, base.snapshot.bytes);
    group.logCost = Math.max(0, group.logCost - copy.logCost!);
    this.copied.add(group);
    this.collectedBytes += copy.storedBytes;
    this.failures.delete(group.groupId);
    this.forget(copy.entry);
  }

  private forget(entry: UnfinishedSnapshot): void {
    const { catalog } = this.journal;
    catalog.copying = catalog.copying.filter((other) => other !== entry);
  }

  private async work(first: SnapshotJob | undefined): Promise<void> {
    const buffer = Buffer.allocUnsafeSlow(this.limits.snapshotPackBytes);
    this.workers++;
    try {
      for (let job = first; job !== undefined; job = this.queue.shift()) await this.copy(job, buffer);
    } catch (error) {
      this.storeError ??= error;
    }
    if (--this.workers === 0 && this.hasProgress) this.onIdle();
  }

  private async copy(job: SnapshotJob, buffer: Buffer): Promise<void> {
    const { groupId } = job.group;
    const { entry, packs } = job.resumed ?? { entry: this.newEntry(groupId), packs: 0 };
    const copy = new SnapshotCopy(this.journal.store, job.group, entry, packs, buffer);
    const running: Running = { ...job, copy, isRecorded: packs > 0 };
    this.running.set(groupId, running);
    for (const node of job.nodes) {
      try {
        running.base = await copy.run(node);
        return;
      } catch (error) {
        if (!(error instanceof NotReadable)) throw error;
        const attemptsLeft =
          (this.failures.get(groupId)?.attemptsLeft ?? FAILURES_MAX) - Math.sign(copy.storedBytes);
        this.failures.set(groupId, {
          message: error.message,
          attemptsLeft: error.reason === 'corrupt' ? 0 : attemptsLeft,
        });
        if (copy.logCost !== undefined) break;
      }
    }
    this.running.delete(groupId);
    if (copy.packs === 0) this.forget(entry);
    else entry.isAbandoned = true;
  }

  private newEntry(groupId: number): UnfinishedSnapshot {
    const { catalog, fence } = this.journal;
    const entry = { number: catalog.nextSnapshot++, writer: fence.writer, groupId, isAbandoned: false };
    catalog.copying.push(entry);
    return entry;
  }
}
