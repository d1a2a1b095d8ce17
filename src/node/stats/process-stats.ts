/**
 * The interface to process-level statistics, for INFO and the metrics. node/stats/system-stats.ts implements
 * those that come from the operating system and V8.
 */
import type { Port } from '../config/port.js';
import type { Counters } from './rates.js';

/** Statistics that belong to the process rather than to the `Node`. */
export interface ProcessStats {
  readonly pid: number;
  /** Name and version of the operating system, and the CPU architecture. */
  readonly system: string;
  wallMs(): number;
  readonly ports: Readonly<Record<Port, number>>;
  connections(): number;
  counters(): Counters;
  memoryBytes(): number;
  /** Returns the host's total memory, and this process's peak usage and usage at startup. */
  memoryLimits(): { readonly systemBytes: number; readonly peakBytes: number; readonly startBytes: number };
  /** Returns the bytes that V8 has allocated, and the bytes that it has reserved for allocation. */
  heap(): { readonly allocatedBytes: number; readonly activeBytes: number };
  /** Returns the number of event loop iterations since startup, and the time that the loop was busy. */
  loop(): { readonly iterations: number; readonly busyMs: number };
  /** Returns the CPU time used since startup, in microseconds. */
  cpu(): { readonly user: number; readonly system: number };
  /** Returns the idle time of the host since boot, summed over all cores. */
  machineIdleMs(): number;
  /** Returns the traffic sent to peers since startup. */
  sent(): { readonly messages: number; readonly frames: number; readonly bytes: number };
  uptimeSeconds(): number;
}
