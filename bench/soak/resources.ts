/** Measures the memory, open files and disk usage of a process. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { readMemoryUsage } from '../probes/memory-monitor.js';
import { scrapePort } from '../servers/cluster-queries.js';
import { countDescriptors } from './descriptors.js';
import type { Machine } from './machine.js';
import { MIB } from './options.js';

export const METRICS = [
  { name: 'resident', unit: 'MiB', mustBeFlat: true },
  { name: 'anonymous', unit: 'MiB', mustBeFlat: true },
  { name: 'heap', unit: 'MiB', mustBeFlat: true },
  { name: 'external', unit: 'MiB', mustBeFlat: true },
  { name: 'handles', unit: 'open files', mustBeFlat: true },
  { name: 'binlog', unit: 'MiB', mustBeFlat: true },
  { name: 'disk', unit: 'MiB', mustBeFlat: true },
  { name: 'tables', unit: 'open files', mustBeFlat: false },
  { name: 'pool', unit: 'MiB', mustBeFlat: false },
  { name: 'evicted', unit: 'keys', mustBeFlat: false },
] as const;
export type Metric = (typeof METRICS)[number]['name'];
/** These gauges also count objects that V8 has not collected yet. */
export const METRICS_WITH_GARBAGE: ReadonlySet<Metric> = new Set(['heap', 'external']);
export type Usage = Readonly<Partial<Record<Metric, number>>>;

export function measureProcess(pid: number): Usage {
  const { totalBytes, anonymousBytes } = readMemoryUsage(pid);
  return {
    resident: totalBytes / MIB,
    anonymous: anonymousBytes / MIB,
    ...countDescriptors(pid),
  };
}

export async function measureMachine({ child, httpPort, dataDir }: Machine): Promise<Usage> {
  const metric = await scrapePort(httpPort);
  return {
    ...measureProcess(child!.pid),
    heap: metric('nodejs_heap_size_used_bytes') / MIB,
    external: metric('nodejs_external_memory_bytes') / MIB,
    binlog: metric('talus_binlog_bytes') / MIB,
    disk: directorySize(dataDir) / MIB,
    pool: metric('talus_pool_bytes') / MIB,
    evicted: metric('talus_evicted_keys_total'),
  };
}

function directorySize(directory: string): number {
  const names = readdirSync(directory, { recursive: true }) as string[];
  return names.reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}
