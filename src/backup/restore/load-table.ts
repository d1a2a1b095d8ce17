/**
 * Loads a restored table into a running cluster, through the Raft logs of its slots.
 *
 * 1. The slots of an existing table are fenced, which succeeds only if they are empty.
 * 2. PM marks the table with the id of this restore, and creates it if necessary. From then on the table is closed
 *    to clients, and a later restore may discard its contents.
 * 3. The slots are emptied. Each restored slot is then written, and read back for comparison.
 * 4. The keys are counted, the fences are released, and PM removes the mark.
 */
import { decodeFence, FENCE_RECORD, LOADING, RELEASED } from '../../bulk-load/fence.js';
import { isCodeRecord, NOT_EMPTY, type SlotSummary } from '../../bulk-load/steps.js';
import type { TableInfo, Topology } from '../../cluster/topology.js';
import { rejectIfManagerTable } from '../../pm/validate.js';
import { pause } from '../../runtime/env.js';
import { decodeIndexRecord, encodeIndexRecord } from '../../search/index/catalog.js';
import { type InternalRecords, loadInternalRecords } from '../../slot/model/internal-records.js';
import { INDEX_RECORD } from '../../slot/model/secondary-index.js';
import { fromLatin1 } from '../../util/bytes.js';
import { maxOf } from '../../util/lists.js';
import { plural } from '../../util/plural.js';
import { type KeyBatch, readKeyBatches } from './key-batches.js';
import type { RestoredSlot, RestoredTable } from './restored-table.js';
import { type TargetOptions, targetSettings } from './target-settings.js';
import { retryTransient, type TargetCluster, TargetSlots, Unavailable } from './target-slots.js';

export interface LoadProgress {
  slotsDone: number;
  keys: number;
  bytes: number;
  verifiedBytes: number;
}

export interface LoadOptions extends TargetOptions {
  readonly onProgress?: (progress: Readonly<LoadProgress>) => void;
}

export interface LoadedTable {
  readonly keys: number;
  /** The keys of the backup that have expired since. */
  readonly expiredKeys: number;
  readonly bytes: number;
  /** True if the table was given the password of the original. */
  readonly isPasswordRestored: boolean;
}

const BATCHES_IN_FLIGHT_MAX = 16;
const SPREAD_POLL_MS = 100;
const INCOMPLETE_ORIGINAL = 'the original was itself being restored at that time; choose another time';

export async function loadTable(
  cluster: TargetCluster,
  source: RestoredTable,
  options: LoadOptions,
): Promise<LoadedTable> {
  if (source.table.restoreId !== undefined) throw new Error(INCOMPLETE_ORIGINAL);
  const { topology, existing, summaries, restoreId } = await inspectTarget(cluster, options.name);
  const isInUse = existing !== undefined && !isIncomplete(existing, summaries);
  if (isInUse && !summaries.every(({ isEmpty }) => isEmpty)) throw new Error(NOT_EMPTY);
  const desired = { ...targetSettings(source.table, topology, options), restoreId };
  const slotsInUse = isInUse ? new TargetSlots(cluster, topology, existing.tableId, restoreId) : undefined;
  let target: TargetSlots;
  try {
    await slotsInUse?.broadcast('fence');
    target = await begin(cluster, desired, existing);
  } catch (error) {
    await slotsInUse?.broadcast('release');
    throw error;
  }
  try {
    await target.broadcast('reset');
    while (existing !== undefined && !(await retryTransient(cluster, () => cluster.api.spread(desired)))) {
      cluster.onWait?.('the table is being split');
      await pause(cluster.env, SPREAD_POLL_MS);
    }
    const loaded = await new TableLoader(target, options.onProgress).load(source);
    await finish(cluster, target);
    return { ...loaded, isPasswordRestored: desired.passwordHash !== undefined };
  } catch (cause) {
    const advice = `An incomplete table stays closed to clients: restore it again, or run \`talus table cancel-restore ${options.name}\``;
    throw new Error(`${(cause as Error).message}. ${advice}`, { cause });
  }
}

/** Ends a running or interrupted restore. Discards what it has loaded, and opens the table to clients. */
export async function cancelLoad(cluster: TargetCluster, name: string): Promise<void> {
  const { topology, existing, summaries, restoreId } = await inspectTarget(cluster, name);
  if (existing === undefined) throw new Error(`table ${JSON.stringify(name)} does not exist`);
  if (isIncomplete(existing, summaries)) {
    const target = await begin(cluster, { ...existing, restoreId }, existing);
    await target.broadcast('reset');
    return finish(cluster, target);
  }
  if (summaries.every(({ phase }) => phase === RELEASED))
    throw new Error(`table ${name} is not being restored`);
  await new TargetSlots(cluster, topology, existing.tableId, restoreId).broadcast('release');
}

/** If a whole cluster was restored to a time at which the table was being loaded, only its fences show that. */
function isIncomplete({ restoreId }: TableInfo, summaries: readonly SlotSummary[]): boolean {
  return restoreId !== undefined || summaries.some(({ phase }) => phase === LOADING);
}

interface Inspection {
  readonly topology: Topology;
  readonly existing: TableInfo | undefined;
  readonly summaries: readonly SlotSummary[];
  /** Higher than any id that the table has seen, and random so that concurrent restores differ. */
  readonly restoreId: number;
}

async function inspectTarget(cluster: TargetCluster, name: string): Promise<Inspection> {
  rejectIfManagerTable(name, 'it cannot be restored');
  const topology = await cluster.api.topology();
  const existing = topology.tables.find((table) => table.name === name);
  const summaries = existing ? await new TargetSlots(cluster, topology, existing.tableId, 0).inspect() : [];
  const latestId = maxOf(
    summaries.map(({ restoreId }) => restoreId),
    existing?.restoreId ?? 0,
  );
  return { topology, existing, summaries, restoreId: latestId + 1 + cluster.env.random.u32() };
}

function begin(
  cluster: TargetCluster,
  desired: TableInfo & { restoreId: number },
  existing: TableInfo | undefined,
): Promise<TargetSlots> {
  return retryTransient(cluster, async () => {
    await cluster.api.begin(desired, existing);
    const topology = await cluster.api.topology();
    const table = topology.tables.find(({ name }) => name === desired.name);
    if (table?.restoreId !== desired.restoreId) throw new Unavailable('PM has not published the table');
    return new TargetSlots(cluster, topology, table.tableId, desired.restoreId);
  });
}

async function finish(cluster: TargetCluster, target: TargetSlots): Promise<void> {
  await target.broadcast('release');
  await retryTransient(cluster, () => cluster.api.finish(target.tableId, target.restoreId));
}

class TableLoader {
  private readonly progress: LoadProgress = { slotsDone: 0, keys: 0, bytes: 0, verifiedBytes: 0 };
  private persistentKeys = 0;

  constructor(
    private readonly target: TargetSlots,
    private readonly onProgress: LoadOptions['onProgress'],
  ) {}

  async load(source: RestoredTable): Promise<Omit<LoadedTable, 'isPasswordRestored'>> {
    const { progress } = this;
    const { groups } = source.table;
    for await (const slot of source.slots()) {
      const records = await loadInternalRecords(slot.engine, slot.stateId);
      if (decodeFence(records.get(FENCE_RECORD)).phase !== RELEASED) throw new Error(INCOMPLETE_ORIGINAL);
      // Slot 0 has the authoritative definitions, but need not be the first in key order.
      const isAuthoritative = slot.groupId === groups[0]!.groupId;
      if (isAuthoritative || progress.slotsDone === 0) await this.defineIndexes(records.get(INDEX_RECORD));
      if (isAuthoritative) await this.loadCode(records);
      await this.loadKeys(slot);
      progress.slotsDone++;
    }
    if (progress.slotsDone !== groups.length)
      throw new Error(`the backup has only ${progress.slotsDone} of ${plural(groups.length, 'slot')}`);
    const keys = (await this.target.inspect()).reduce((sum, summary) => sum + summary.keys, 0);
    if (keys < this.persistentKeys || keys > progress.keys)
      throw new Error(`the table has ${plural(keys, 'key')}, but the backup has ${progress.keys}`);
    return { keys, expiredKeys: progress.keys - keys, bytes: progress.bytes };
  }

  /** The slots then index each key as it arrives. */
  private async defineIndexes(record: Buffer | undefined): Promise<void> {
    if (record === undefined) return void (await this.target.broadcast('open'));
    // Nodes cache catalogs by version, so the table must not reuse one.
    const version = 1 + maxOf((await this.target.inspect()).map(({ catalogVersion }) => catalogVersion));
    const catalog = { ...decodeIndexRecord(record).catalog, version };
    await this.target.broadcast('open', [encodeIndexRecord({ catalog, revision: 0, garbage: [] })]);
  }

  private async loadCode(records: InternalRecords): Promise<void> {
    let values: Buffer[] = [];
    let bytes = 0;
    for (const name of [...records.namesWithPrefix('')].filter(isCodeRecord)) {
      const value = records.get(name)!;
      values.push(fromLatin1(name), value);
      bytes += name.length + value.length;
      if (bytes < this.target.batchBytes) continue;
      await this.target.broadcast('putCode', values);
      [values, bytes] = [[], 0];
    }
    if (values.length > 0) await this.target.broadcast('putCode', values);
  }

  private async loadKeys(slot: RestoredSlot): Promise<void> {
    const { progress } = this;
    const keysBefore = progress.keys;
    await this.sendBatches('put', slot, ({ keys, persistentKeys, bytes }) => {
      progress.keys += keys;
      progress.bytes += bytes;
      this.persistentKeys += persistentKeys;
    });
    const keys = progress.keys - keysBefore;
    if (keys !== slot.meta.keys)
      throw new Error(
        `the backup is corrupt: Raft group ${slot.groupId} has ${plural(keys, 'key')} instead of ${slot.meta.keys}`,
      );
    await this.sendBatches('compare', slot, ({ bytes }) => {
      progress.verifiedBytes += bytes;
    });
  }

  private async sendBatches(
    step: 'put' | 'compare',
    slot: RestoredSlot,
    count: (batch: KeyBatch) => void,
  ): Promise<void> {
    const inFlight: Promise<void>[] = [];
    const send = async (batch: KeyBatch): Promise<void> => {
      if (step === 'put' && batch.dependsOnEarlier) await Promise.all(inFlight);
      await this.target.sendPieces(step, batch.pieces);
      count(batch);
      this.onProgress?.(this.progress);
    };
    try {
      for await (const batch of readKeyBatches(slot, this.target.batchBytes)) {
        // A batch with a huge element is as large as many others.
        const limit =
          batch.bytes > BATCHES_IN_FLIGHT_MAX * this.target.batchBytes ? 1 : BATCHES_IN_FLIGHT_MAX;
        while (inFlight.length >= limit) await inFlight.shift();
        const sent = send(batch);
        // A failure is reported when the batch is awaited.
        sent.catch(() => {});
        inFlight.push(sent);
      }
      await Promise.all(inFlight);
    } finally {
      await Promise.allSettled(inFlight);
    }
  }
}
