/**
 * Derives a node's memory budgets from the memory that it may use. With a little over 4 GiB, all of them have their largest values, which are
 * the defaults in the configuration schema. Settings that the operator gives are never changed.
 */
import type { MemoryLimits } from '../../runtime/memory-limit.js';

const MIB = 1 << 20;
/** Resident memory of a node under load that does not depend on the pool: code, V8's young generation, buffers and memtables. */
const FIXED_BYTES = 192 * MIB;
/**
 * Resident bytes for each byte of the pool. Dirty data adds half of the pool, V8 lets both grow by 40% between collections, and LevelDB's
 * memtables and open tables take up to three quarters of the pool. The rest is left for requests and replies.
 */
const BYTES_PER_POOL_BYTE = 4;
/** Heap bytes for each byte of the pool: the pool itself and the dirty data. */
const HEAP_BYTES_PER_POOL_BYTE = 1.5;
const POOL_BYTES_MIN = 16 * MIB;
const HEAP_OVERHEAD_BYTES_MAX = 512 * MIB;
/** Memory that the node may use for each key in the table of CLIENT TRACKING, which takes about a sixteenth of this. */
const BYTES_PER_TRACKED_KEY = 4096;

/** With less memory than this, even the smallest pool does not fit under load. */
export const NODE_BYTES_MIN = FIXED_BYTES + BYTES_PER_POOL_BYTE * POOL_BYTES_MIN;

/** The memory that a node may use, if it has `percent` of the container or machine. */
export function nodeMemoryBytes({ totalBytes }: MemoryLimits, percent = 100): number {
  return Math.floor((totalBytes * percent) / 100);
}

/** The heap that a node needs in addition to records and pages. */
export function heapOverheadBytes(memoryBytes: number): number {
  return Math.min(HEAP_OVERHEAD_BYTES_MAX, memoryBytes / 8);
}

/** Upper bounds for the defaults of the settings that take memory. */
export function memoryDefaults(limits: MemoryLimits, percent?: number) {
  const memoryBytes = nodeMemoryBytes(limits, percent);
  const fitsMemory = (memoryBytes - FIXED_BYTES) / BYTES_PER_POOL_BYTE;
  const fitsHeap = (limits.heapBytes - heapOverheadBytes(memoryBytes)) / HEAP_BYTES_PER_POOL_BYTE;
  return {
    poolBytes: Math.max(POOL_BYTES_MIN, roundDownToMebibytes(Math.min(fitsMemory, fitsHeap))),
    uncommittedBytesMax: memoryFraction(memoryBytes, 16),
    clientOutputBufferMax: memoryFraction(memoryBytes, 4),
    subscriberOutputBufferMax: memoryFraction(memoryBytes, 32),
    trackingTableMaxKeys: Math.ceil(memoryBytes / BYTES_PER_TRACKED_KEY),
  };
}

/** Upper bounds for the queues that have no setting. */
export function queueBytesMax(memoryBytes: number) {
  return {
    /** Unsent bytes of one stream to one peer. */
    peerStream: memoryFraction(memoryBytes, 16),
    /** Forwarded requests of one peer that wait for their turn. */
    peerRequests: memoryFraction(memoryBytes, 8),
    /** Replies that all clients of a port together have not read. */
    unreadReplies: memoryFraction(memoryBytes, 4),
  };
}

function memoryFraction(memoryBytes: number, divisor: number): number {
  return roundDownToMebibytes(Math.max(memoryBytes, NODE_BYTES_MIN) / divisor);
}

function roundDownToMebibytes(bytes: number): number {
  return Math.floor(bytes / MIB) * MIB;
}
