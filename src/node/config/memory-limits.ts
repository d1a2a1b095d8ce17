/**
 * The limits of the memory accounts, LevelDB, the V8 heap and the transport's queues (docs/internals/memory.md).
 */

import { defaultLimits, type TransportLimits } from '../../rpc/transport/limits.js';
import type { MemoryTree } from '../../runtime/memory/tree.js';
import type { MemoryLimits } from '../../runtime/memory-limit.js';
import { OPEN_FILES_MAX } from '../../storage/engine/level-files.js';
import { dirtyBytesLimit, MIB, type NodeConfig } from './config.js';
import { accountedBytesMax, heapOverheadBytes, memoryDefaults, nodeMemoryBytes } from './memory-defaults.js';

/** The approximate memory of a key that one client tracks. */
const TRACKED_KEY_BYTES = 256;

/**
 * Sets the limits of a node's accounts. They add up to more than the node's limit, so that a workload can use what the
 * others leave. Accounts that consist of JavaScript objects must also fit into the heap.
 */
export function limitAccounts(memory: MemoryTree, config: NodeConfig, limits: MemoryLimits): void {
  const { poolBytes, memoryPercent } = config;
  const totalBytes = Math.max(
    accountedBytesMax(nodeMemoryBytes(limits, memoryPercent)),
    poolBytes + dirtyBytesLimit(config),
  );
  const heapBytes = Math.min(totalBytes, limits.heapBytes);
  memory.root.limitBytes = totalBytes;
  memory.pool.limitBytes = poolBytes;
  memory.writeBuffer.limitBytes = dirtyBytesLimit(config);
  memory.searchCache.limitBytes = poolBytes / 2;
  memory.searchBuffer.limitBytes = heapBytes / 16;
  memory.searchMerges.limitBytes = totalBytes / 16;
  memory.vectorIndexes.limitBytes = totalBytes / 2;
  memory.accessHistory.limitBytes = totalBytes / 8;
  memory.replies.limitBytes = heapBytes / 4;
  memory.scripts.limitBytes = Math.min(memory.scripts.limitBytes, totalBytes / 4);
  for (const account of [memory.repliesToPeers, memory.repliesFromPeers]) account.limitBytes = totalBytes / 4;
  for (const account of [memory.queries, memory.transactions, memory.transactionValues])
    account.limitBytes = heapBytes / 2;
  for (const account of [memory.input, memory.cursors, memory.peerRequests])
    account.limitBytes = heapBytes / 6;
  // An account never undercuts its setting. If the operator has raised the setting, only the setting applies.
  const defaults = memoryDefaults(limits, memoryPercent);
  const limitFor = (setting: keyof typeof defaults, unitBytes: number): number =>
    config[setting] > defaults[setting]
      ? Number.POSITIVE_INFINITY
      : Math.max(heapBytes / 6, config[setting] * unitBytes);
  memory.subscribers.limitBytes = limitFor('subscriberOutputBufferMax', 1);
  memory.tracking.limitBytes = limitFor('trackingTableMaxKeys', TRACKED_KEY_BYTES);
  for (const account of [
    memory.scriptCache,
    memory.scriptTexts,
    memory.libraryState,
    memory.pubsubBacklog,
    memory.pubsubDeliveries,
  ])
    account.limitBytes = Math.min(account.limitBytes, totalBytes / 16);
}

/** Memory used by the index and filter of one open LevelDB table file, if its rows are pointers. */
const TABLE_MEMORY_BYTES = 96 * 1024;

/**
 * Returns the limits on the indexes and filters of table files. A read that has to load an index takes twenty times as
 * long, so they may use a quarter of the buffer pool's size, or a sixteenth of the node's memory if that is more. LevelDB
 * gets up to a third of that, and the point reads of the event loop and of the storage thread share the rest.
 */
export function tableLimits(
  poolBytes: number,
  memoryBytes: number,
): { readonly openFilesMax: number; readonly indexBytesMax: number } {
  const bytes = Math.max(poolBytes / 4, memoryBytes / 16);
  const openFilesMax = Math.min(OPEN_FILES_MAX, Math.floor(bytes / 3 / TABLE_MEMORY_BYTES));
  return { openFilesMax, indexBytesMax: Math.floor((bytes - openFilesMax * TABLE_MEMORY_BYTES) / 2) };
}

const WRITE_BUFFER_BYTES_MIN = 16 * MIB;
const WRITE_BUFFER_BYTES_MAX = 32 * MIB;

/** Returns the size of the engine's memtable. Each flush rewrites the level below it, so a larger one saves compactions. */
export function writeBufferBytes(poolBytes: number, memoryBytes: number): number {
  const bytes = Math.min(poolBytes / 2, Math.max(poolBytes / 16, memoryBytes / 64));
  return Math.max(WRITE_BUFFER_BYTES_MIN, Math.min(Math.floor(bytes), WRITE_BUFFER_BYTES_MAX));
}

const SMALL_FILES_BYTES = 16 * MIB;

/** Returns the disk space that opening the engine may need: two full memtables and some small files. */
export function engineOpenDiskBytes(memtableBytes: number): number {
  return 2 * memtableBytes + SMALL_FILES_BYTES;
}

/**
 * Returns by how many bytes V8's heap limit is too small for the buffer pool, or 0 if it is large enough.
 * Records and pages, except for large ones, are stored on the heap, and V8 aborts the process when the heap
 * is full.
 */
export function heapShortfallBytes(
  config: Pick<NodeConfig, 'dirtyBytesMax' | 'poolBytes'>,
  limitBytes: number,
  memoryBytes = Number.POSITIVE_INFINITY,
): number {
  const requiredBytes = config.poolBytes + dirtyBytesLimit(config) + heapOverheadBytes(memoryBytes);
  return Math.max(0, requiredBytes - limitBytes);
}

/** Returns the transport's limits, with its large queues scaled down to `streamBytesMax`. */
export function transportLimits(streamBytesMax: number): TransportLimits {
  const { unsentBytesMax, replyBulkBytesMax } = defaultLimits;
  const scale = Math.min(1, streamBytesMax / unsentBytesMax.reply);
  const scaled = (bytes: number): number => Math.floor(bytes * scale);
  const { sync, request, reply } = unsentBytesMax;
  return {
    ...defaultLimits,
    unsentBytesMax: { ...unsentBytesMax, sync: scaled(sync), request: scaled(request), reply: scaled(reply) },
    replyBulkBytesMax: scaled(replyBulkBytesMax),
  };
}
