/**
 * Limits that keep a node's memory near the size of its pool, in addition to the pool's own limit: measured in docs/performance.md.
 */
import { defaultLimits, type TransportLimits } from '../../rpc/transport/limits.js';
import { dirtyBytesLimit, MIB, type NodeConfig } from './config.js';
import { heapOverheadBytes } from './memory-defaults.js';

/** Memory for the index and filter of one open LevelDB table file, if its rows are small. */
const TABLE_MEMORY_BYTES = 128 * 1024;
const OPEN_TABLES_MIN = 64;
/** Most open tables: each takes a file handle. */
const OPEN_TABLES_MAX = 8192;

/** How many of the engine's tables may be open: what they hold in memory takes a quarter of the pool, at most. */
export function openTablesMax(poolBytes: number): number {
  const wanted = Math.floor(poolBytes / 4 / TABLE_MEMORY_BYTES);
  return Math.max(OPEN_TABLES_MIN, Math.min(wanted, OPEN_TABLES_MAX));
}

const WRITE_BUFFER_BYTES_MIN = 16 * MIB;
const WRITE_BUFFER_BYTES_MAX = 48 * MIB;

/**
 * Size of the engine's memtable. LevelDB compacts a table file that reads often search in vain, however small. Under many random reads each
 * flushed memtable is thus soon merged with the rest of the data, which is all rewritten: a larger memtable makes that rarer.
 */
export function writeBufferBytes(poolBytes: number): number {
  return Math.max(WRITE_BUFFER_BYTES_MIN, Math.min(Math.floor(poolBytes / 4), WRITE_BUFFER_BYTES_MAX));
}

const SMALL_FILES_BYTES = 16 * MIB;

/** Disk space that opening the engine may need: two full memtables, and some small files. */
export function engineOpenDiskBytes(poolBytes: number): number {
  return 2 * writeBufferBytes(poolBytes) + SMALL_FILES_BYTES;
}

/**
 * The bytes that V8's heap limit lacks for the pool; 0 if it is enough. All but large records and pages lie in the heap, and V8 ends a process
 * whose heap is full.
 */
export function heapShortfallBytes(
  config: Pick<NodeConfig, 'dirtyBytesMax' | 'poolBytes'>,
  limitBytes: number,
  memoryBytes = Number.POSITIVE_INFINITY,
): number {
  const requiredBytes = config.poolBytes + dirtyBytesLimit(config) + heapOverheadBytes(memoryBytes);
  return Math.max(0, requiredBytes - limitBytes);
}

/** The transport's limits, with its large queues reduced to `streamBytesMax`. */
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
