/** Logs warnings at startup for settings that work now but may cause failures later. */

import { isWildcard } from '../../rpc/placement/manager-addresses.js';
import type { Env } from '../../runtime/env.js';
import { SMALL_NODE_BYTES_MAX, SMALL_NODE_GLIBC_TUNABLES } from '../../runtime/memory/garbage-monitor.js';
import { memoryLimits } from '../../runtime/memory-limit.js';
import { MIB, type NodeConfig } from './config.js';
import { NODE_BYTES_MIN, nodeMemoryBytes } from './memory-defaults.js';
import { heapShortfallBytes } from './memory-limits.js';

export function logConfigWarnings(config: NodeConfig, env: Pick<Env, 'log'>): void {
  const limits = memoryLimits();
  const memoryBytes = nodeMemoryBytes(limits, config.memoryPercent);
  env.log.info('memory budget', { memoryBytes, heapBytes: limits.heapBytes, poolBytes: config.poolBytes });
  warnIfMemoryLow(config, memoryBytes, env);
  warnIfMallocUntuned(memoryBytes, env);
  warnIfHeapTooSmall(config, limits.heapBytes, memoryBytes, env);
  warnIfWildcardAdvertised(config, env);
}

/**
 * Warns if the node advertises a wildcard address. Nodes on this host can connect to that address, but nodes
 * on other hosts would connect to their own host.
 */
function warnIfWildcardAdvertised({ advertiseHost, host }: NodeConfig, env: Pick<Env, 'log'>): void {
  if (advertiseHost !== undefined || !isWildcard(host)) return;
  env.log.warn(
    'this node advertises a wildcard address, which other hosts cannot connect to; set advertise-host',
    { host },
  );
}

function warnIfMemoryLow({ poolBytes }: NodeConfig, memoryBytes: number, env: Pick<Env, 'log'>): void {
  // A full buffer pool uses about twice its size, including dirty data and the garbage that accumulates
  // between collections.
  const neededBytes = Math.max(NODE_BYTES_MIN, 2 * poolBytes);
  if (memoryBytes >= neededBytes) return;
  const remedy = `give the node at least ${Math.ceil(neededBytes / MIB)} MiB`;
  env.log.warn('the node has too little memory and may be killed under load', {
    memoryBytes,
    poolBytes,
    remedy: neededBytes > NODE_BYTES_MIN ? `${remedy}, or lower pool-bytes` : remedy,
  });
}

function warnIfMallocUntuned(memoryBytes: number, env: Pick<Env, 'log'>): void {
  const isTuned = process.platform !== 'linux' || process.env.GLIBC_TUNABLES?.includes('mmap_threshold');
  if (isTuned || memoryBytes > SMALL_NODE_BYTES_MAX) return;
  const remedy = `set GLIBC_TUNABLES=${SMALL_NODE_GLIBC_TUNABLES}`;
  env.log.warn('the allocator retains freed memory, which a small node may need', { memoryBytes, remedy });
}

function warnIfHeapTooSmall(
  config: NodeConfig,
  limitBytes: number,
  memoryBytes: number,
  env: Pick<Env, 'log'>,
): void {
  const shortfallBytes = heapShortfallBytes(config, limitBytes, memoryBytes);
  if (shortfallBytes === 0) return;
  env.log.warn(
    'the heap limit is too small for the buffer pool; the process will crash if the heap fills up',
    {
      poolBytes: config.poolBytes,
      heapBytesMax: limitBytes,
      remedy: `lower pool-bytes, or set NODE_OPTIONS=--max-old-space-size=${Math.ceil((limitBytes + shortfallBytes) / MIB)}`,
    },
  );
}
