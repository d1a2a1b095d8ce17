/**
 * The Memory section of INFO. `used_memory` is the memory of the entire process, and the dataset size covers only
 * the part of the data that is in memory. If the selected table has a size limit, `used_memory` is the table's size
 * instead, because tools compare it with `maxmemory`.
 */

import type { TableLimitView } from '../../commands/server/session.js';
import { scriptMemoryBytes } from '../../scripting/state-machine.js';
import type { ClientRegistry } from '../clients/client-registry.js';
import type { Node } from '../node.js';
import type { ProcessStats } from '../stats/process-stats.js';

type Section = readonly (readonly [string, string])[];

export function memorySection(
  node: Node | undefined,
  stats: ProcessStats,
  clients: Pick<ClientRegistry, 'bufferBytes'>,
  tableLimit: TableLimitView,
): Section {
  const { systemBytes, peakBytes, startBytes } = stats.memoryLimits();
  const usedBytes = stats.memoryBytes();
  const dataBytes = poolBytes(node);
  const scripts = node?.scripts.cacheStats ?? { count: 0, bytes: 0 };
  const { allocatedBytes, activeBytes } = stats.heap();
  return [
    ...withHuman('used_memory', tableLimit.usedBytes ?? usedBytes),
    ...withHuman('used_memory_rss', usedBytes),
    ...withHuman('used_memory_peak', peakBytes),
    ['used_memory_peak_perc', percent(usedBytes, peakBytes)],
    ['used_memory_overhead', String(Math.max(0, usedBytes - dataBytes))],
    ['used_memory_startup', String(startBytes)],
    ['used_memory_dataset', String(dataBytes)],
    ['used_memory_dataset_perc', percent(dataBytes, usedBytes - startBytes)],
    ['allocator_allocated', String(allocatedBytes)],
    ['allocator_active', String(activeBytes)],
    ['allocator_resident', String(usedBytes)],
    ...withHuman('total_system_memory', systemBytes),
    ...withHuman('used_memory_lua', scriptMemoryBytes()),
    ['used_memory_vm_eval', String(scriptMemoryBytes())],
    ...withHuman('used_memory_vm_total', scriptMemoryBytes()),
    ...withHuman('used_memory_scripts', scripts.bytes),
    ['number_of_cached_scripts', String(scripts.count)],
    ...withHuman('maxmemory', tableLimit.sizeLimitBytes),
    ['maxmemory_policy', tableLimit.evictionPolicy],
    ['allocator_frag_ratio', ratio(activeBytes, allocatedBytes)],
    ['allocator_frag_bytes', String(activeBytes - allocatedBytes)],
    ['allocator_rss_ratio', ratio(usedBytes, activeBytes)],
    ['allocator_rss_bytes', String(usedBytes - activeBytes)],
    ['rss_overhead_ratio', '1.00'],
    ['mem_fragmentation_ratio', '1.00'],
    ['mem_clients_normal', String(clients.bufferBytes)],
    ['mem_allocator', 'v8'],
    ...(node?.router.env.memory.list() ?? []).map(
      ({ name, usedBytes: used, peakBytes: peak, limitBytes, rejections }) =>
        [
          `mem_account_${name.replaceAll('-', '_')}`,
          `used=${used},peak=${peak},limit=${limitBytes},rejections=${rejections}`,
        ] as const,
    ),
  ];
}

/** Returns the total size of the buffer pools of this node's replicas. */
export function poolBytes(node: Node | undefined): number {
  return [...(node?.replicas.all ?? [])].reduce((sum, { state }) => sum + state.poolBytes, 0);
}

function withHuman(field: string, bytes: number): Section {
  return [
    [field, String(bytes)],
    [`${field}_human`, humanBytes(bytes)],
  ];
}

/** Formats a size in Redis' human-readable form. */
function humanBytes(bytes: number): string {
  if (bytes < 1024) return `${bytes}B`;
  const power = Math.min(4, Math.floor(Math.log2(bytes) / 10));
  return `${(bytes / 1024 ** power).toFixed(2)}${'KMGT'[power - 1]}`;
}

function percent(part: number, total: number): string {
  return `${((100 * part) / Math.max(1, total)).toFixed(2)}%`;
}

function ratio(numerator: number, denominator: number): string {
  return (numerator / Math.max(1, denominator)).toFixed(2);
}
