/**
 * Restores a backup as a single-node cluster, in a directory that `talus start` can run or `talus init` can
 * adopt (`adopt-restored-cluster.ts`). It writes the storage engine and the binlog as the node itself would
 * have left them, and rebuilds the placement manager's metadata from the topology in the backup.
 *
 * On startup, the node finds a snapshot and a log for each slot, elects itself leader, applies the log, and
 * completes the cross-slot transactions that were committed. The restore therefore never has to interpret
 * commands.
 */

import { join } from 'node:path';
import type { GroupInfo, Topology } from '../cluster/topology.js';
import { IDENTITY_FILE, TOPOLOGY_FILE, toStoredIdentity } from '../node/identity/data-directory.js';
import { writeJson } from '../node/identity/json-files.js';
import { createDescriptor } from '../node/replicas/new-members.js';
import { newId } from '../pm/catalog.js';
import { buildRecoveredState } from '../pm/initial-metadata.js';
import { writeMetadata } from '../pm/recover-metadata.js';
import { replicaCountFields, targetReplicaCount } from '../pm/replicas/replica-count.js';
import { EmbeddedStore } from '../pm/stores/embedded.js';
import type { Env } from '../runtime/env.js';
import { encodeSnapshotRecord } from '../slot/checkpoint/state-switch.js';
import { keyInState, metaKey, nodeKey } from '../slot/model/key-encoding.js';
import { decodeEntryTimestamp } from '../slot/model/log-entry.js';
import {
  encodeDescriptor,
  initialConfiguration,
  type ReplicaDescriptor,
  toMemberId,
} from '../slot/model/replica-descriptor.js';
import { RowAssembler } from '../slot/snapshot/row-stream.js';
import { encodeMeta } from '../slot/state/record-codec.js';
import type { Binlog, BinlogEntry, BinlogRecord } from '../storage/binlog/binlog.js';
import { openBinlog } from '../storage/binlog/recovery.js';
import { openChecksumEngine } from '../storage/engine/checksum-engine.js';
import type { Engine, EngineWrite } from '../storage/engine/engine.js';
import { openEngineDirectory } from '../storage/engine/engine-directory.js';
import { nodeFiles } from '../storage/node-files.js';
import { u32 } from '../util/bytes.js';
import { pushAll } from '../util/lists.js';
import { extendToConsistentCut, extractTxnRecords, type TxnLogRecord } from './consistent-cut.js';
import { EntryFrameDecoder } from './entry-frames.js';
import { type BackupSlot, type BackupSnapshot, decodeSnapshotMeta, type Manifest } from './manifest.js';
import { PackReader } from './packs.js';
import type { BackupStore } from './store.js';

export interface RestoreRequest {
  readonly store: BackupStore;
  readonly manifest: Manifest;
  /** The point in time to restore to. If undefined, restores everything in the manifest. */
  readonly toMs: number | undefined;
  /** The target directory. It must be empty or not exist. */
  readonly directory: string;
  readonly env: Env;
  readonly progress: (slotsDone: number, slots: number) => void;
}

/**
 * The maximum assumed difference between the clocks of two slots. Each slot (shard) stamps its log entries
 * with its own clock.
 */
const CLOCK_SKEW_MS_MAX = 5 * 60_000;
const NODE_ID = 1;
const NODE_NAME = 'node-1';
const MEMBER = toMemberId(NODE_ID, 0);
const BINLOG_OPTIONS = {
  segmentBytes: 64 * 1024 * 1024,
  binlogBytesMax: Number.MAX_SAFE_INTEGER,
  freeBytesMin: 0,
  onPinned: () => {},
};

/**
 * The snapshot (`state`) from which one slot is restored, and the index of the last log entry that it
 * contains.
 */
interface SlotPlan {
  readonly slot: BackupSlot;
  readonly state: BackupSnapshot;
  readonly snapshotIndex: number;
}

export async function restore(request: RestoreRequest): Promise<Topology> {
  const { env, directory, manifest, toMs } = request;
  const packs = new PackReader(request.store);
  const plans = manifest.slots.map((slot) => planSlotRestore(slot, toMs));
  const lastIndexes = await computeConsistentCut(packs, plans, manifest, toMs);
  const topology = singleNodeTopology(manifest.topology, newId(env));
  const files = nodeFiles(join(directory, NODE_NAME));
  await files.createDirectory('.');
  const { engine: raw } = await openEngineDirectory(join(directory, NODE_NAME, 'engine'));
  const engine = await openChecksumEngine(raw);
  const { binlog } = await openBinlog(files, BINLOG_OPTIONS, () => 0);
  const descriptors = new Map(
    replicaDescriptors(topology).map((descriptor) => [descriptor.groupId, descriptor]),
  );
  for (const [at, plan] of plans.entries()) {
    const descriptor = descriptors.get(plan.slot.groupId)!;
    await new SlotWriter(packs, engine, binlog, descriptor, at + 1).write(
      plan,
      lastIndexes.get(descriptor.groupId)!,
    );
    request.progress(at + 1, plans.length);
  }
  await binlog.close();
  await engine.close();
  await writeJson(files, TOPOLOGY_FILE, topology);
  await initializeMetadata(join(directory, 'pm-1'), topology, env);
  // Write the identity file last. Without it, the directory does not belong to any node.
  await writeJson(
    files,
    IDENTITY_FILE,
    toStoredIdentity({ clusterId: topology.clusterId, nodeId: NODE_ID }, NODE_NAME),
  );
  return topology;
}

function planSlotRestore(slot: BackupSlot, toMs = Number.POSITIVE_INFINITY): SlotPlan {
  const state = slot.states.findLast(({ usableFromMs }) => usableFromMs <= toMs);
  if (state === undefined)
    throw new Error(
      `cannot restore to the requested time: the earliest restorable time is ${new Date(slot.states[0]!.usableFromMs).toISOString()}`,
    );
  return { slot, state, snapshotIndex: decodeSnapshotMeta(state)?.appliedIndex ?? 0 };
}

/**
 * Returns the last log index to restore for each Raft group.
 *
 * Without `toMs`, a slot is restored up to the `settledIndex` that the backup recorded for it. With `toMs`,
 * it is restored up to its last entry at or before that time, but at least up to the `settledIndex` that its
 * snapshot requires. Either cut may divide a cross-slot transaction. The two-phase commit records near or
 * after the cut are therefore collected, and the cut is extended to include those that it depends on.
 */
async function computeConsistentCut(
  packs: PackReader,
  plans: readonly SlotPlan[],
  manifest: Manifest,
  toMs: number | undefined,
): Promise<ReadonlyMap<number, number>> {
  const lastIndexes = new Map<number, number>();
  const txnRecords: TxnLogRecord[] = [];
  const restorePointMs = toMs ?? manifest.throughMs;
  for (const { slot, state, snapshotIndex } of plans) {
    const { groupId } = slot;
    let last = toMs === undefined ? slot.settledIndex : Math.max(snapshotIndex, state.settledIndex);
    for await (const { index, kind, data } of entriesAfter(packs, slot, snapshotIndex)) {
      if (kind !== 'command') continue;
      const timeMs = decodeEntryTimestamp(data);
      if (toMs !== undefined && timeMs <= toMs) last = Math.max(last, index);
      if (Math.abs(timeMs - restorePointMs) <= CLOCK_SKEW_MS_MAX || index > last)
        pushAll(txnRecords, extractTxnRecords(groupId, index, data));
      if (toMs !== undefined && timeMs > toMs + CLOCK_SKEW_MS_MAX) break;
    }
    lastIndexes.set(groupId, last);
  }
  return extendToConsistentCut(lastIndexes, txnRecords);
}

async function* entriesAfter(
  packs: PackReader,
  slot: BackupSlot,
  snapshotIndex: number,
): AsyncGenerator<BinlogEntry, void> {
  for (const log of slot.log) {
    if (log.last <= snapshotIndex) continue;
    const frames = new EntryFrameDecoder();
    for (const extent of log.entries)
      for (const entry of frames.add(await packs.read(extent))) if (entry.index > snapshotIndex) yield entry;
  }
}

/** Writes one slot's snapshot and log into the restored node's engine and binlog. */
class SlotWriter {
  constructor(
    private readonly packs: PackReader,
    private readonly engine: Engine,
    private readonly binlog: Binlog,
    private readonly descriptor: ReplicaDescriptor,
    /**
     * The ID of both the replica and its *state*, the set of storage engine keys that holds the replica's
     * data under a common prefix. In a new directory, both are numbered from 1.
     */
    private readonly id: number,
  ) {}

  async write({ slot, state, snapshotIndex }: SlotPlan, last: number): Promise<void> {
    const { binlog, descriptor, id: replicaId } = this;
    const descriptorRecord = { kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) } as const;
    const records: BinlogRecord[] = [descriptorRecord];
    let term = decodeSnapshotMeta(state)?.appliedTerm ?? 0;
    if (snapshotIndex > 0) {
      await this.writeSnapshot(state);
      records.push({
        kind: 'snapshot',
        replicaId,
        index: snapshotIndex,
        term,
        metadata: encodeSnapshotRecord(this.id),
      });
    }
    await binlog.append(records);
    for await (const batch of batchEntries(entriesAfter(this.packs, slot, snapshotIndex), last)) {
      term = batch.at(-1)!.term;
      await binlog.append([{ kind: 'entries', replicaId, entries: batch }]);
    }
    await binlog.append([
      { kind: 'hardState', replicaId, term, votedFor: 0, commit: Math.max(snapshotIndex, last) },
    ]);
  }

  private async writeSnapshot(state: BackupSnapshot): Promise<void> {
    const rows = new RowAssembler();
    for (const extent of state.rows) {
      const batch = rows.add(await this.packs.read(extent)).map(({ key, value }): EngineWrite => {
        return { kind: 'put', key: keyInState(this.id, key), value };
      });
      await this.engine.write(batch, { sync: false });
    }
    const meta = encodeMeta({
      ...decodeSnapshotMeta(state)!,
      configuration: initialConfiguration(this.descriptor),
    });
    const id = u32(this.id);
    const metaWrites: EngineWrite[] = [
      { kind: 'put', key: metaKey(this.id), value: meta },
      { kind: 'put', key: nodeKey('state', this.id), value: id },
      { kind: 'put', key: nodeKey('counter', 0), value: id },
    ];
    await this.engine.write(metaWrites, { sync: true });
  }
}

const BATCH_BYTES = 4 * 1024 * 1024;

/**
 * Yields the log entries up to index `last` in batches of a few megabytes. Configuration changes are replaced
 * with empty entries, because the restored group has different members.
 */
async function* batchEntries(
  entries: AsyncIterable<BinlogEntry>,
  last: number,
): AsyncGenerator<readonly BinlogEntry[], void> {
  let batch: BinlogEntry[] = [];
  let bytes = 0;
  for await (const entry of entries) {
    if (entry.index > last) break;
    batch.push(entry.kind === 'configuration' ? { ...entry, kind: 'empty', data: Buffer.alloc(0) } : entry);
    bytes += entry.data.length;
    if (bytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}

/**
 * Returns a topology with the same tables and slots, all placed on the only node of a new cluster.
 * `birthNodeIds` are a group's initial voters.
 */
function singleNodeTopology(topology: Topology, clusterId: string): Topology {
  const { removedNodeIds: _, nodes, tables, ...rest } = topology;
  const [{ boot: _boot, registeredEpoch: _epoch, machine: _machine, ...node }] = nodes as [
    Topology['nodes'][number],
  ];
  const onNode = ({ groupId }: GroupInfo): GroupInfo => ({ groupId, birthNodeIds: [NODE_ID] });
  return {
    ...rest,
    clusterId,
    nodes: [{ ...node, nodeId: NODE_ID, name: NODE_NAME, host: '127.0.0.1', zone: '' }],
    tables: tables.map((table) => ({
      ...table,
      ...replicaCountFields(targetReplicaCount(table), 1),
      groups: table.groups.map(onNode),
    })),
  };
}

function replicaDescriptors({ tables }: Topology): readonly ReplicaDescriptor[] {
  return tables.flatMap((table) =>
    table.groups.map((group, slot) => createDescriptor({ table, slot, group }, MEMBER, [MEMBER])),
  );
}

async function initializeMetadata(directory: string, topology: Topology, env: Env): Promise<void> {
  const store = await EmbeddedStore.open(join(directory, 'metadata'), env);
  try {
    await writeMetadata(store, buildRecoveredState(topology, newId(env), env.wallMs()));
  } finally {
    await store.close();
  }
}
