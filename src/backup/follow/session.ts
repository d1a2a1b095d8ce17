/**
 * One process's turn at a backup location: it follows the cluster's logs, copies the snapshots that are needed, and
 * adds restore points. After any error the session must be closed. The next one resumes from the last record.
 */
import {
  type BackupStatus,
  type ClusterDescription,
  strictestSecurity,
} from '../../cluster/backup-status.js';
import { userTables } from '../../cluster/manager-table.js';
import type { Topology } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { maxOf, minOf } from '../../util/lists.js';
import { type Cleanup, continuePastUnreadable, expireBefore, removeUncommitted } from '../catalog/cleanup.js';
import { Fence } from '../catalog/fence.js';
import { listManifests, pruneManifests, readManifest } from '../catalog/format-1.js';
import { emptyCatalog, groupsOf, type TableHistory } from '../catalog/history.js';
import { Journal } from '../catalog/journal.js';
import { CatalogReader, listRecords, type Note } from '../catalog/records.js';
import type { BackupStore } from '../store.js';
import type { ClusterSource, Survey } from './cluster-source.js';
import type { FollowLimits } from './limits.js';
import { LOG_DISCARDED, LogFollower } from './log-follower.js';
import { LogPacker } from './log-packer.js';
import {
  copiesOf,
  findFinalPoint,
  findRestorePoint,
  hasLostEntries,
  hasUnknownAncestor,
  type RestorePoint,
  surveyAtOnce,
  unconfirmedSlot,
  withFinalLogs,
} from './restore-points.js';
import { SnapshotCopier, type SnapshotJob } from './snapshot-copier.js';
import { SnapshotPolicy } from './snapshot-policy.js';
import { TableDiscovery } from './table-discovery.js';
import { addRestorePoint, endTable, ensureGroup, isFollowed, openGap, trimHistory } from './table-events.js';

export interface SessionOptions {
  readonly store: BackupStore;
  readonly env: Env;
  readonly limits: FollowLimits;
  /** The names of the tables to back up. Empty means all. */
  readonly tables: readonly string[];
  /** The time between two backups, or 0 if there is only one. */
  readonly intervalMs: number;
  /** How long restore points are kept. Undefined means for ever. */
  readonly keepMs: number | undefined;
  readonly note: Note;
}

/** The numbers of slots, by what they are waiting for. */
export interface Backlog {
  slots: number;
  required: number;
  useful: number;
  /** Required snapshots that cannot be taken. */
  hopeless: number;
}

export interface Attempt {
  readonly points: readonly RestorePoint[];
  /** Why some table has no point. */
  readonly problem: string | undefined;
}

/** Slot times that are this much behind the previous restore point mean that the clocks were set back. */
const CLOCK_SKEW_MS_MAX = 10_000;
const GAPS_REPORTED_MAX = 20;

export class BackupSession {
  readonly copier: SnapshotCopier;
  backlog: Backlog = { slots: 0, required: 0, useful: 0, hopeless: 0 };
  private readonly discovery: TableDiscovery;
  private readonly packer: LogPacker;
  private readonly follower: LogFollower;
  private readonly droppedSinceMs = new WeakMap<TableHistory, number>();
  private readonly knownGaps: WeakSet<object>;
  private isFullRequested = false;

  private constructor(
    private readonly options: SessionOptions,
    private readonly source: ClusterSource,
    private readonly journal: Journal,
  ) {
    this.discovery = new TableDiscovery(journal.catalog, options.tables);
    this.packer = new LogPacker(journal, options.limits);
    this.follower = new LogFollower(options.env, this.packer, options.limits);
    this.copier = new SnapshotCopier(journal, this.packer, options.limits);
    const gaps = Object.values(journal.catalog.tables).flatMap((table) => table.gaps);
    this.knownGaps = new WeakSet(gaps.filter(({ toMs }) => toMs > 0));
  }

  static async open(options: SessionOptions, source: ClusterSource): Promise<BackupSession> {
    const { store, env, note } = options;
    const topology = await source.topology();
    const reader = new CatalogReader(store);
    // A request that is refused must not displace a running backup.
    await checkRequest(options, topology, await source.describe(), reader);
    const fence = await Fence.acquire(store, env);
    const records = await listRecords(store);
    const { tables: _, ...cluster } = topology;
    const intact = [...records];
    const catalog = (await reader.loadNewest(intact, note)) ?? emptyCatalog(cluster);
    const journal = new Journal(store, fence, records, catalog);
    await (intact.length < records.length ? continuePastUnreadable(journal) : removeUncommitted(journal));
    const session = new BackupSession(options, source, journal);
    session.discovery.start(topology);
    return session;
  }

  get storedBytes(): number {
    return this.packer.storedBytes + this.copier.storedBytes;
  }

  get gaps(): BackupStatus['gaps'] {
    const tables = Object.values(this.journal.catalog.tables);
    const gaps = tables.flatMap(({ settings, gaps }) =>
      gaps.map((gap) => ({ table: settings.name, ...gap })),
    );
    return gaps.sort((one, other) => one.fromMs - other.fromMs).slice(-GAPS_REPORTED_MAX);
  }

  /** Starts to replace all snapshots, or continues an interrupted attempt to do so. */
  requestFull(): void {
    this.isFullRequested = true;
    this.journal.needsCheckpoint = true;
    for (const table of this.discovery.tables.filter(({ fullFrom }) => fullFrom === undefined)) {
      table.fullFrom = this.journal.catalog.nextSnapshot;
      // The new snapshots must not need the entries that earlier backups have stored.
      for (const group of groupsOf(table).filter(isFollowed)) group.followedFrom = group.lastIndex;
    }
  }

  /** Reads the new entries, commits the finished snapshots, and starts those that are needed. */
  async follow(): Promise<void> {
    const survey = await this.source.survey();
    const caughtUp = await this.catchUp(survey);
    await this.copier.resume(this.discovery.tables, survey);
    await this.copier.commitProgress();
    this.scheduleSnapshots(survey, caughtUp);
    const mayYield = this.options.intervalMs > 0 && this.backlog.required === 0;
    await this.journal.fence.refreshIfDue(mayYield ? 'following' : 'busy');
    await this.reportNewGaps();
  }

  /** Looks for a restore point in every table. Nothing else may be called before the points are published. */
  async attempt(): Promise<Attempt> {
    const { tables } = this.discovery;
    if (tables.length === 0 && this.options.tables.length > 0)
      throw new Error(
        'no table is left to back up: `talus backup list` shows how far the dropped ones can be restored',
      );
    const tableIds = tables.map(({ settings }) => settings.tableId);
    const stored = new Map(tables.flatMap(groupsOf).map(({ groupId, lastIndex }) => [groupId, lastIndex]));
    const first = await surveyAtOnce(this.source, tableIds);
    const second = await this.source.survey(tableIds);
    for (const table of tables)
      if (hasLostEntries(table, stored, first)) await this.follower.startOver(table);
    const caughtUp = await this.catchUp(second);
    const points: RestorePoint[] = [];
    let problem: string | undefined;
    for (const table of this.discovery.tables) {
      if (caughtUp.has(table) && hasUnknownAncestor(table, second)) openGap(table, LOG_DISCARDED);
      const point = caughtUp.has(table) ? findRestorePoint(table, first, second) : undefined;
      if (point !== undefined) points.push(point);
      if (point === undefined || table.fullFrom !== undefined) problem ??= this.explain(table, second);
    }
    return { points, problem };
  }

  /** Commits the points as one backup, and returns its time. */
  async publish(points: readonly RestorePoint[]): Promise<number> {
    const { catalog } = this.journal;
    const slotMs = minOf(points.map(({ timeMs }) => timeMs));
    const timeMs =
      slotMs < catalog.timeMs - CLOCK_SKEW_MS_MAX ? slotMs : Math.max(slotMs, catalog.timeMs + 1);
    catalog.security = strictestSecurity(await this.source.describe().catch(() => [])) ?? catalog.security;
    await this.copier.forgetAbandoned();
    catalog.timeMs = timeMs;
    for (const { table } of points) table.keepMs = this.options.keepMs ?? table.keepMs;
    for (const { table, positions } of points)
      addRestorePoint(table, positions, timeMs, this.journal.nextNumber);
    await this.packer.commit(timeMs);
    if (points.filter(({ table }) => trimHistory(table)).length > 0) await this.packer.commit();
    await this.reportNewGaps();
    await this.reportStatus();
    return timeMs;
  }

  /** Deletes what only expired restore points need. */
  async *prune(): Cleanup {
    const { env, keepMs, store, note } = this.options;
    if (keepMs === undefined) return;
    // Records are shared, so the table with the longest retention decides.
    const others = Object.values(this.journal.catalog.tables).filter(
      ({ settings }) => !this.discovery.isSelected(settings),
    );
    const unlimited = others.find((table) => table.keepMs === undefined && table.periods.length > 0);
    if (unlimited !== undefined)
      return note(
        `nothing is deleted, because table ${JSON.stringify(unlimited.settings.name)} was backed up to this location without --keep-days; include it in one backup with that option`,
      );
    const longestMs = maxOf(
      others.flatMap((table) => table.keepMs ?? []),
      keepMs,
    );
    // One wrong clock, here or in the cluster, must not expire everything.
    const beforeMs = Math.min(env.wallMs(), this.journal.catalog.timeMs) - longestMs;
    const cleanup = expireBefore(this.journal, beforeMs, this.discovery.tables);
    if (cleanup !== undefined) await this.packer.commit();
    yield* cleanup ?? [];
    if (this.discovery.tables.every(({ periods }) => periods.length > 0))
      yield* pruneManifests(store, beforeMs, note);
  }

  /** Lets a waiting process take over. */
  async close(): Promise<void> {
    this.copier.schedule([]);
    await this.journal.fence.release();
  }

  private async catchUp(survey: Survey): Promise<ReadonlySet<TableHistory>> {
    this.discovery.update(survey, this.options.env.wallMs());
    for (const table of this.discovery.tables)
      if (survey.view.tableById(table.settings.tableId) === undefined)
        await this.finishDropped(table, survey);
    return this.follower.catchUp(this.discovery.tables, survey);
  }

  private async finishDropped(table: TableHistory, survey: Survey): Promise<void> {
    const { env, limits } = this.options;
    const sinceMs = this.droppedSinceMs.get(table) ?? env.monotonicMs();
    this.droppedSinceMs.set(table, sinceMs);
    const isSettled =
      survey.view.isTableDropped(table.settings.tableId) &&
      survey.errors.length === 0 &&
      copiesOf(table, survey).every(({ isRetired }) => isRetired);
    if (!isSettled && env.monotonicMs() < sinceMs + limits.absenceMsMax) return;
    if ((await this.follower.catchUp([table], withFinalLogs(table, survey))).size === 0) return;
    const point = findFinalPoint(table, survey, env.wallMs());
    if (point === undefined) openGap(table, LOG_DISCARDED);
    else addRestorePoint(table, point.positions, point.timeMs, this.journal.nextNumber);
    if (table.periods.length === 0)
      this.options.note(
        `table ${JSON.stringify(table.settings.name)} was dropped before it had been backed up`,
      );
    table.isDropped = true;
    endTable(table, point?.timeMs ?? env.wallMs());
    await this.packer.commit();
    trimHistory(table);
  }

  private scheduleSnapshots({ view, copies }: Survey, caughtUp: ReadonlySet<TableHistory>): void {
    const { copier, options } = this;
    const policy = new SnapshotPolicy(this.journal.catalog, options.limits, options.keepMs !== undefined);
    const jobs = { required: [] as SnapshotJob[], useful: [] as SnapshotJob[] };
    const backlog = { slots: 0, required: 0, useful: 0, hopeless: 0 };
    for (const table of this.discovery.tables) {
      const info = view.tableById(table.settings.tableId);
      const before = { ...backlog };
      for (const { groupId } of info?.groups ?? []) {
        const group = ensureGroup(table, groupId);
        const need = policy.needOf(table, group, (other) => other !== groupId && copier.has(other));
        const leader = copies.get(groupId)?.find(({ isLeader }) => isLeader)?.node;
        backlog.slots++;
        // Under heavy writes, a single backup would otherwise never end.
        if (need === 'none' || (need === 'useful' && options.intervalMs === 0 && copier.copied.has(group)))
          continue;
        if (!copier.hasGivenUp(groupId)) backlog[need]++;
        else if (need === 'required') backlog.hopeless++;
        if (leader && caughtUp.has(table)) jobs[need].push({ table, group, nodes: [leader] });
      }
      if (caughtUp.has(table) && backlog.required === before.required)
        this.endFull(table, backlog.hopeless > before.hopeless);
    }
    this.backlog = backlog;
    copier.schedule([...jobs.required, ...jobs.useful]);
  }

  /** A full backup that cannot be finished fails the run that asked for it, but not the later ones. */
  private endFull(table: TableHistory, hasFailed: boolean): void {
    if (table.fullFrom === undefined || (hasFailed && this.isFullRequested)) return;
    table.fullFrom = undefined;
    if (hasFailed)
      this.options.note(
        `an earlier full backup of table ${JSON.stringify(table.settings.name)} cannot be finished, so this backup is incremental; use --full again once the table is healthy`,
      );
  }

  private explain(table: TableHistory, survey: Survey): string {
    const name = `table ${JSON.stringify(table.settings.name)}`;
    const groups = survey.view.tableById(table.settings.tableId)?.groups ?? [];
    const leaderless = unconfirmedSlot(table, survey);
    const cause = survey.errors.length > 0 ? ` (${survey.errors[0]!.message})` : '';
    if (leaderless >= 0) return `slot ${leaderless} of ${name} is unavailable${cause}`;
    const failures = groups.map(({ groupId }) => this.copier.failures.get(groupId));
    const failed = failures.findIndex((failure) => failure !== undefined);
    if (failed >= 0) return `cannot copy slot ${failed} of ${name}: ${failures[failed]!.message}`;
    return `${name} has not been read completely${cause}`;
  }

  private async reportNewGaps(): Promise<void> {
    for (const { settings, gaps } of Object.values(this.journal.catalog.tables)) {
      const gap = gaps.at(-1);
      if (gap === undefined || this.knownGaps.has(gap)) continue;
      this.knownGaps.add(gap);
      const since = new Date(gap.fromMs).toISOString();
      this.options.note(
        `table ${JSON.stringify(settings.name)} has no restore points from ${since} to this backup: ${gap.reason}`,
      );
      await this.packer.commit();
      await this.reportStatus();
    }
  }

  private reportStatus(): Promise<void> {
    const times = this.discovery.tables.map(({ periods }) => periods.at(-1)?.toMs ?? 0);
    const throughMs = minOf(times, this.journal.catalog.timeMs);
    return this.source.reportStatus({ throughMs, intervalMs: this.options.intervalMs, gaps: this.gaps });
  }
}

export async function checkRequest(
  { store, tables: names, note }: Pick<SessionOptions, 'store' | 'tables' | 'note'>,
  { clusterId, tables }: Topology,
  descriptions: readonly ClusterDescription[],
  reader: CatalogReader,
): Promise<void> {
  const catalog = await reader.loadNewest(await listRecords(store), () => {});
  const newestManifest = catalog?.timelines.length ? undefined : (await listManifests(store)).at(-1);
  const manifest = newestManifest && (await readManifest(store, newestManifest.name, note));
  const owners = manifest === undefined ? (catalog?.timelines ?? []) : [manifest.topology.clusterId];
  const ancestry = [clusterId, ...descriptions.map(({ restoredFrom }) => restoredFrom)];
  if (owners.length > 0 && !owners.some((owner) => ancestry.includes(owner)))
    throw new Error(`the backup location already contains backups of a different cluster (${owners.at(-1)})`);
  const missing = names.filter((name) => !userTables(tables).some((table) => table.name === name));
  for (const name of missing) {
    // The end of a dropped table's log may be unread, and the other tables must still be backed up.
    const isKnown = Object.values(catalog?.tables ?? {}).some(({ settings }) => settings.name === name);
    if (!isKnown) throw new Error(`table ${JSON.stringify(name)} does not exist`);
    note(`table ${JSON.stringify(name)} no longer exists`);
  }
}
