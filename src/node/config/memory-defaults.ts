/**
 * Derives the defaults of a node's memory limits from the memory available to it. With a little over 4 GiB,
 * all of them reach their maximum, which is the default in the configuration schema. Values that the operator
 * has set are never changed.
 */
import type { MemoryLimits } from '../../runtime/memory-limit.js';

const MIB = 1 << 20;
/**
 * The resident memory of a loaded node that does not depend on the buffer pool: code, V8's young generation,
 * buffers and memtables.
 */
const FIXED_BYTES = 192 * MIB;
/**
 * Resident bytes per byte of buffer pool. Dirty data adds half the pool's size, garbage and fragmentation add
 * up to 40% to both, and LevelDB's memtables and open table files use up to three quarters of the
 * pool's size. The remainder is for requests and replies.
 */
const BYTES_PER_POOL_BYTE = 4;
/** Heap bytes per byte of buffer pool, for the pool itself and the dirty data. */
const HEAP_BYTES_PER_POOL_BYTE = 1.5;
const POOL_BYTES_MIN = 16 * MIB;
const HEAP_OVERHEAD_BYTES_MAX = 512 * MIB;
/**
 * The node's memory divided by this value is the number of keys that CLIENT TRACKING may track. Each key
 * actually uses about a sixteenth of this.
 */
const BYTES_PER_TRACKED_KEY = 4096;

/** With less memory than this, even the smallest buffer pool does not fit under load. */
export const NODE_BYTES_MIN = FIXED_BYTES + BYTES_PER_POOL_BYTE * POOL_BYTES_MIN;

/** Returns the memory that a node may use, given `percent` of the container's or host's memory. */
export function nodeMemoryBytes({ totalBytes }: MemoryLimits, percent = 100): number {
  return Math.floor((totalBytes * percent) / 100);
}

/** Returns the heap space that a node needs in addition to records and pages. */
export function heapOverheadBytes(memoryBytes: number): number {
  return Math.min(HEAP_OVERHEAD_BYTES_MAX, memoryBytes / 8);
}

/** Returns upper limits for the defaults of the settings that use memory. */
export function memoryDefaults(limits: MemoryLimits, percent?: number) {
  const memoryBytes = nodeMemoryBytes(limits, percent);
  const fitsMemory = (memoryBytes - FIXED_BYTES) / BYTES_PER_POOL_BYTE;
  const fitsHeap = (limits.heapBytes - heapOverheadBytes(memoryBytes)) / HEAP_BYTES_PER_POOL_BYTE;
  return {
    poolBytes: Math.max(POOL_BYTES_MIN, roundDownToMebibytes(Math.min(fitsMemory, fitsHeap))),
    uncommittedBytesMax: memoryFraction(memoryBytes, 16),
    // This also limits the pages that one read loads, which are on the heap.
    clientOutputBufferMax: memoryFraction(Math.min(memoryBytes, 2 * limits.heapBytes), 4),
    subscriberOutputBufferMax: memoryFraction(memoryBytes, 32),
    retainedReplyBytes: memoryFraction(memoryBytes, 64),
    trackingTableMaxKeys: Math.ceil(memoryBytes / BYTES_PER_TRACKED_KEY),
  };
}

/** Returns the limit on the unsent bytes of one stream to one peer. */
export function peerStreamBytesMax(memoryBytes: number): number {
  return memoryFraction(memoryBytes, 16);
}

/** Returns what the memory accounts may hold together. The other half is for garbage and for LevelDB. */
export function accountedBytesMax(memoryBytes: number): number {
  return Math.max(2 * POOL_BYTES_MIN, (memoryBytes - NODE_BYTES_MIN) / 2);
}

function memoryFraction(memoryBytes: number, divisor: number): number {
  return roundDownToMebibytes(Math.max(memoryBytes, NODE_BYTES_MIN) / divisor);
}

function roundDownToMebibytes(bytes: number): number {
  return Math.floor(bytes / MIB) * MIB;
}
