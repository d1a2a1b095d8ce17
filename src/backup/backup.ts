/**
 * One run of a backup: it saves what the store doesn't have yet, and a manifest that names everything.
 *
 * For a slot that is new to the store it reads the state, and the log from there on; for the others only the new entries of the log. When a node has
 * freed a part of the log meanwhile, or the log has grown larger than the state, the slot begins anew with a state.
 *
 * **One cut through all slots.** After all states are there, each log is read to its end: what is restored later ends there. Then each is
 * read to its end once more. What a unit over several slots did in one of them by the first end, it had decided in its home before, so the
 * second reading has that (consistent-cut.ts).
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
  /** Names of tables; empty: all. */
  readonly tables: readonly string[];
  /** Reads every slot's state anew. */
  readonly isFull: boolean;
  readonly progress: (done: BackupProgress) => void;
  readonly note: WarningCallback;
}

export interface BackupProgress {
  readonly slots: number;
  readonly slotsDone: number;
  readonly bytes: number;
}

export interface BackupResult extends BackupProgress {
  /** The backup has everything that was acknowledged before this time. */
  readonly throughMs: number;
}

const SLOT_CONCURRENCY = 4;
/** A log that is this many times larger than its state takes longer to restore than a new state takes to read. */
const LOG_TO_SNAPSHOT_RATIO_MAX = 2;
const LOG_BYTES_MIN = 64 * 1024 * 1024;
/** Pieces of a slot's log. Every manifest names each of them until the next state. */
const LOG_RANGES_MAX = 1000;

const POLL_INTERVAL_MS = 2000;
const EMPTY_SNAPSHOT: BackupSnapshot = { usableFromMs: 0, settledIndex: 0, meta: '', rows: [] };

interface LogReadResult {
  readonly slot: BackupSlot;
  readonly throughMs: number;
  readonly nowMs: number;
}

const ATTEMPTS_MAX = 5;
/** How long the run waits for slots that are being split or merged. */
const SPLIT_MERGE_WAIT_MS_MAX = 60_000;

export function backUp(request: BackupRequest): Promise<BackupResult> {
  return new BackupJob(request).run();
}

class BackupJob {
  /** Writes the packs of the present attempt. */
  private packs: PackWriter;
  private slots = 0;
  private slotsDone = 0;

  constructor(private readonly request: BackupRequest) {
    this.packs = new PackWriter(request.store, request.env);
  }

  /** Begins anew when slots were split or merged meanwhile: their logs can only be restored together. */
  async run(): Promise<BackupResult> {
    const { env, store } = this.request;
    await removeAbandoned(store, env.wallMs());
    for (let attempt = 1; ; attempt++) {
      const topology = await this.waitForStableTopology();
      this.packs = new PackWriter(store, env);
      const result = await this.attemptBackup(topology).catch(async (error: unknown) => {
        // A later run finds by its mark what can't be removed now.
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
      // Earlier times are restored from the manifests of earlier runs.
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

  /** The slot with a state to go on from, new or known. */
  private async ensureSnapshot(
    group: GroupInfo,
    known: BackupSlot | undefined,
  ): Promise<{ readonly slot: BackupSlot; readonly hasNewSnapshot: boolean }> {
    const slot = known && (await this.tryExtendLog(group, known));
    if (slot !== undefined && !this.request.isFull && !isLogLarge(slot))
      return { slot, hasNewSnapshot: false };
    return { slot: await this.addSnapshot(group, slot), hasNewSnapshot: true };
  }

  /** Undefined when the node has freed a part of the log that the store doesn't have. */
  private async tryExtendLog(group: GroupInfo, known: BackupSlot): Promise<BackupSlot | undefined> {
    try {
      return (await this.readLogToEnd(group, known)).slot;
    } catch (error) {
      if (error instanceof NotReadable) return undefined;
      throw error;
    }
  }

  /** Reads the log beside a state that takes long: the node frees the log meanwhile. With a known log earlier times stay restorable. */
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
    // The state came from another leader in the end, which had an older one.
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

  /** Reads the slot's log to its present end. */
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

  /** Runs `read` for each group, some at a time. Results are in the order of the groups. */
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

/** The last entry that the store has, in a state or in the log. */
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

/** The topology with these tables only, and without the manager's: a restored cluster has its own. */
function selectTables(full: Topology, names: readonly string[]): Topology {
  const topology = { ...full, tables: userTables(full.tables) };
  if (names.length === 0) return topology;
  const missing = names.find((name) => !topology.tables.some((table) => table.name === name));
  if (missing !== undefined) throw new Error(`table ${JSON.stringify(missing)} does not exist`);
  return { ...topology, tables: topology.tables.filter(({ name }) => names.includes(name)) };
}

function hasPendingSplitOrMerge({ tables }: Topology): boolean {
  return tables.some(({ cuts = [], merges = [] }) => cuts.length + merges.length > 0);
}

/** Which groups have which keys. */
function slotLayout({ tables }: Topology): string {
  return JSON.stringify(tables.map(({ groups, starts }) => [starts, groups.map(({ groupId }) => groupId)]));
}
