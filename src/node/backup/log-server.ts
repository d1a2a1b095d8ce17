/** Lets a backup list and read the committed part of every Raft log on this node, and confirms where the logs end. */
import type { LogChunk, LogCopy, LogListing, LogRead } from '../../cluster/log-copies.js';
import { NotReadable } from '../../rpc/services/backup-service.js';
import type { LogReader } from '../../rpc/services/log-service.js';
import { pause } from '../../runtime/env.js';
import { SALVAGE_RECORD } from '../../slot/model/internal-records.js';
import { type ScannedLog, scanLogs } from '../../storage/binlog/log-scan.js';
import type { LogExtent } from '../../storage/binlog/regions.js';
import type { NodeSlot } from '../node-slot.js';
import type { Replicas } from '../replicas/replicas.js';
import { committedIndexOf, type RetiredLog, termAt } from '../replicas/retired-logs.js';
import type { TopologyView } from '../topology/topology-view.js';
import { spansTables } from '../txn/txn-id.js';
import { BackupReader, type BackupReaderDeps, frameEntries, isConfirmedLeader } from './backup-reader.js';

export interface LogServerDeps extends BackupReaderDeps {
  readonly replicas: Pick<Replicas, 'all' | 'get' | 'byReplicaId' | 'retiredLogs'>;
  publishedTopology(): TopologyView;
}

type Confirmation = Pick<LogCopy, 'lastIndex' | 'lastTerm' | 'confirmedMs'>;

const CONFIRM_TIMEOUT_MS = 3000;
const POLL_MS = 10;

/** Creates a reader that can be used before the node is open. `node` returns undefined until then. */
export function createBackupReader(
  node: () => LogServerDeps | undefined,
  interruptedMsMax?: number,
): LogReader {
  let reader: BackupReader | undefined;
  const openNode = (): LogServerDeps => {
    const open = node();
    if (open === undefined) throw new NotReadable('elsewhere', 'the node is starting');
    return open;
  };
  const slots = (): BackupReader => {
    reader ??= new BackupReader(openNode(), interruptedMsMax);
    return reader;
  };
  return {
    readSnapshot: (read) => slots().transfers.read(read),
    listLogs: (confirmTableIds) => listLogs(openNode(), confirmTableIds),
    readLogs: (reads) => readLogs(openNode(), reads),
  };
}

async function listLogs(node: LogServerDeps, confirmTableIds: readonly number[]): Promise<LogListing> {
  const leaders = [...node.replicas.all].filter(
    (slot) => slot.isLeaderUpToDate && confirmTableIds.includes(slot.descriptor.tableId),
  );
  const confirmations = new Map(
    await Promise.all(leaders.map(async (slot) => [slot, await confirmEnd(node, slot)] as const)),
  );
  const view = node.publishedTopology();
  const retired = node.replicas.retiredLogs.current();
  const copies = [...retired.values()].map((log) => toCopy(log, log));
  for (const slot of node.replicas.all) {
    const { replicaId, descriptor, isLeader } = slot;
    if (retired.has(replicaId) && slot.isClosed) continue;
    const extent = node.binlog.extentOf(replicaId)!;
    const log = { ...descriptor, replicaId, committedIndex: committedIndexOf(slot, extent), droppedMs: 0 };
    const salvagedMs = Number((isLeader && slot.state.internal.get(SALVAGE_RECORD)?.toString()) || 0);
    copies.push({
      ...toCopy(log, extent),
      isLeader,
      isRetired: false,
      salvagedMs,
      ...confirmations.get(slot),
    });
  }
  const droppedTables = [...retired.values()].flatMap(({ table }) => table ?? []);
  return { clusterId: view.topology.clusterId, epoch: view.epoch, copies, droppedTables };
}

async function* readLogs(node: LogServerDeps, reads: readonly LogRead[]): AsyncGenerator<LogChunk, void> {
  const retired = node.replicas.retiredLogs.current();
  const logs: ScannedLog[] = [];
  const rejections: LogChunk[] = [];
  for (const read of reads) {
    const { replicaId } = read;
    const isOpen = node.replicas.byReplicaId(replicaId)?.isClosed === false;
    const extent = (isOpen ? undefined : retired.get(replicaId)) ?? node.binlog.extentOf(replicaId);
    const term = extent && termAt(extent, read.afterIndex);
    if (term === read.afterTerm) logs.push({ ...read, regions: extent!.regions });
    else rejections.push(term === undefined ? { replicaId, isGone: true } : { replicaId, hasDiverged: true });
  }
  for await (const { replicaId, entries } of scanLogs(logs, (location) => node.binlog.readFrames(location))) {
    if (entries === undefined) yield { replicaId, isGone: true };
    else for (const part of frameEntries(entries)) yield { replicaId, ...part };
  }
  yield* rejections;
}

function toCopy(log: Omit<RetiredLog, keyof LogExtent>, extent: LogExtent): LogCopy {
  const { replicaId, groupId, tableId, committedIndex, droppedMs } = log;
  const { compactedIndex, lastIndex } = extent;
  const range = {
    firstIndex: compactedIndex + 1,
    committedIndex,
    lastIndex,
    lastTerm: termAt(extent, lastIndex) ?? 0,
  };
  return {
    replicaId,
    groupId,
    tableId,
    ...range,
    isLeader: false,
    isRetired: true,
    droppedMs,
    confirmedMs: 0,
    salvagedMs: 0,
  };
}

/**
 * Notes the end of a leader's log, and then proves that it counts. This includes the writes that an async table has
 * acknowledged but not committed yet.
 */
async function confirmEnd(
  { router, binlog }: LogServerDeps,
  slot: NodeSlot,
): Promise<Confirmation | undefined> {
  const { env } = router;
  const { locks, ownership } = slot.state;
  if (ownership.mergeTarget !== undefined || slot.serving.clockCorrection.check()) return undefined;
  const { lastIndex, term } = slot.status;
  const confirmedMs = slot.clock.nowMs();
  const deadlineMs = env.monotonicMs() + CONFIRM_TIMEOUT_MS;
  const isLeading = (): boolean => !slot.isClosed && slot.isLeader && slot.raft.term === term;
  const waitUntil = async (condition: () => boolean): Promise<boolean> => {
    while (isLeading() && !condition() && env.monotonicMs() < deadlineMs) await pause(env, POLL_MS);
    return isLeading() && condition();
  };
  const isStored = (index: number) => (): boolean =>
    committedIndexOf(slot, binlog.extentOf(slot.replicaId)!) >= index;
  if (!(await isConfirmedLeader(router, slot, deadlineMs)) || !(await waitUntil(isStored(lastIndex))))
    return undefined;
  // The backup may not include the other tables of such a transaction, so only this log can tell how it ends.
  const foreign = [...locks.lockHolders].filter(spansTables);
  const hasFinished = (): boolean => !foreign.some((txnId) => locks.hasLockHolder(txnId));
  const isConfirmed =
    (await waitUntil(hasFinished)) && (await waitUntil(isStored(slot.applier.settledIndex)));
  return isConfirmed ? { lastIndex, lastTerm: term, confirmedMs } : undefined;
}
