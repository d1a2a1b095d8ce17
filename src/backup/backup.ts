/**
 * Takes one incremental backup: uploads the data that the store does not have yet, followed by a manifest
 * that references everything needed for a restore.
 *
 * For a slot (shard) that is new to the store, the backup reads a snapshot of its state and the Raft log
 * after that snapshot. For other slots it reads only the new log entries. It takes a new snapshot if the node
 * has compacted log entries that the store lacks, or if the log has outgrown the snapshot.
 *
 * To obtain a consistent cut across slots, every log is read to its end twice, after all snapshots are
 * stored. The first pass defines the restore point. Any cross-slot transaction that had been applied to a
 * slot by then was committed earlier in its coordinator's log, so the second pass is guaranteed to include
 * that commit (`consistent-cut.ts`).
 */

import { userTables } from '../cluster/manager-table.js';
import type { GroupInfo, Topology } from '../cluster/topology.js';
import { NotReadable } from '../rpc/services/backup-service.js';
import { type Env, pause } from '../runtime/env.js';
import { maxOf, minOf } from '../util/lists.js';
import type { ClusterSource } from './cluster-source.js';
import {
  type BackupLogRange,
  type BackupSlot,
  type BackupSnapshot,
  decodeSnapshotMeta,
  type Extent,
  type Manifest,
  readLatestManifest,
  trimSlotBefore,
  type WarningCallback,
  writeManifest,
} from './manifest.js';
import { PackWriter, removeAbandoned } from './packs.js';
import type { BackupStore } from './store.js';

export interface BackupRequest {
  readonly source: ClusterSource;
  readonly store: BackupStore;
  readonly env: Env;
  /** Names of the tables to back up. Empty means all tables. */
  readonly tables: readonly string[];
  /** Takes a new snapshot of every slot. */
  readonly isFull: boolean;
  readonly progress: (done: BackupProgress) => void;
  /** Receives a warning for each corrupt manifest that is skipped. */
  readonly note: WarningCallback;
}

export interface BackupProgress {
  readonly slots: number;
  readonly slotsDone: number;
  readonly bytes: number;
}

export interface BackupResult extends BackupProgress {
  /** The backup contains every write that was acknowledged before this time. */
  readonly throughMs: number;
}

const SLOT_CONCURRENCY = 4;
/**
 * Once the log is this many times larger than the snapshot, replaying it takes longer than reading a new
 * snapshot.
 */
const LOG_TO_SNAPSHOT_RATIO_MAX = 2;
const LOG_BYTES_MIN = 64 * 1024 * 1024;
/**
 * Maximum number of log ranges per slot. Every manifest lists all of them until the next snapshot is taken.
 */
const LOG_RANGES_MAX = 1000;

const POLL_INTERVAL_MS = 2000;
/**
 * A snapshot whose fields are filled in later. `rows` locates its key-value pairs in the store, and `meta`
 * has the index of its last log entry. It can be restored only to times from `usableFromMs` on, and only
 * together with the log up to `settledIndex`. Both come from the first pass.
 */
const EMPTY_SNAPSHOT: BackupSnapshot = { usableFromMs: 0, settledIndex: 0, meta: '', rows: [] };

interface LogReadResult {
  readonly slot: BackupSlot;
  /** A lower bound on the timestamps of the entries that follow those that were read. */
  readonly throughMs: number;
  /** An upper bound on the timestamps of the entries that were read. */
  readonly nowMs: number;
}

const ATTEMPTS_MAX = 5;
/** Maximum time to wait for ongoing splits and merges to finish. */
const SPLIT_MERGE_WAIT_MS_MAX = 60_000;

export async function backUp(request: BackupRequest): Promise<BackupResult> {
  const result = await new BackupJob(request).run();
  await request.source.recordBackup(result.throughMs);
  return result;
}

class BackupJob {
  /**
   * Writes the *packs* of the current attempt: the objects in the store, each of which concatenates data from
   * many slots. An `Extent` is a byte range in a pack.
   */
  private packs: PackWriter;
  private slots = 0;
  private slotsDone = 0;

  constructor(private readonly request: BackupRequest) {
    this.packs = new PackWriter(request.store, request.env);
  }

  /**
   * Runs the backup. Starts over if slots were split or merged during an attempt, because the logs of those
   * slots can only be restored together.
   */
  async run(): Promise<BackupResult> {
    const { env, source, store } = this.request;
    await removeAbandoned(store, env.wallMs());
    await source.retainLogs();
    for (let attempt = 1; ; attempt++) {
      const topology = await this.waitForStableTopology();
      this.packs = new PackWriter(store, env);
      const result = await this.attemptBackup(topology).catch(async (error: unknown) => {
        // If cleanup fails, a later backup finds the leftover packs through their in-progress marker.
        await this.packs.discard().catch(() => {});
        throw error;
      });
      if (result !== undefined) return result;
      await this.packs.discard();
      if (attempt === ATTEMPTS_MAX)
        throw new Error('backup failed: slots were split or merged during every attempt; try again later');
    }
  }

  private async waitForStableTopology(): Promise<Topology> {
    const { env, source, tables } = this.request;
    const deadlineMs = env.monotonicMs() + SPLIT_MERGE_WAIT_MS_MAX;
    for (;;) {
      const topology = selectTables(await source.topology(), tables);
      if (!hasPendingSplitOrMerge(topology)) return topology;
      if (env.monotonicMs() >= deadlineMs)
        throw new Error(
          'timed out waiting for slot splits or merges to finish: check their progress with `talus operation list`',
        );
      await pause(env, POLL_INTERVAL_MS);
    }
  }

  private async attemptBackup(topology: Topology): Promise<BackupResult | undefined> {
    const { source, store, tables, note } = this.request;
    this.slotsDone = 0;
    const previous = await readLatestManifest(store, note);
    if (previous !== undefined && previous.topology.clusterId !== topology.clusterId)
      throw new Error(
        `the backup location already contains backups of a different cluster (${previous.topology.clusterId})`,
      );
    const hasSameLayout = previous !== undefined && slotLayout(previous.topology) === slotLayout(topology);
    const known = new Map(hasSameLayout ? previous.slots.map((slot) => [slot.groupId, slot]) : []);
    const groups = topology.tables.flatMap((table) => table.groups);
    this.slots = groups.length;
    const bases = await this.mapGroups(groups, (group) =>
      this.ensureSnapshot(group, known.get(group.groupId)),
    );
    const firstPass = await this.mapGroups(groups, (group, at) => this.readLogToEnd(group, bases[at]!.slot));
    const usableFromMs = maxOf(firstPass.map(({ nowMs }) => nowMs));
    const secondPass = await this.mapGroups(groups, async (group, at) => {
      const { slot } = await this.readLogToEnd(group, firstPass[at]!.slot);
      const settledIndex = lastStoredIndex(firstPass[at]!.slot);
      const isNew = bases[at]!.hasNewSnapshot;
      const states = slot.states.map((state, index) =>
        isNew && index === slot.states.length - 1 ? { ...state, usableFromMs, settledIndex } : state,
      );
      this.slotsDone++;
      this.reportProgress();
      // Restores to earlier times use the manifests of earlier backups.
      return trimSlotBefore({ ...slot, states, settledIndex }, previous?.throughMs ?? 0);
    });
    const topologyAfter = selectTables(await source.topology(), tables);
    if (hasPendingSplitOrMerge(topologyAfter) || slotLayout(topologyAfter) !== slotLayout(topology))
      return undefined;
    await this.packs.finish();
    const throughMs = minOf(firstPass.map((result) => result.throughMs));
    const manifest: Manifest = { format: 1, throughMs, topology, slots: secondPass };
    await writeManifest(store, manifest);
    return { throughMs, ...this.progress };
  }

  /**
   * Returns the slot with a snapshot that its log can build on: the stored one if it is still suitable, and
   * otherwise a new one.
   */
  private async ensureSnapshot(
    group: GroupInfo,
    known: BackupSlot | undefined,
  ): Promise<{ readonly slot: BackupSlot; readonly hasNewSnapshot: boolean }> {
    const slot = known && (await this.tryExtendLog(group, known));
    if (slot !== undefined && !this.request.isFull && !isLogLarge(slot))
      return { slot, hasNewSnapshot: false };
    return { slot: await this.addSnapshot(group, slot), hasNewSnapshot: true };
  }

  /**
   * Appends the slot's new log entries. Returns undefined if the node has compacted entries that the store
   * does not have.
   */
  private async tryExtendLog(group: GroupInfo, known: BackupSlot): Promise<BackupSlot | undefined> {
    try {
      return (await this.readLogToEnd(group, known)).slot;
    } catch (error) {
      if (error instanceof NotReadable) return undefined;
      throw error;
    }
  }

  /**
   * Takes a new snapshot of the slot. Keeps reading the log in the meantime, because the node may compact it
   * during a slow snapshot. The stored log is preserved, so earlier times remain restorable.
   */
  private async addSnapshot(group: GroupInfo, known: BackupSlot | undefined): Promise<BackupSlot> {
    let slot = known;
    let isSnapshotDone = false;
    const reading = this.readSnapshot(group, (meta) => {
      slot ??= { groupId: group.groupId, states: [{ ...EMPTY_SNAPSHOT, meta }], log: [], settledIndex: 0 };
    }).finally(() => {
      isSnapshotDone = true;
    });
    const tailLog = async (): Promise<void> => {
      for (;;) {
        await Promise.race([pause(this.request.env, POLL_INTERVAL_MS), reading]);
        if (isSnapshotDone) return;
        if (slot !== undefined) slot = (await this.readLogToEnd(group, slot)).slot;
      }
    };
    const [state] = await Promise.all([reading, tailLog()]);
    const { groupId } = group;
    const log = slot?.log ?? [];
    // If the leader changed, the final snapshot may be older than the first one, which leaves a gap before
    // the log that was read.
    const hasGap =
      known === undefined && (log[0]?.first ?? 0) > (decodeSnapshotMeta(state)?.appliedIndex ?? 0) + 1;
    return {
      ...{ groupId, settledIndex: 0 },
      ...{ states: [...(known?.states ?? []), state], log: hasGap ? [] : log },
    };
  }

  private readSnapshot(group: GroupInfo, onMeta: (meta: string) => void): Promise<BackupSnapshot> {
    return this.request.source.readFromLeader(group, async (slots) => {
      const rows: Extent[] = [];
      let meta = '';
      for await (const part of slots.readState(group.groupId)) {
        if (part.meta?.length) {
          meta = part.meta.toString('base64');
          onMeta(meta);
        }
        if (part.rows?.length) rows.push(await this.packs.add(part.rows));
        this.reportProgress();
      }
      return { ...EMPTY_SNAPSHOT, meta, rows };
    });
  }

  /** Reads the slot's log up to its current end. */
  private readLogToEnd(group: GroupInfo, slot: BackupSlot): Promise<LogReadResult> {
    const afterIndex = lastStoredIndex(slot);
    return this.request.source.readFromLeader(group, async (slots) => {
      const entries: Extent[] = [];
      const end = { last: 0, throughMs: 0, nowMs: 0 };
      for await (const part of slots.readLog(group.groupId, afterIndex)) {
        if (part.lastIndex)
          Object.assign(end, { last: part.lastIndex, throughMs: part.throughMs, nowMs: part.nowMs });
        if (part.entries?.length) entries.push(await this.packs.add(part.entries));
        this.reportProgress();
      }
      const log: BackupLogRange[] = [...slot.log];
      if (end.last > afterIndex) log.push({ first: afterIndex + 1, last: end.last, entries });
      return { slot: { ...slot, log }, throughMs: end.throughMs, nowMs: end.nowMs };
    });
  }

  private get progress(): BackupProgress {
    return { slots: this.slots, slotsDone: this.slotsDone, bytes: this.packs.bytes };
  }

  private reportProgress(): void {
    this.request.progress(this.progress);
  }

  /**
   * Runs `work` for each Raft group with limited concurrency. Returns the results in the order of `groups`.
   */
  private async mapGroups<Result>(
    groups: readonly GroupInfo[],
    work: (group: GroupInfo, at: number) => Promise<Result>,
  ): Promise<Result[]> {
    const results = new Array<Result>(groups.length);
    let next = 0;
    const worker = async (): Promise<void> => {
      for (let at = next++; at < groups.length; at = next++) results[at] = await work(groups[at]!, at);
    };
    await Promise.all(Array.from({ length: SLOT_CONCURRENCY }, worker));
    return results;
  }
}

/** Returns the index of the last entry that the store has, in either a snapshot or the log. */
function lastStoredIndex({ states, log }: BackupSlot): number {
  const snapshotIndex = decodeSnapshotMeta(states.at(-1)!)?.appliedIndex ?? 0;
  return log.at(-1)?.last ?? snapshotIndex;
}

function isLogLarge({ states, log }: BackupSlot): boolean {
  const newest = states.at(-1)!;
  const snapshotIndex = decodeSnapshotMeta(newest)?.appliedIndex ?? 0;
  const sum = (extents: readonly Extent[]): number =>
    extents.reduce((bytes, extent) => bytes + extent.bytes, 0);
  const sinceSnapshot = log.filter(({ last }) => last > snapshotIndex);
  const logBytes = sinceSnapshot.reduce((bytes, { entries }) => bytes + sum(entries), 0);
  return (
    sinceSnapshot.length > LOG_RANGES_MAX ||
    logBytes > Math.max(LOG_BYTES_MIN, LOG_TO_SNAPSHOT_RATIO_MAX * sum(newest.rows))
  );
}

/**
 * Returns the topology with only the named tables. Always omits the placement manager's metadata table,
 * because a restored cluster creates its own.
 */
function selectTables(full: Topology, names: readonly string[]): Topology {
  const topology = { ...full, tables: userTables(full.tables) };
  if (names.length === 0) return topology;
  const missing = names.find((name) => !topology.tables.some((table) => table.name === name));
  if (missing !== undefined) throw new Error(`table ${JSON.stringify(missing)} does not exist`);
  return { ...topology, tables: topology.tables.filter(({ name }) => names.includes(name)) };
}

/** Returns true if any table has a planned split (`cuts`) or merge. */
function hasPendingSplitOrMerge({ tables }: Topology): boolean {
  return tables.some(({ cuts = [], merges = [] }) => cuts.length + merges.length > 0);
}

/** Returns a comparable encoding of the assignment of key ranges to Raft groups. */
function slotLayout({ tables }: Topology): string {
  return JSON.stringify(tables.map(({ groups, starts }) => [starts, groups.map(({ groupId }) => groupId)]));
}
