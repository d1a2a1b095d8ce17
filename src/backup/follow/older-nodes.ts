/**
 * Reads the logs of a node of release 0.2 or earlier, so that backups continue during an upgrade. Such a node serves
 * only the slots that it leads, one at a time, and a group's id stands for its replica's.
 */
import type {
  LogChunk,
  LogCopy,
  LogListing,
  LogRead,
  SnapshotPart,
  SnapshotRead,
} from '../../cluster/log-copies.js';
import { userTables } from '../../cluster/manager-table.js';
import type { Topology } from '../../cluster/topology.js';
import { NotReadable, type SlotReader } from '../../rpc/services/backup-service.js';
import { internalNameOf } from '../../slot/model/key-encoding.js';
import {
  encodeInterval,
  INTERVAL,
  MERGE_SOURCE,
  MERGE_TARGET,
  NEW_SLOT,
} from '../../slot/model/range-records.js';
import { intervalOfGroup } from '../../slot/model/table-layout.js';
import { RowAssembler } from '../../slot/snapshot/row-stream.js';
import { readAhead } from '../catalog/packs.js';

const CALLS_IN_FLIGHT = 16;
const AFTER_ALL_ENTRIES = Number.MAX_SAFE_INTEGER - 1;
/** A first index of 0 promises any entry, and a term of 0 matches any other. */
const LEADER_COPY = {
  firstIndex: 0,
  lastTerm: 0,
  isLeader: true,
  isRetired: false,
  droppedMs: 0,
  salvagedMs: 0,
};

export async function listLeaderLogs(
  node: SlotReader,
  { clusterId, epoch, tables }: Topology,
): Promise<LogListing> {
  const groups = userTables(tables).flatMap(({ tableId, groups }) =>
    groups.map(({ groupId }) => ({ tableId, groupId })),
  );
  const copies: LogCopy[] = [];
  const list = async (ids: Pick<LogCopy, 'tableId' | 'groupId'>): Promise<void> => {
    try {
      for await (const { lastIndex = 0, nowMs = 0 } of node.readLog(ids.groupId, AFTER_ALL_ENTRIES))
        copies.push({
          ...LEADER_COPY,
          ...ids,
          replicaId: ids.groupId,
          lastIndex,
          committedIndex: lastIndex,
          confirmedMs: nowMs,
        });
    } catch (error) {
      if (!(error instanceof NotReadable)) throw error;
    }
  };
  for await (const _ of readAhead(groups, CALLS_IN_FLIGHT, list));
  return { clusterId, epoch, copies, droppedTables: [] };
}

export async function* readLeaderLogs(
  node: SlotReader,
  reads: readonly LogRead[],
): AsyncGenerator<LogChunk, void> {
  for (const { replicaId, afterIndex } of reads) {
    try {
      for await (const { entries } of node.readLog(replicaId, afterIndex))
        if (entries?.length) yield { replicaId, entries };
    } catch (error) {
      if (!(error instanceof NotReadable) || error.reason !== 'gone') throw error;
      yield { replicaId, isGone: true };
    }
  }
}

/** The key range comes from the topology, unless the rows show that the slot was split or merged. */
export async function* readLeaderState(
  node: SlotReader,
  { tables }: Topology,
  { groupId, offset }: SnapshotRead,
): AsyncGenerator<SnapshotPart, void> {
  const [interval] = tables.flatMap((table) => intervalOfGroup(table, groupId) ?? []);
  if (offset > 0 || interval === undefined)
    throw new NotReadable('gone', 'the snapshot is no longer available');
  const assembler = new RowAssembler();
  for await (const part of node.readState(groupId)) {
    yield part.meta?.length ? { ...part, interval: encodeInterval(interval) } : part;
    for (const { key, value } of assembler.add(part.rows!)) {
      const name = internalNameOf(key) ?? '';
      if (name === INTERVAL) yield { interval: value };
      if ([NEW_SLOT, MERGE_SOURCE, MERGE_TARGET].includes(name))
        throw new NotReadable('elsewhere', 'the slot is being split or merged');
    }
  }
}
