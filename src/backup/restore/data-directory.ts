/**
 * Restores a backup as a single-node cluster, in a directory that `talus start` can run or `talus init` can adopt
 * (`backup/adopt-restored-cluster.ts`). The node finds a checkpoint and an empty log for each slot.
 */

import { join } from 'node:path';
import { DEFAULT_TABLE_ID, type TableInfo, type Topology } from '../../cluster/topology.js';
import { RESTORED_FILE } from '../../node/backup/description.js';
import { IDENTITY_FILE, TOPOLOGY_FILE, toStoredIdentity } from '../../node/identity/data-directory.js';
import { writeJson } from '../../node/identity/json-files.js';
import { createDescriptor } from '../../node/replicas/new-members.js';
import { put } from '../../node/splits/handover-writes.js';
import { newId } from '../../pm/catalog.js';
import { buildRecoveredState, GROUP_IDS_SKIPPED } from '../../pm/initial-metadata.js';
import { DEFAULT_TABLE_NAME } from '../../pm/model.js';
import { writeMetadata } from '../../pm/recover-metadata.js';
import { replicaCountFields, targetReplicaCount } from '../../pm/replicas/replica-count.js';
import { EmbeddedStore } from '../../pm/stores/embedded.js';
import type { Env } from '../../runtime/env.js';
import { encodeSnapshotRecord } from '../../slot/checkpoint/state-switch.js';
import { metaKey } from '../../slot/model/key-encoding.js';
import { ALL_HASH_SLOTS, isSameInterval } from '../../slot/model/position.js';
import { encodeDescriptor, initialConfiguration, toMemberId } from '../../slot/model/replica-descriptor.js';
import { intervalOf } from '../../slot/model/table-layout.js';
import { encodeMeta } from '../../slot/state/record-codec.js';
import type { BinlogRecord } from '../../storage/binlog/binlog.js';
import { openBinlog } from '../../storage/binlog/recovery.js';
import type { Files } from '../../storage/files.js';
import { closeInOrder } from '../../util/closing.js';
import { maxOf, pushAll } from '../../util/lists.js';
import type { Catalog } from '../catalog/history.js';
import type { PackReader } from '../catalog/packs.js';
import type { TablePlan } from './plan.js';
import { EMPTY_META, type RebuiltSlot, Replay } from './replay.js';
import { ReplayedSlot } from './replayed-slot.js';
import { findIncompleteValue } from './verify.js';
import { createDisk, type EmptyDisk, Workspace } from './workspace.js';

export interface RestoreRequest {
  readonly env: Env;
  readonly packs: PackReader;
  readonly plans: readonly TablePlan[];
  onSlot(plan: TablePlan, slot: RebuiltSlot): void;
  /** Reports a corrupt key. The restore continues, so that the other keys can be salvaged. */
  onCorruption(problem: string): void;
}

const TLS_NOTE =
  'the cluster used client TLS: the restored one does too, and its clients must trust a new CA';
const UNKNOWN_TLS_NOTE =
  'the backup does not record whether the cluster used client TLS: if so, pass --client-tls to `talus init`';
const DEFAULT_TABLE_REPLICAS = 3;
const NODE_ID = 1;
const NODE_NAME = 'node-1';
const MEMBER = toMemberId(NODE_ID, 0);
const BINLOG_OPTIONS = {
  segmentBytes: 64 * 1024 * 1024,
  binlogBytesMax: Number.MAX_SAFE_INTEGER,
  freeBytesMin: 0,
  onPinned: () => {},
};

/** `directory` must be empty or not exist. Returns notes for the operator. */
export async function restoreDirectory(
  request: RestoreRequest,
  directory: string,
): Promise<readonly string[]> {
  const { env, plans } = request;
  const disk = await createDisk(join(directory, NODE_NAME));
  const topology = await restoreNode(request, disk);
  const metadata = await EmbeddedStore.open(join(directory, 'pm-1', 'metadata'), env);
  await writeMetadata(metadata, buildRecoveredState(topology, newId(env), env.wallMs())).finally(() =>
    metadata.close(),
  );
  const { cluster, security } = newestCatalog(plans);
  await writeJson(disk.files, RESTORED_FILE, { restoredFrom: cluster.clusterId, security });
  await writeIdentity(disk.files, topology);
  if (security === undefined) return [UNKNOWN_TLS_NOTE];
  return security.clientTls ? [TLS_NOTE] : [];
}

/** Writes everything but the node's identity, and closes the engine. */
export async function restoreNode(request: RestoreRequest, disk: EmptyDisk): Promise<Topology> {
  const { env, plans } = request;
  const workspace = await Workspace.open(env, disk);
  const tables: TableInfo[] = [];
  const records: BinlogRecord[] = [];
  try {
    for (const plan of plans) tables.push(await restoreTable(request, workspace, plan, records));
    const empty = emptyDefaultTable(newestCatalog(plans), tables);
    if (empty !== undefined) {
      pushAll(records, await createEmptyReplica(workspace, empty));
      tables.unshift(empty);
    }
  } finally {
    await workspace.close();
  }
  const { binlog } = await openBinlog(disk.files, BINLOG_OPTIONS, () => 0);
  binlog.stopWaiting();
  records.sort((one, other) => one.replicaId - other.replicaId);
  await closeInOrder([() => binlog.append(records), () => binlog.close()]);
  const topology = singleNodeTopology(newestCatalog(plans), tables, newId(env));
  await writeJson(disk.files, TOPOLOGY_FILE, topology);
  return topology;
}

/** Must come last. Without this file, the directory does not belong to any node. */
export function writeIdentity(files: Files, { clusterId }: Topology): Promise<void> {
  return writeJson(files, IDENTITY_FILE, toStoredIdentity({ clusterId, nodeId: NODE_ID }, NODE_NAME));
}

/** Adds the table's binlog records to `records`. */
async function restoreTable(
  request: RestoreRequest,
  workspace: Workspace,
  plan: TablePlan,
  records: BinlogRecord[],
): Promise<TableInfo> {
  const { starts, replicasWanted: _, ...info } = plan.info;
  const groups = info.groups.map(({ groupId }) => ({ groupId, birthNodeIds: [NODE_ID] }));
  const table = { ...info, ...replicaCountFields(targetReplicaCount(plan.info), 1), groups };
  let hasOriginalLayout = true;
  let slot = 0;
  for await (const rebuilt of new Replay(workspace, request.packs, plan, plan.slots).run()) {
    // A table that was itself restored has uneven slots from the start.
    hasOriginalLayout &&=
      !rebuilt.wasSplitOrMerged && isSameInterval(rebuilt.interval, intervalOf(table, slot));
    if (rebuilt.restoreId !== undefined) table.restoreId = rebuilt.restoreId;
    const problem = await findIncompleteValue(rebuilt);
    if (problem !== undefined) request.onCorruption(problem);
    pushAll(records, await createReplica(rebuilt, table, slot++));
    request.onSlot(plan, rebuilt);
  }
  return hasOriginalLayout ? table : { ...table, starts: starts! };
}

/**
 * Returns a substitute for a default table that is not restored, but whose password protected the other tables. PM
 * would create one without a password.
 */
function emptyDefaultTable({ sharedPassword }: Catalog, tables: readonly TableInfo[]): TableInfo | undefined {
  if (
    sharedPassword?.passwordHash === undefined ||
    tables.some(({ tableId }) => tableId === DEFAULT_TABLE_ID)
  )
    return undefined;
  const groupIds = tables.flatMap(({ groups }) => groups.map(({ groupId }) => groupId));
  return {
    tableId: DEFAULT_TABLE_ID,
    name: DEFAULT_TABLE_NAME,
    mode: 'quorum',
    slots: 1,
    ...replicaCountFields(DEFAULT_TABLE_REPLICAS, 1),
    ...sharedPassword,
    sharesPassword: true,
    groups: [{ groupId: maxOf(groupIds, 0) + GROUP_IDS_SKIPPED, birthNodeIds: [NODE_ID] }],
  };
}

async function createEmptyReplica(workspace: Workspace, table: TableInfo): Promise<BinlogRecord[]> {
  const state = { stateId: workspace.checkpointer.newStateId(), meta: EMPTY_META };
  const slot = await ReplayedSlot.open(workspace, table.groups[0]!.groupId, ALL_HASH_SLOTS, state);
  await slot.checkpoint();
  slot.close();
  return createReplica({ ...state, engine: workspace.engine, replicaId: slot.replicaId }, table, 0);
}

async function createReplica(
  { engine, replicaId, stateId, meta }: Pick<RebuiltSlot, 'engine' | 'replicaId' | 'stateId' | 'meta'>,
  table: TableInfo,
  slot: number,
): Promise<BinlogRecord[]> {
  const descriptor = createDescriptor({ table, slot, group: table.groups[slot]! }, MEMBER, [MEMBER]);
  // A snapshot cannot have the index 0.
  const [index, term] = [meta.appliedIndex || 1, meta.appliedTerm || 1];
  const stored = {
    ...meta,
    appliedIndex: index,
    appliedTerm: term,
    configuration: initialConfiguration(descriptor),
  };
  await engine.write([put(metaKey(stateId), encodeMeta(stored))], { sync: true });
  return [
    { kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) },
    { kind: 'snapshot', replicaId, index, term, metadata: encodeSnapshotRecord(stateId) },
    { kind: 'hardState', replicaId, term, votedFor: 0, commit: index },
  ];
}

function newestCatalog(plans: readonly TablePlan[]): Catalog {
  return plans
    .map(({ catalog }) => catalog)
    .reduce((newest, other) => (other.timeMs > newest.timeMs ? other : newest));
}

function singleNodeTopology({ cluster }: Catalog, tables: readonly TableInfo[], clusterId: string): Topology {
  const { removedNodeIds: _, drainingNodeIds: _draining, nodes, droppedTableIds = [], ...rest } = cluster;
  const { boot: _boot, registeredEpoch: _epoch, machine: _machine, ...node } = nodes[0]!;
  return {
    ...rest,
    clusterId,
    nodes: [{ ...node, nodeId: NODE_ID, name: NODE_NAME, host: '127.0.0.1', zone: '' }],
    tables,
    droppedTableIds: droppedTableIds.filter((dropped) => !tables.some(({ tableId }) => tableId === dropped)),
  };
}
