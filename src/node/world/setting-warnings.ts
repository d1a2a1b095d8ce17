/** Warns at startup of settings that work now, but may later fail the operator. */
import { getHeapStatistics } from 'node:v8';
import type { Env } from '../../env.js';
import { isWildcard } from '../../rpc/manager-addresses.js';
import { MIB, type NodeConfig } from './config.js';
import { heapBytesLacking } from './memory-bounds.js';

export function warnOfSettings(config: NodeConfig, env: Env): void {
  warnOfSmallHeap(config, env);
  warnOfAddress(config, env);
}

/** Warns of an advertised wildcard address: nodes on this machine can connect to it, but those elsewhere would reach their own machine. */
function warnOfAddress({ advertiseHost, host }: NodeConfig, env: Env): void {
  if (advertiseHost !== undefined || !isWildcard(host)) return;
  env.log.warn('no other machine can reach this node: advertise-host is missing', { host });
}

function warnOfSmallHeap(config: NodeConfig, env: Env): void {
  const { heap_size_limit: limitBytes } = getHeapStatistics();
  const lackingBytes = heapBytesLacking(config, limitBytes);
  if (lackingBytes === 0) return;
  env.log.warn('the heap is too small for the pool: V8 ends the process when it is full', {
    poolBytes: config.poolBytes,
    heapBytesMax: limitBytes,
    remedy: `a smaller pool-bytes, or NODE_OPTIONS=--max-old-space-size=${Math.ceil((limitBytes + lackingBytes) / MIB)}`,
  });
}
